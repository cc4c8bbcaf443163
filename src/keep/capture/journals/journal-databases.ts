/**
 * Gives each large SQLite database a `JournalTracker`, and delivers its events and its held journals.
 *
 * The tree's watches do not suffice, because a journal is gone before it gets one. This class therefore has a
 * second inotify queue, with a watch on each database and one on its directory that reports writes by name.
 * The queue is emptied together with the tree's, and wakes this thread only once a database has had a
 * short-lived journal.
 *
 * Invariants:
 *
 * - A tracker receives every event of its database and journals, in order, from before its first comparison,
 *   which is a full one. It is closed when that is in doubt: after an overflow, an error, a lost watch or a
 *   rename (J2).
 * - No error of the tracking fails a cut. The database is compared in full instead.
 */
import { closeSync, fstatSync } from 'node:fs';
import { describeError } from '../../../common/errors.js';
import { onReadable, type Poll } from '../../../common/linux.js';
import type { Log } from '../../../common/logging.js';
import type { Work } from '../../common/work.js';
import type { Abilities } from '../../fs/file-system.js';
import { IN, Inotify } from '../../fs/inotify.js';
import { lstat, shown, sizeOfStamp } from '../../fs/paths.js';
import type { LocalFile, Tree } from '../../fs/tree.js';
import { JOURNAL_SUFFIXES } from '../../sqlite/journal-pages.js';
import type { Source } from '../file-reader.js';
import type { Extent } from './wal-tracker.js';
import { closeTarget, holdJournal, openTarget, pathOfTarget, type HeldJournal, type Target } from './hold.js';
import { JournalOpener } from './opener.js';
import { FULL_CAUSES, hasSqliteMagic, JournalTracker, type FullCause } from './journal-tracker.js';

/** A smaller database is compared about as fast as its journal is read. */
const MIN_TRACKED_BYTES = 2 ** 20;
/**
 * Each database takes three watches, and descriptors. At the limit, a new one replaces one that has been
 * idle.
 */
const MAX_DATABASES = 64;
const IDLE_MS = 10_000;

/**
 * A busy program can create journals as fast as they are opened, so one `drain` opens them only this often.
 */
const MAX_HOLD_ROUNDS = 3;

const WRITES = IN.modify | IN.close_write;
const RENAMES = IN.moved_from | IN.moved_to;
/** Without this flag, the events of a deleted journal would appear under the name of its successor. */
const IN_EXCL_UNLINK = 0x400_0000;
const DIRECTORY_EVENTS = WRITES | RENAMES | IN.create | IN.delete | IN_EXCL_UNLINK;

interface Tracked {
  readonly file: LocalFile;
  readonly target: Target;
  readonly tracker: JournalTracker;
  directory_watch: number;
  file_watch: number;
  /** When a comparison was last narrowed. */
  narrowed_ms: number;
}

export class JournalDatabases {
  readonly #tree: Tree;
  readonly #log: Log;
  readonly #abilities: Abilities;
  readonly #mayTrack: (file: LocalFile) => boolean;
  readonly #tracked = new Map<LocalFile, Tracked>();
  readonly #causes = new WeakMap<LocalFile, FullCause>();
  #queue: Inotify | undefined;
  #opener: JournalOpener | undefined;
  #poll: Poll | undefined;
  #has_started_opener = false;
  #last_id = 0;

  constructor(tree: Tree, log: Log, abilities: Abilities, mayTrack: (file: LocalFile) => boolean) {
    this.#tree = tree;
    this.#log = log;
    this.#abilities = abilities;
    this.#mayTrack = mayTrack;
  }

  /** Why a database was last compared in full. Undefined for any other file. */
  causeOf(file: LocalFile): FullCause | undefined {
    return this.#causes.get(file);
  }

  isNarrowing(file: LocalFile): boolean {
    return this.#tracked.get(file)?.tracker.is_narrowing === true;
  }

