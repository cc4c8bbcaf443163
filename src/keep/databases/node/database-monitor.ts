/**
 * The checks of `--keep FILE` that precede each cut, which is the capture of the files at one instant. The
 * primary has one monitor for each epoch. While `check` returns `Blocked`, no cut is taken, and so no output
 * is released.
 *
 * The first check pins new databases: the replica process switches each to WAL mode and holds it open, so
 * that the capture need read only new WAL frames. The second detects a wrong `--keep` path. If the program
 * writes to another database (a stray), every cut succeeds, but none of the program's data is replicated.
 *
 * For example, with `--keep app.db` the program starts, creates app.db, migrates it and listens. Once its
 * writes pause, `check` requests the pin. It also finds app.db among the program's open files, and calls
 * `onAllOpened`. From then on there is nothing left to check.
 *
 * States of a database:
 *
 * - `unpinned`: it is missing or empty, or has not been pinned yet.
 * - `pinned`: the replica process holds it open.
 * - `foreign`: it is not recognizable as a database, and is replicated as an ordinary file. The pin is
 *   retried.
 *
 * Invariants:
 *
 * - No cut is allowed while a database exists and is `unpinned`.
 * - Only use by the program sets `is_opened`. A migration command may use the right path while the program
 *   does not.
 * - Until the program has opened a database, waiting output first causes a search for a stray. Until it has
 *   opened all of them, the search is repeated at most once a second. A stray blocks the cut while the right
 *   database is missing, and ends the epoch if that exists.
 * - Output that has waited for a stray is never released: the end of that wait ends the epoch, unless the
 *   stray has become the replicated database by a rename.
 * - A WAL that such a rename has left under the old name ends the epoch, once it is saved (orphaned-wals.ts).
 */
import { describeError } from '../../../common/errors.js';
import { visibleOpenFiles } from '../../program/paths/outside-files.js';
import { KeepError } from '../../common/errors.js';
import type { DatabaseState } from '../database-filter.js';
import { QUIET_MS } from '../pinned-database.js';
import { statOf } from '../../program/paths/outside-files.js';
import { OrphanedWals, saveWal } from './orphaned-wals.js';
import type { Stray } from './stray-database.js';
import type { ControlClient } from '../../replica/control.js';
import { sizeOf } from '../../sqlite/paths.js';
import { SUFFIXES } from '../../store/database-layout.js';

/** The interval between requests for the state of the databases, while nothing depends on it. */
const INSPECT_MS = 1_000;

/**
 * When to pin a database that the program has just created. That takes an exclusive lock for a moment, which
 * makes the migrations of a program without a busy timeout fail.
 */
export type PinMode = 'later' | 'when-quiet' | 'now';

/** No cut may be taken. A wait that is part of a normal start has no reason. */
export interface Blocked {
  readonly reason?: string;
}

export interface DatabaseMonitorOptions {
  /** The `--keep` paths with links resolved. */
  readonly paths: readonly string[];
  readonly control: Pick<ControlClient, 'request'>;
  /** See `StrayDatabases.find`. */
  readonly findStray: (unopened: readonly string[], is_all: boolean) => Stray | undefined;
  /** Whether output of the program is waiting. */
  readonly hasOutput: () => boolean;
  /** See `CutRequest.namespace_pid`. */
  readonly namespacePid: () => number | undefined;
  /** Returns the processes of the program, without those of commands. */
  readonly pids: () => readonly number[];
  /** `is_new`: the database did not exist when the epoch began. */
  readonly onPinned: (
    path: string,
    how: { readonly was_switched: boolean; readonly is_new: boolean },
  ) => void;
  /** The program itself has opened every database. */
  readonly onAllOpened: () => void;
}

interface Database {
  readonly path: string;
  readonly is_new: boolean;
  state: 'unpinned' | 'pinned' | 'foreign';
  /** Whether the program itself has been seen to use the database in this epoch. */
  is_opened: boolean;
  /** `lastWrite_ms` after the switch to WAL mode, whose write must not count as one of the program. */
  switched_ms?: number;
}

export class DatabaseMonitor {
  readonly #options: DatabaseMonitorOptions;
  readonly #databases: readonly Database[];
  /**
   * A wrong `--keep` path is ruled out once the program has used the database. File events do not name a
   * process, so they count only while no command (`--pre-start`, `paxosd exec`) is running. Starts at 1, so
   * that events before the program's first start are ignored too: `PrimaryEpoch.beforeProgram` makes the
   * matching `endCommand` call.
   */
  #running_commands = 1;
  #inspected_ms = -Infinity;
  #is_blocked = false;
  /**
   * The strays for which output has waited, by `fileKey`, each with the reason. That output may report writes
   * to them.
   */
  readonly #awaited_strays = new Map<string | undefined, string>();
  readonly #orphans: OrphanedWals;
  #saved_wal: string | undefined;

