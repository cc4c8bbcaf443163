/**
 * Finds the regular files that processes have open for writing. The result is undefined whenever `/proc` does
 * not show all of them: on a system without it, for another user's process, or after a failed read.
 */
import { constants, type BigIntStats } from 'node:fs';
import { lstat, readdir, stat } from 'node:fs/promises';
import { hasCode } from '../common/errors.js';
import { readWholeText } from '../common/file-io.js';
import { allProcesses, processInfo } from './processes.js';

const LAST_STANDARD_STREAM = 2;

export interface WritableFile {
  /** See `fileId`. */
  readonly id: string;
  /** The link to the file in `/proc`. */
  readonly link: string;
  /** Whether it is open for reading too. */
  readonly is_readable: boolean;
  readonly modified_ms: number;
}

export interface OpenFiles {
  readonly pids: readonly number[];
  readonly files: readonly WritableFile[];
  /** Whether a process has a socket besides its standard streams. */
  readonly has_socket: boolean;
}

interface Descriptor {
  readonly fd: number;
  readonly link: string;
  /** The permissions of the link, which show the access mode. */
  readonly mode: number;
  readonly target: BigIntStats;
}

/** Identifies a file, whichever name or mount a process has used to open it. */
export function fileId({ dev, ino }: BigIntStats): string {
  return `${dev}:${ino}`;
}

/** Whether the file was opened with `O_APPEND`. Rejects if it has been closed. */
export async function isAppending({ link }: WritableFile): Promise<boolean> {
  const info = await readWholeText(link.replace('/fd/', '/fdinfo/'));
  const [, flags = '0'] = /^flags:\s+(\d+)/m.exec(info) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_APPEND) !== 0;
}

/** Returns the files of a running session leader, such as a supervised process, and of its session. */
export async function openFilesOfSession(leader: number): Promise<OpenFiles | undefined> {
  const pids = visibleMembers(leader);
  return pids.includes(leader) ? openFilesOfAll(pids) : undefined;
}

function visibleMembers(session: number): number[] {
  try {
    return allProcesses().filter((pid) => processInfo(pid)?.session === session);
  } catch {
    return [];
  }
}

export async function openFilesOfAll(pids: readonly number[]): Promise<OpenFiles | undefined> {
  const lists = await Promise.all(pids.map(writableDescriptors)).catch(() => undefined);
  if (lists === undefined) return undefined;
  const descriptors = lists.flat();
  const files = descriptors
    .filter(({ target }) => target.isFile())
    .map(({ link, mode, target }) => ({
      id: fileId(target),
      link,
      is_readable: (mode & constants.S_IRUSR) !== 0,
      modified_ms: Number(target.mtimeMs),
    }));
  const has_socket = descriptors.some(({ fd, target }) => fd > LAST_STANDARD_STREAM && target.isSocket());
  return { pids, files, has_socket };
}

async function writableDescriptors(pid: number): Promise<Descriptor[]> {
  const directory = `/proc/${pid}/fd`;
  const read = async (name: string): Promise<Descriptor[]> => {
    const link = `${directory}/${name}`;
    const { mode } = await lstat(link);
    if ((mode & constants.S_IWUSR) === 0) return [];
    return [{ fd: Number(name), link, mode, target: await stat(link, { bigint: true }) }];
  };
  const names = await readdir(directory).catch(noneIfGone);
  return (await Promise.all(names.map((name) => read(name).catch(noneIfGone)))).flat();
}

/** A process may exit or close a descriptor at any point. Any other error shows nothing about its files. */
function noneIfGone(error: unknown): [] {
  if (hasCode(error, 'ENOENT') || hasCode(error, 'ESRCH')) return [];
  throw error;
}
