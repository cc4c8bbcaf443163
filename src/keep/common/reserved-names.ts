/**
 * Builds and recognizes the names that paxosd reserves beside a program's files. They are stored formats, and
 * users know them from the manual.
 *
 *     DIR.paxosd or DIR/.paxosd     the state directory of `--keep DIR`
 *       before-N, discarded, unreplicated     displaced files
 *       retired, work                         files that are still in use, and the checkout's parked entries
 *     DIR/…/.paxosd-unmovable-N     a directory that the checkout could only rename
 *
 *     DATABASE.paxosd               the state directory of `--keep FILE`
 *     DATABASE.held                 its role marker
 *     DATABASE.before-N, DATABASE.discarded     displaced databases, each with its journals
 */
import { basename, join } from 'node:path';

/** The name of the state directory if it is inside the replicated directory. */
export const INNER_STATE = '.paxosd';

/** The state directory next to a directory or a database. */
export function outerStatePath(path: string): string {
  return path + INNER_STATE;
}

export function isStatePath(path: string): boolean {
  return path.endsWith(INNER_STATE);
}

/** Returns the replicated path to which a state directory belongs. */
export function replicatedPathOf(state_path: string): string {
  return state_path.replace(/\/?\.paxosd$/, '');
}

/** The subdirectories of a state directory. */
export const DISCARDED = 'discarded';
export const UNREPLICATED = 'unreplicated';
export const RETIRED = 'retired';
export const WORK = 'work';

/** The name of a former `DISCARDED` directory while it is being deleted. */
export function expiredDiscardedName(inode: bigint): string {
  return `${DISCARDED}.${inode}`;
}

export function isExpiredDiscardedName(name: string): boolean {
  return /^discarded\.\d+$/.test(name);
}

export function setAsideName(number: number): string {
  return `before-${number}`;
}

export function isSetAsideName(name: string): boolean {
  return /^before-\d+$/.test(name);
}

export function unmovableName(number: number): string {
  return `.paxosd-unmovable-${number}`;
}

export function isUnmovablePath(path: string): boolean {
  return /(?:^|\/)\.paxosd-unmovable-\d+$/.test(path);
}

/** See program/locks/marker.ts. */
export function markerPath(database: string): string {
  return `${database}.held`;
}

/** The leftover of the last epoch that ended with unacknowledged commits. */
export function discardedPath(database: string): string {
  return `${database}.${DISCARDED}`;
}

/** Further `DATABASE.before-N` files go into `DATABASE.paxosd`. None is ever deleted. */
export const MAX_SET_ASIDE = 10;

/**
 * The path to which the numbers beyond MAX_SET_ASIDE are appended. A later `--keep DIR` ignores its directory,
 * but only the first MAX_SET_ASIDE names next to the database.
 */
export function overflowPath(database: string): string {
  return join(outerStatePath(database), basename(database));
}

export function setAsidePath(database: string, number: number): string {
  return `${number <= MAX_SET_ASIDE ? database : overflowPath(database)}.${setAsideName(number)}`;
}

/** Whether `name` is that of a main file to which `database` was set aside. */
export function isSetAsideOf(database: string, name: string): boolean {
  const prefix = `${basename(database)}.`;
  return name.startsWith(prefix) && isSetAsideName(name.slice(prefix.length));
}

/** Whether a path is one to which `--keep FILE` sets any database aside. */
export function isSetAsideDatabase(path: string): boolean {
  return /\.before-\d+(-wal|-shm|-journal)?$|\.paxosd\//.test(path);
}

/** Returns the paths that paxosd may create next to a database. A displaced one has the suffixes `journals`. */
export function reservedPathsOf(database: string, journals: readonly string[]): string[] {
  const set_aside = Array.from({ length: MAX_SET_ASIDE }, (_, i) => setAsidePath(database, i + 1));
  const copies = [discardedPath(database), ...set_aside];
  return [
    markerPath(database),
    outerStatePath(database),
    ...copies.flatMap((copy) => ['', ...journals].map((suffix) => copy + suffix)),
  ];
}

/** Whether `path` is the database itself, or a file that SQLite or paxosd puts next to it. */
export function belongsToDatabase(database: string, path: string): boolean {
  const suffix = /^(\.held|\.paxosd|(\.discarded|\.before-\d+)?(-wal|-shm|-journal)?)$/;
  return path.startsWith(database) && suffix.test(path.slice(database.length));
}
