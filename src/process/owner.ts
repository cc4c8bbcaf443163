import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { readWholeText } from '../common/file-io.js';
import { utility } from '../common/utilities.js';

/** The value of `--app-user` that admits every local process, for a system without the tables below. */
export const ANY_USER = 'any';

/** The kernel's tables of TCP connections. A client that uses an IPv6 socket appears in the second. */
const TABLE = '/proc/net/tcp';
const IPV6_TABLE = '/proc/net/tcp6';

/** 127.0.0.1 in the notation of the tables, as an IPv4 and as an IPv4-mapped address. */
const LOOPBACKS = ['0100007F', '0000000000000000FFFF00000100007F'];

/**
 * Returns the uid that owns the loopback connection from port `theirs` to port `ours`, or undefined if it is
 * already closed. Rejects if the table cannot be read.
 */
export async function ownerOf(theirs: number, ours: number): Promise<number | undefined> {
  const [all, others] = await Promise.all([
    readWholeText(TABLE, 'latin1'),
    readWholeText(IPV6_TABLE, 'latin1').catch(() => ''),
  ]);
  return ownerIn(`${all}\n${others}`, theirs, ours);
}

/** Resolves a user name or numeric uid. Returns undefined for an unknown user. */
export async function userNumber(user: string): Promise<number | undefined> {
  if (/^\d{1,9}$/.test(user)) return Number(user);
  if (!/^\w[\w.-]*$/.test(user)) return undefined;
  // Unlike /etc/passwd, `id` also covers network users.
  const { stdout } = await promisify(execFile)(utility('id'), ['-u', user]).catch(() => ({ stdout: '' }));
  return stdout.trim() === '' ? undefined : Number(stdout);
}

/** Finds the uid that owns a connection in the text of the tables. */
export function ownerIn(tables: string, theirs: number, ours: number): number | undefined {
  const ends = [theirs, ours].map((port) => port.toString(16).toUpperCase().padStart(4, '0'));
  for (const line of tables.split('\n')) {
    const [, local = '', remote = '', , , , , user = '', , inode = '0'] = line.trim().split(/\s+/);
    const is_it = [local, remote].every((end, i) => LOOPBACKS.some((host) => end === `${host}:${ends[i]}`));
    // A closed socket is listed with uid 0 and no inode.
    if (is_it && inode !== '0') return Number(user);
  }
  return undefined;
}