  constructor(options: DatabaseMonitorOptions) {
    this.#options = options;
    this.#orphans = new OrphanedWals(options.paths);
    this.#databases = options.paths.map((path) => ({
      path,
      is_new: sizeOf(path) === 0,
      state: 'unpinned',
      is_opened: false,
    }));
  }

  /** Whether the program has created no database, so that it has committed nothing. */
  get is_empty(): boolean {
    return this.#databases.every(({ path, state }) => state === 'unpinned' && sizeOf(path) === 0);
  }

  /** Whether it is certain that `check` would find nothing to do. */
  get is_clear(): boolean {
    if (this.#is_blocked || this.#existing('unpinned').length > 0) return false;
    return this.#findStray() === undefined && this.#orphans.find() === undefined;
  }

  /** Whether the program has not written recently. */
  get is_quiet(): boolean {
    return this.#databases.every(
      ({ path, switched_ms }) => isQuiet(path) || lastWrite_ms(path) === switched_ms,
    );
  }

  beginCommand(): void {
    this.#running_commands++;
  }

  /** Consumes the command's file events first, so that they are not attributed to the program afterwards. */
  async endCommand(): Promise<void> {
    // A failure ends the epoch at the next cut.
    await this.#inspect([]).catch(() => undefined);
    this.#running_commands--;
  }

  #existing(state: Database['state']): Database[] {
    return this.#databases.filter((one) => one.state === state && sizeOf(one.path) > 0);
  }

  /** `is_due`: output is waiting, or clients are about to be admitted. Throws if the epoch must end. */
  async check(mode: PinMode, is_due: boolean): Promise<Blocked | undefined> {
    let blocked = await this.#pinAll(mode, is_due);
    if (blocked === undefined && (is_due || this.#is_blocked)) blocked = await this.#checkForStray();
    // A database may have appeared during those requests. The next check pins it.
    if (this.#existing('unpinned').length > 0) blocked ??= {};
    this.#is_blocked = blocked !== undefined;
    if (blocked !== undefined) return blocked;
    if (this.#awaited_strays.size > 0) this.#requireStraysRenamed();
    return this.#checkForOrphanedWal();
  }

  /** Ends the epoch for an orphaned WAL. The restart would delete that WAL, so it waits until it is saved. */
  #checkForOrphanedWal(): Blocked | undefined {
    const wal = this.#orphans.find();
    if (wal === undefined) return undefined;
    try {
      this.#saved_wal ??= saveWal(wal);
    } catch (error) {
      const reason =
        `the program commits to ${wal}, which is not replicated, and cannot be saved (${describeError(error)}). ` +
        'Stop the node, and copy that file and its database before the program starts here again';
      return { reason };
    }
    const saved = this.#saved_wal === undefined ? '' : `The WAL is saved as ${this.#saved_wal}. `;
    const text =
      `the program commits to ${wal}, which is not replicated, because its database was renamed while it ` +
      `was open. ${saved}Stop the node before you move a database, and move its -wal file too`;
    throw new KeepError('replaced', text);
  }

  /** A program may build its database under a temporary name. The next cut then has those writes. */
  #requireStraysRenamed(): void {
    for (const { path, state } of this.#databases) {
      const key = state === 'unpinned' ? undefined : fileKey(path);
      if (key !== undefined) this.#awaited_strays.delete(key);
    }
    const [reason] = this.#awaited_strays.values();
    if (reason !== undefined) {
      throw new KeepError('replaced', `discarding the withheld responses, because ${reason}`);
    }
  }

  /**
   * Blocks the cut until every existing database can be pinned. Outside WAL mode, a transaction across
   * databases uses a super-journal, a separate file that the cut could lack.
   */
  async #pinAll(mode: PinMode, is_due: boolean): Promise<Blocked | undefined> {
    const mayPin = ({ path }: Database): boolean =>
      mode === 'now' || (mode === 'when-quiet' && isQuiet(path));
    const unpinned = this.#existing('unpinned');
    if (!unpinned.every(mayPin)) return {};
    const is_periodic = performance.now() - this.#inspected_ms >= INSPECT_MS;
    const to_pin = is_periodic ? [...unpinned, ...this.#existing('foreign').filter(mayPin)] : unpinned;
    const opened = this.#databases.filter(({ is_opened }) => is_opened).length;
    const is_use_check_due = opened < this.#databases.length && (is_periodic || (is_due && opened === 0));
    const is_location_check_due = is_due && this.is_empty;
    return to_pin.length > 0 || is_use_check_due || is_location_check_due ? this.#inspect(to_pin) : undefined;
  }

  /**
   * Asks the replica process to pin `to_pin`, and to report which databases were used since the last request.
   */
  async #inspect(to_pin: readonly Database[]): Promise<Blocked | undefined> {
    const { control, pids, onAllOpened } = this.#options;
    const had_commands = this.#running_commands > 0;
    this.#inspected_ms = performance.now();
    const states = await control.request('inspect', {
      pin: to_pin.map((one) => this.#databases.indexOf(one)),
      namespace_pid: this.#options.namespacePid(),
    });
    // A connection that stays open and only reads causes no file event, so the program's descriptors count
    // too.
    const open = visibleOpenFiles(pids());
    const awaited = this.#databases.filter(({ is_new, state }) => is_new && state === 'unpinned');
    const appeared = awaited.map(({ path }) => path).filter((path) => sizeOf(path) > 0);
    if (awaited.length > 0) this.#orphans.noteOpenFiles(open, appeared);
    let blocked: Blocked | undefined;
    for (const [number, database] of this.#databases.entries()) {
      const reported: Partial<DatabaseState> = states[number] ?? {};
      const is_program_alone = !had_commands && this.#running_commands === 0;
      database.is_opened ||= (reported.was_used === true && is_program_alone) || open.includes(database.path);
      const failure = this.#updateState(database, reported);
      blocked ??= failure;
    }
    if (this.#databases.every(({ is_opened, state }) => is_opened && state !== 'unpinned')) onAllOpened();
    return blocked;
  }

  /**
   * Applies the report of the replica process. An existing database that could not be pinned blocks the cut.
   */
  #updateState(database: Database, reported: Partial<DatabaseState>): Blocked | undefined {
    const { is_pinned = false, was_switched = false, error } = reported;
    const { path, is_new } = database;
    if (is_pinned && database.state !== 'pinned') {
      database.state = 'pinned';
      if (was_switched) database.switched_ms = lastWrite_ms(path);
      this.#options.onPinned(path, { was_switched, is_new });
      return undefined;
    }
    if (error === undefined || error.code === 'missing' || error.code === 'empty') return undefined;
    if (error.code === 'foreign') database.state = 'foreign';
    return database.state === 'unpinned' ? { reason: error.message } : undefined;
  }

  #findStray(): Stray | undefined {
    // A program may create its file and fail to use it, so an open file counts only once it is pinned or
    // foreign.
    const unopened = this.#databases.filter(({ is_opened, state }) => !is_opened || state === 'unpinned');
    const paths = unopened.map(({ path }) => path);
    return paths.length === 0
      ? undefined
      : this.#options.findStray(paths, paths.length === this.#databases.length);
  }

  async #checkForStray(): Promise<Blocked | undefined> {
    if (this.#findStray() === undefined) return undefined;
    await this.#inspect([]);
    const stray = this.#findStray();
    if (stray === undefined) return undefined;
    const reason =
      `the program writes to ${stray.path}, which is not replicated, and has not opened ${stray.instead_of}. ` +
      `Make --keep name the file that the program opens. If it need not be replicated, add --keep-ignore ${stray.path}`;
    if (sizeOf(stray.instead_of) > 0) throw new KeepError('bypassed', reason);
    // The program may still create the right database.
    this.#orphans.noteStray(stray.path);
    if (this.#options.hasOutput()) this.#awaited_strays.set(fileKey(stray.path), reason);
    return { reason };
  }
}

/** Returns when a database or one of its journals was last written, as Unix time. */
export function lastWrite_ms(path: string): number {
  return Math.max(...SUFFIXES.map((suffix) => statOf(path + suffix)?.mtimeMs ?? 0));
}

/** Identifies a file across a rename. Undefined without a birth time, because inode numbers are reused. */
function fileKey(path: string): string | undefined {
  const stats = statOf(path);
  return stats === undefined || stats.birthtimeMs === 0
    ? undefined
    : [stats.dev, stats.ino, stats.birthtimeMs].join('/');
}

function isQuiet(path: string): boolean {
  return Math.abs(Date.now() - lastWrite_ms(path)) >= QUIET_MS;
}
