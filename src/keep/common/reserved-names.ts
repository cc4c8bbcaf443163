/**
 * Builds and recognizes the names that paxosd reserves beside a program's files. They are stored formats, and
 * users know them from the manual.
 *
 *     DIR.paxosd or DIR/.paxosd     the state directory
 *       before-N, discarded, unreplicated     displaced files
 *       retired, work                         files that are still in use, and the checkout's parked entries
 *     DIR/…/.paxosd-unmovable-N     a directory that the checkout could only rename
 */

/** The name of the state directory if it is inside the replicated directory. */
export const INNER_STATE = '.paxosd';

/** The state directory next to a directory. */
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
export function markerPath(path: string): string {
  return `${path}.held`;
}

/** Whether `path` is the database itself, or a file that SQLite puts next to it. */
export function belongsToDatabase(database: string, path: string): boolean {
  const suffix = /^(-wal|-shm|-journal)?$/;
  return path.startsWith(database) && suffix.test(path.slice(database.length));
}
