import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';

/** All TCP connections of the machine, as Linux shows them. Whoever connects by an IPv6 socket stands in the second. */
const TABLE = '/proc/net/tcp';
const IPV6_TABLE = '/proc/net/tcp6';

/** 127.0.0.1 as the tables write it, by itself and within an IPv6 address. */
const LOOPBACKS = ['0100007F', '0000000000000000FFFF00000100007F'];

/**
 * The number of the user whose process has connected from port `theirs` of the loopback to port `ours`; undefined if it is gone
 * again, and nobody's. Rejects if the system doesn't tell.
 */
export async function ownerOf(theirs: number, ours: number): Promise<number | undefined> {
  const [all, others] = await Promise.all([
    readFile(TABLE, 'latin1'),
    readFile(IPV6_TABLE, 'latin1').catch(() => ''),
  ]);
  return ownerIn(`${all}\n${others}`, theirs, ours);
}

/** The number of a user who is named so, or by it; undefined: the system knows none. */
export async function userNumber(user: string): Promise<number | undefined> {
  if (/^\d{1,9}$/.test(user)) return Number(user);
  if (!/^\w[\w.-]*$/.test(user)) return undefined;
  // It knows users of networks, too.
  const { stdout } = await promisify(execFile)('id', ['-u', user]).catch(() => ({ stdout: '' }));
  return stdout.trim() === '' ? undefined : Number(stdout);
}

/** Whose process a connection is, in the text of these tables. */
export function ownerIn(tables: string, theirs: number, ours: number): number | undefined {
  const ends = [theirs, ours].map((port) => port.toString(16).toUpperCase().padStart(4, '0'));
  for (const line of tables.split('\n')) {
    const [, local = '', remote = '', , , , , user = '', , inode = '0'] = line.trim().split(/\s+/);
    const isIt = [local, remote].every((end, i) => LOOPBACKS.some((host) => end === `${host}:${ends[i]}`));
    // What was closed at once stands there as root's, without a file behind it.
    if (isIt && inode !== '0') return Number(user);
  }
  return undefined;
}
