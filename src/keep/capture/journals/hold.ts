/**
 * Opens a journal before SQLite deletes it, so that its list of pages stays readable (J1).
 *
 * One name refers to a new journal for each transaction, and an event does not identify the inode. A
 * descriptor is therefore useless unless its place among the events is known. Adding and removing a watch
 * puts an `IN.ignored` with a new watch number into the queue: the marker. The file had the name before and
 * after that event, so it is the journal whose creation precedes the marker and whose deletion follows it.
 * This needs no lock, so any thread can do it.
 *
 * A restore can create a file of the same name, whose list says nothing about the writes that follow. Unlike
 * SQLite, it has no lock on the database meanwhile, so its file is not held.
 */
import { closeSync, constants, fstatSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { queueMarker } from '../../fs/inotify.js';
import { lstat, openFile } from '../../fs/paths.js';
import type { JournalSuffix } from '../../sqlite/journal-pages.js';
import { isDatabaseLocked } from '../../sqlite/locks.js';

/** A database whose journals are to be held. */
export interface Target {
  /** Unique within an epoch. */
  readonly id: number;
  /** Its directory, which may be renamed. Once this is closed, the results for `id` are discarded. */
  readonly directory_fd: number;
  /** The database, which is closed together with the directory. */
  readonly database_fd: number;
  readonly name: string;
}

export interface HeldJournal {
  /** See `Target.id`. */
  readonly id: number;
  readonly suffix: JournalSuffix;
  readonly fd: number;
  readonly marker: number;
  /** The ctime of the database just before the marker. */
  readonly database_ctime_ns: bigint;
}

/** Returns undefined if the database is gone. Otherwise the caller must call `closeTarget`. */
export function openTarget(id: number, path: string): Target | undefined {
  const directory_fd = openFile(dirname(path), constants.O_RDONLY | constants.O_DIRECTORY);
  if (directory_fd === undefined) return undefined;
  let database_fd: number | undefined;
  try {
    database_fd = openFile(path);
    return database_fd === undefined ? undefined : { id, directory_fd, database_fd, name: basename(path) };
  } finally {
    if (database_fd === undefined) closeSync(directory_fd);
  }
}

export function closeTarget({ directory_fd, database_fd }: Target): void {
  closeSync(directory_fd);
  closeSync(database_fd);
}

export function pathOfTarget({ directory_fd, name }: Target): string {
  return `/proc/self/fd/${directory_fd}/${name}`;
}

/**
 * Returns undefined if the journal is gone, unused or unreadable. Otherwise the caller must close the
 * descriptor.
 */
export function holdJournal(
  queue_fd: number,
  target: Target,
  suffix: JournalSuffix,
): HeldJournal | undefined {
  const path = pathOfTarget(target) + suffix;
  let fd: number | undefined;
  try {
    // An open causes an event, so repeating it for an unused journal would keep an idle primary awake.
    if (!isDatabaseLocked(target.database_fd)) return undefined;
    fd = openFile(path);
    if (fd === undefined) return undefined;
    const database_ctime_ns = fstatSync(target.database_fd, { bigint: true }).ctimeNs;
    const marker = queueMarker(queue_fd, fd);
    const is_in_use = isDatabaseLocked(target.database_fd);
    const named = lstat(path);
    const has_name = named?.isFile() === true && named.ino === fstatSync(fd, { bigint: true }).ino;
    if (is_in_use && has_name) return { id: target.id, suffix, fd, marker, database_ctime_ns };
  } catch {
    // Without the journal, the database is compared in full, which is correct whatever the cause.
  }
  if (fd !== undefined) closeSync(fd);
  return undefined;
}
