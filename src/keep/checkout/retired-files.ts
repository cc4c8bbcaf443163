/**
 * Keeps a process from harming the program through a database that has left the directory (D19).
 *
 * A SQLite connection opens its database once, but finds the journals by name. Suppose that the checkout has
 * given `app.db` a new inode while a `sqlite3` shell has the old one open. The shell sees none of the
 * program's locks, so it takes the program's `app.db-journal` for the remains of a crash, and deletes it. To
 * do that, or to delete the WAL, it must first lock its own database. This class holds those locks instead,
 * until the last user has closed the file. The shell then gets "database is locked".
 *
 * A lock ends with its process. Each such *retired* file therefore also gets a hard link in a directory
 * `retired`, from which the next session locks it again.
 *
 * Invariants:
 *
 * - A file that is in use is linked and locked before it loses its name, and `requireLocks` precedes each
 *   promotion.
 * - A link is deleted only once the file has no user. If the file has changed since it was linked, it may
 *   have the only copy of a write, and moves to `unreplicated` instead. The name of the link records its size
 *   and mtime for that.
 */
import { closeSync, constants, fstatSync, linkSync, mkdirSync, openSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { describeProcesses, processesWithOpen } from '../../process/processes.js';
import { KeepError } from '../common/errors.js';
import { list, lstat, openFile, raw, shown, toBytePath } from '../fs/paths.js';
import { BEFORE_SHARED, hasWholeFileReader, WAL_WRITE } from '../sqlite/locks.js';
import { RETIRED, UNREPLICATED } from '../common/reserved-names.js';
import { destinationOf, type RetiredFacts } from './destination.js';

export interface RetiredFilesOptions {
  readonly state_path: string;
  /** Whether no other process uses the file behind this descriptor. */
  readonly isUnused: (fd: number) => boolean;
  readonly log: Log;
}

interface RetiredFile {
  readonly fd: number;
  /** Its byte path in `retired`. Undefined if it had already lost its name. */
  readonly link: string | undefined;
  /** For the status. Undefined for a wal-index, because its database is reported. */
  readonly note: string | undefined;
}

/** Finding a file's processes reads all of `/proc`, so only this many files are reported. */
const MAX_REPORTED = 10;

/** Leaves room for `prefixOf` within the limit on names. */
const MAX_KEPT_NAME_BYTES = 180;

export class RetiredFiles {
  readonly #options: RetiredFilesOptions;
  readonly #directory: string;
  /** By device and inode number. */
  readonly #files = new Map<string, RetiredFile>();
  /** Whether every link of an earlier session is locked. */
  #is_recovered = false;

  constructor(options: RetiredFilesOptions) {
    this.#options = options;
    this.#directory = `${toBytePath(options.state_path)}/${RETIRED}`;
  }

  /** One line for each file that another process still has open. */
  get notes(): string[] {
    return [...this.#files.values()].flatMap(({ note }) => note ?? []);
  }

  /**
   * Locks a file that is about to leave `path`, or has just left it. `reader` is a descriptor of it. Throws a
   * KeepError if the file must stay, because its user is writing to it.
   */
  add(path: string, reader: number): void {
    const key = keyOf(reader);
    if (this.#files.has(key)) return;
    const fd = reopenForLock(path, reader);
    if (fd === undefined) return;
    try {
      lock(path, fd);
      const link = isAt(path, fd) ? this.#link(path, fd) : undefined;
      this.#files.set(key, { fd, link, note: this.#report(path) });
    } catch (error) {
      closeSync(fd);
      throw error;
    }
  }

  #link(path: string, fd: number): string {
    const name = prefixOf(fd) + basename(path).slice(-MAX_KEPT_NAME_BYTES);
    const link = `${this.#directory}/${name}`;
    try {
      mkdirSync(raw(this.#directory), { recursive: true, mode: 0o700 });
      if (!isAt(link, fd)) linkSync(raw(path), raw(link));
      return link;
    } catch (error) {
      throw inUse(path, `it cannot be linked (${describeError(error)})`);
    }
  }

  #report(path: string): string | undefined {
    if (path.endsWith('-shm') || this.notes.length >= MAX_REPORTED) return undefined;
    const users = describeProcesses(processesWithOpen(shown(path)));
    const note = `${users} has an outdated copy of ${shown(path)} open, whose changes are not replicated. Stop that process`;
    this.#options.log('warn', 'keep-in-use', note);
    return note;
  }

  /**
   * Locks the files that earlier sessions have retired. Throws a KeepError if one of them is being written.
   */
  requireLocks(): void {
    if (this.#is_recovered) return;
    for (const name of list(this.#directory)) this.#recover(`${this.#directory}/${name}`);
    this.#is_recovered = true;
  }

  #recover(link: string): void {
    if ([...this.#files.values()].some((file) => file.link === link)) return;
    const fd = openFile(link, constants.O_RDWR);
    if (fd === undefined) return;
    let is_retained = false;
    try {
      if (this.#options.isUnused(fd)) {
        this.#dispose(link, fd);
        return;
      }
      lock(link, fd);
      this.#files.set(keyOf(fd), { fd, link, note: this.#report(link) });
      is_retained = true;
    } finally {
      if (!is_retained) closeSync(fd);
    }
  }

  /** Frees the files whose users have left. */
  releaseUnused(): void {
    for (const [key, { fd, link }] of this.#files) {
      if (!this.#options.isUnused(fd)) continue;
      if (link !== undefined) this.#dispose(link, fd);
      this.#files.delete(key);
      closeSync(fd);
    }
  }

  #dispose(link: string, fd: number): void {
    const name = basename(link);
    const { destination } = destinationOf({ kind: 'retired', contents: contentsOf(name, fd) });
    if (destination === 'delete') return rmSync(raw(link), { force: true });
    const to = `${dirname(dirname(link))}/${UNREPLICATED}/${name}`;
    mkdirSync(raw(dirname(to)), { recursive: true, mode: 0o700 });
    renameSync(raw(link), raw(to));
    const text =
      `moved ${shown(link)} to ${shown(to)}: another process has written to this outdated copy. ` +
      'Apply those changes on the primary if they are needed';
    this.#options.log('warn', 'keep-aside', text);
  }

  /** Ends the locks. The links remain for the next session. */
  close(): void {
    const files = [...this.#files.values()];
    this.#files.clear();
    for (const { fd } of files) closeSync(fd);
  }
}

/** `name` is that of the link. If the file has another name, deleting the link loses nothing either. */
function contentsOf(name: string, fd: number): RetiredFacts['contents'] {
  if (name.endsWith('-shm') || name.endsWith('-lock.mdb')) return 'no-data';
  return fstatSync(fd).nlink > 1 || name.startsWith(prefixOf(fd)) ? 'replicated' : 'unproven';
}

/** The start of a link's name. It changes with each write. */
function prefixOf(fd: number): string {
  const { ino, size, mtimeNs } = fstatSync(fd, { bigint: true });
  return `${ino}-${size}-${mtimeNs}-`;
}

function keyOf(fd: number): string {
  const { dev, ino } = fstatSync(fd, { bigint: true });
  return `${dev}/${ino}`;
}

function isAt(path: string, fd: number): boolean {
  const stats = lstat(path);
  return stats !== undefined && `${stats.dev}/${stats.ino}` === keyOf(fd);
}

/**
 * An exclusive lock needs a writable descriptor. Returns undefined for a file that no connection can write.
 */
function reopenForLock(path: string, reader: number): number | undefined {
  try {
    return openSync(`/proc/self/fd/${reader}`, constants.O_RDWR | constants.O_NONBLOCK);
  } catch (error) {
    if (hasCode(error, 'ETXTBSY')) return undefined;
    if (!hasCode(error, 'EACCES')) throw error;
    if ((fstatSync(reader).mode & 0o222) === 0) return undefined;
    throw inUse(path, 'the node has no permission to lock it');
  }
}

function lock(path: string, fd: number): void {
  // The lock on a wal-index only makes a later commit fail, instead of going to a WAL that is no longer
  // replicated.
  if (path.endsWith('-shm')) tryLockRange(fd, WAL_WRITE, 'exclusive');
  else if (!tryLockRange(fd, BEFORE_SHARED, 'exclusive') && !hasWholeFileReader(fd)) {
    throw inUse(path, 'that process has a write transaction or an exclusive lock');
  }
}

function inUse(path: string, reason: string): KeepError {
  const users = describeProcesses(processesWithOpen(shown(path)));
  return new KeepError(
    'in-use',
    `cannot replace ${shown(path)}: it is open in ${users}, and ${reason}. Stop that process`,
  );
}