  /**
   * Returns the part of any file that must be compared now, or undefined for all of it. Call `compared`
   * afterwards.
   */
  *changes(file: LocalFile, source: Source): Work<Extent | undefined> {
    let result: Extent | FullCause;
    try {
      const tracked = this.#tracked.get(file) ?? this.#track(file, source);
      if (tracked === undefined) return undefined;
      result = yield* tracked.tracker.changes(source.fd);
      if (typeof result !== 'string') {
        tracked.narrowed_ms = performance.now();
        return result;
      }
    } catch {
      this.forget(file);
      result = 'error';
    }
    // The database is written after its journal, so without a deletion time an ordinary commit fails J9.
    if (result === 'unreported' && this.#abilities.lacks_deletion_times === true) result = 'undated';
    this.#causes.set(file, result);
    if (result !== 'first') {
      this.#log('debug', 'keep-compares', `comparing ${shown(source.path)} in full: ${FULL_CAUSES[result]}`);
    }
    return undefined;
  }

  /** See `JournalTracker.compared`. */
  compared(file: LocalFile, size: number): void {
    this.#tracked.get(file)?.tracker.compared(size);
  }

  #track(file: LocalFile, { fd, path }: Source): Tracked | undefined {
    const is_wanted =
      sizeOfStamp(file.stamp) >= MIN_TRACKED_BYTES && this.#mayTrack(file) && hasSqliteMagic(fd);
    if (!is_wanted) return undefined;
    // The queued events precede the new tracker, and must not reach it.
    this.drain();
    if (this.#tracked.size >= MAX_DATABASES) this.#forgetIdle();
    if (this.#tracked.size >= MAX_DATABASES) return undefined;
    this.#queue ??= new Inotify((watch, mask, name) => this.#note(watch, mask, name), { is_polled: false });
    this.#last_id++;
    const target = openTarget(this.#last_id, path);
    if (target === undefined) return undefined;
    const tracker = new JournalTracker({
      drain: () => this.drain(),
      mark: () => this.#tree.dirty_files.add(file),
    });
    const tracked = { file, target, tracker, directory_watch: 0, file_watch: 0, narrowed_ms: -Infinity };
    this.#tracked.set(file, tracked);
    tracked.directory_watch = this.#queue.add(target.directory_fd, DIRECTORY_EVENTS);
    tracked.file_watch = this.#queue.add(fd, WRITES);
    if (!file.is(lstat(pathOfTarget(target))) || !file.is(fstatSync(target.database_fd, { bigint: true }))) {
      this.forget(file);
      return undefined;
    }
    for (const suffix of JOURNAL_SUFFIXES) {
      if (lstat(pathOfTarget(target) + suffix) === undefined) continue;
      // The creator of a journal that is older than the watch may have closed it.
      for (const mask of [IN.create, IN.close_write]) tracker.noteJournalEvent(suffix, mask);
    }
    this.#updateOpener();
    return tracked;
  }

  #forgetIdle(): void {
    const idle = [...this.#tracked.values()].find(
      ({ tracker, narrowed_ms }) => tracker.is_idle && performance.now() - narrowed_ms > IDLE_MS,
    );
    if (idle !== undefined) this.forget(idle.file);
  }

  #note(watch: number, mask: number, name: string): void {
    for (const tracked of this.#tracked.values()) {
      const { tracker, file_watch, directory_watch } = tracked;
      const is_own = watch === file_watch || watch === directory_watch;
      if (mask === IN.overflow || (mask === IN.ignored && is_own)) this.#abort(tracked);
      else if (mask === IN.ignored) tracker.noteMarker(watch);
      else if (watch === file_watch) tracker.noteDatabaseEvent(mask);
      else if (watch === directory_watch) this.#noteName(tracked, mask, name);
    }
  }

  #noteName(tracked: Tracked, mask: number, name: string): void {
    const { target, tracker } = tracked;
    // Under another name, the database has other journals.
    if (name === target.name && (mask & WRITES) === 0) this.#abort(tracked);
    if (name === `${target.name}-shm`) tracker.noteIndexEvent(mask);
    const suffix = JOURNAL_SUFFIXES.find((one) => name === target.name + one);
    if (suffix === undefined) return;
    if ((mask & RENAMES) === 0) tracker.noteJournalEvent(suffix, mask);
    else this.#abort(tracked);
  }

