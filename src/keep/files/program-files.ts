import { constants, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';

/**
 * Reads from `/proc` how the program's processes use files. A process may exit at any point, and then uses
 * none. Paths are byte paths.
 */

/** A descriptor that is open for writing. */
export interface Writer {
  readonly is_append: boolean;
  readonly position: number;
}

function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

function targetOf(descriptor: string): string {
  return orElse(() => readlinkSync(descriptor, 'latin1'), '');
}

/** Yields the descriptors of all processes, as paths in `/proc`. */
function* descriptorsOf(pids: readonly number[]): Generator<string> {
  for (const pid of pids)
    for (const name of orElse(() => readdirSync(`/proc/${pid}/fd`), [])) yield `/proc/${pid}/fd/${name}`;
}

export function descriptorsTo(pids: readonly number[], path: string): string[] {
  return [...descriptorsOf(pids)].filter((descriptor) => targetOf(descriptor) === path);
}

/** Returns the state of those descriptors that still write to `path`. */
export function writersAmong(descriptors: readonly string[], path: string): Writer[] {
  return descriptors.flatMap((descriptor) => {
    const info = orElse(() => readFileSync(descriptor.replace('/fd/', '/fdinfo/'), 'latin1'), '');
    const [, position = '0', octal = '0'] = /^pos:\s*(\d+)\nflags:\s*(\d+)/.exec(info) ?? [];
    const flags = Number.parseInt(octal, 8);
    if ((flags & (constants.O_WRONLY | constants.O_RDWR)) === 0 || targetOf(descriptor) !== path) return [];
    return [{ is_append: (flags & constants.O_APPEND) !== 0, position: Number(position) }];
  });
}

/** Returns the inode numbers of the open files, under whatever name they were opened. */
export function openInodes(pids: readonly number[]): Set<string> {
  const files = [...descriptorsOf(pids)].filter((descriptor) => targetOf(descriptor).startsWith('/'));
  return new Set(files.map((file) => orElse(() => String(statSync(file, { bigint: true }).ino), '')));
}

/** Returns the files below `directory` that have a writable shared mapping. */
export function mappedFiles(pids: readonly number[], directory: string): Set<string> {
  const paths = pids.flatMap((pid) => {
    const maps = orElse(() => readFileSync(`/proc/${pid}/maps`, 'latin1'), '');
    return Array.from(maps.matchAll(/^\S+ .w.s \S+ \S+ \d+ +(.*)$/gm), ([, path = '']) => path);
  });
  return new Set(paths.filter((path) => path.startsWith(`${directory}/`)));
}

/** Whether no thread of the processes can execute. */
export function areStopped(pids: readonly number[]): boolean {
  return pids.every((pid) =>
    orElse(() => readdirSync(`/proc/${pid}/task`), []).every((task) => {
      const stat = orElse(() => readFileSync(`/proc/${pid}/task/${task}/stat`, 'latin1'), ') X');
      return !/^[RS]/.test(stat.slice(stat.lastIndexOf(')') + 2));
    }),
  );
}