  /** Ends a tracker that may lack events, including those that would refute its last comparison. */
  #abort({ file, tracker }: Tracked): void {
    tracker.revoke('first');
    this.forget(file);
  }

  /**
   * Delivers the events of all system calls that have returned, and holds the journals that they have
   * created.
   */
  drain(): void {
    const queue = this.#queue;
    if (queue === undefined) return;
    try {
      queue.drain();
      for (let round = 0; round < MAX_HOLD_ROUNDS; round++) {
        const taken = this.#opener?.take() ?? [];
        const journals = taken.length > 0 ? taken : this.#holdLive(queue);
        if (journals.length === 0) break;
        this.#deliver(queue, journals);
      }
    } catch {
      for (const tracked of this.#tracked.values()) this.#abort(tracked);
    }
    if (!this.#has_started_opener) this.#startOpenerIfNeeded(queue);
  }

  #holdLive(queue: Inotify): HeldJournal[] {
    return [...this.#tracked.values()].flatMap(({ tracker, target }) =>
      tracker.unheld.flatMap((suffix) => holdJournal(queue.fd, target, suffix) ?? []),
    );
  }

  /** Delivers the markers of `journals`, and then their descriptors. */
  #deliver(queue: Inotify, journals: readonly HeldJournal[]): void {
    const unneeded = new Set(journals);
    try {
      queue.drain();
      for (const { tracker, target } of this.#tracked.values()) {
        for (const held of journals) if (held.id === target.id && tracker.adopt(held)) unneeded.delete(held);
      }
    } finally {
      for (const { fd } of unneeded) closeSync(fd);
    }
  }

  #startOpenerIfNeeded(queue: Inotify): void {
    if (![...this.#tracked.values()].some(({ tracker }) => tracker.has_short_journals)) return;
    this.#has_started_opener = true;
    const onError = (error: unknown): void => {
      const text =
        "cannot run the thread that opens SQLite's journals, so databases are compared in full: " +
        `${describeError(error)}. ` +
        'Check the limits on tasks, open files and fs.inotify.max_user_instances, and restart the node';
      this.#log('warn', 'keep-costly', text);
    };
    try {
      this.#opener = new JournalOpener(queue.fd, onError);
      this.#updateOpener();
      // On busy cores, either thread may wait for longer than a journal exists, so both try to open it.
      this.#poll = onReadable(queue.fd, () => this.drain());
    } catch (error) {
      onError(error);
    }
  }

  #updateOpener(): void {
    this.#opener?.setTargets([...this.#tracked.values()].map(({ target }) => target));
  }

  /** Marks the databases whose last comparison was narrowed for a full one. */
  revokeAll(): void {
    for (const { tracker } of this.#tracked.values()) if (tracker.is_narrowing) tracker.revoke('first');
  }

  /** Called every second. */
  poll(): void {
    for (const tracked of this.#tracked.values()) {
      try {
        tracked.tracker.limitSpace();
      } catch {
        this.#abort(tracked);
      }
    }
  }

  /** Ends the tracking of a file, so that its next comparison is a full one. */
  forget(file: LocalFile): void {
    const tracked = this.#tracked.get(file);
    if (tracked === undefined) return;
    const { tracker, target, file_watch, directory_watch } = tracked;
    this.#tracked.delete(file);
    tracker.close();
    this.#updateOpener();
    closeTarget(target);
    const is_shared = [...this.#tracked.values()].some((other) => other.directory_watch === directory_watch);
    this.#queue?.remove(file_watch);
    if (!is_shared) this.#queue?.remove(directory_watch);
  }

  close(): void {
    const queue = this.#queue;
    this.#queue = undefined;
    this.#poll?.close();
    this.#poll = undefined;
    for (const file of this.#tracked.keys()) this.forget(file);
    if (this.#opener === undefined) queue?.close();
    else void this.#opener.stop().then(() => queue?.close());
    this.#opener = undefined;
  }
}
