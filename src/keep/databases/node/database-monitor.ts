import { openFilesOf } from '../../../process/processes.js';
import { KeepError } from '../../common/errors.js';
import { QUIET_MS } from '../pinned-database.js';
import { statOf } from '../../program/outside-files.js';
import type { Stray } from './stray-database.js';
import type { ControlClient } from '../../replica/control.js';
import { sizeOf } from '../../sqlite/paths.js';
import { SUFFIXES } from '../../store/database-layout.js';

/** The interval between requests for the state of the databases, while nothing depends on it. */
const INSPECT_MS = 1_000;

/**
 * When to pin a database that the program has just created. That takes an exclusive lock for a moment, which makes
 * the migrations of a program without a busy timeout fail.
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
  /** `foreign`: it is not recognizable as a database in WAL mode, and is replicated as an ordinary file. */
  state: 'unpinned' | 'pinned' | 'foreign';
  is_opened: boolean;
  /** `lastWrite_ms` after the switch to WAL mode. */
  switched_ms?: number;
}

/** The checks of `--keep FILE` that precede each cut: pins new databases, and detects a wrong path. */
export class DatabaseMonitor {
  readonly #options: DatabaseMonitorOptions;
  readonly #databases: readonly Database[];
  /** The number of running commands, whose use of a database proves nothing. The time before the first start is one. */
  #commands = 1;
  #inspected_ms = -Infinity;
  #is_blocked = false;

  constructor(options: DatabaseMonitorOptions) {
    this.#options = options;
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
    return !this.#is_blocked && this.#existing('unpinned').length === 0 && this.#findStray() === undefined;
  }

  /** Whether the program has not written recently. */
  get is_quiet(): boolean {
    return this.#databases.every(
      ({ path, switched_ms }) => isQuiet(path) || lastWrite_ms(path) === switched_ms,
    );
  }

  beginCommand(): void {
    this.#commands++;
  }

  async endCommand(): Promise<void> {
    // A failure ends the epoch at the next cut.
    await this.#inspect([]).catch(() => undefined);
    this.#commands--;
  }

  #existing(state: Database['state']): Database[] {
    return this.#databases.filter((one) => one.state === state && sizeOf(one.path) > 0);
  }

  /** `is_due`: output is waiting, or clients are about to be admitted. Throws if the epoch must end. */
  async check(mode: PinMode, is_due: boolean): Promise<Blocked | undefined> {
    const blocked =
      (await this.#pinAll(mode, is_due)) ??
      (is_due || this.#is_blocked ? await this.#checkForStray() : undefined);
    this.#is_blocked = blocked !== undefined;
    return blocked;
  }

  /** Until a database is in WAL mode, a cut could lack the super-journal of a transaction across databases. */
  async #pinAll(mode: PinMode, is_due: boolean): Promise<Blocked | undefined> {
    const mayPin = ({ path }: Database): boolean =>
      mode === 'now' || (mode === 'when-quiet' && isQuiet(path));
    const unpinned = this.#existing('unpinned');
    if (!unpinned.every(mayPin)) return {};
    const is_periodic = performance.now() - this.#inspected_ms >= INSPECT_MS;
    const wanted = is_periodic ? [...unpinned, ...this.#existing('foreign').filter(mayPin)] : unpinned;
    const opened = this.#databases.filter(({ is_opened }) => is_opened).length;
    const is_wanted = opened < this.#databases.length && (is_periodic || (is_due && opened === 0));
    return wanted.length > 0 || is_wanted ? this.#inspect(wanted) : undefined;
  }

  async #inspect(wanted: readonly Database[]): Promise<Blocked | undefined> {
    const { control, pids, onPinned, onAllOpened } = this.#options;
    const had_commands = this.#commands > 0;
    this.#inspected_ms = performance.now();
    const states = await control.request('inspect', {
      pin: wanted.map((one) => this.#databases.indexOf(one)),
    });
    // A connection that stays open and only reads causes no event.
    const open = pids().flatMap((pid) => openFilesOf(pid) ?? []);
    let blocked: Blocked | undefined;
    for (const [number, database] of this.#databases.entries()) {
      const { is_pinned = false, was_switched = false, was_used = false, error } = states[number] ?? {};
      const { path, is_new } = database;
      database.is_opened ||= (was_used && !had_commands && this.#commands === 0) || open.includes(path);
      if (is_pinned && database.state !== 'pinned') {
        database.state = 'pinned';
        if (was_switched) database.switched_ms = lastWrite_ms(path);
        onPinned(path, { was_switched, is_new });
      } else if (error?.code === 'foreign') database.state = 'foreign';
      else if (
        error !== undefined &&
        error.code !== 'missing' &&
        error.code !== 'empty' &&
        database.state === 'unpinned'
      ) {
        blocked ??= { reason: error.message };
      }
    }
    if (this.#databases.every(({ is_opened, state }) => is_opened && state !== 'unpinned')) onAllOpened();
    return blocked;
  }

  #findStray(): Stray | undefined {
    // A program may create its file and fail to use it.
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
    // The program may still create the right database.
    if (sizeOf(stray.instead_of) === 0) return { reason };
    throw new KeepError('bypassed', reason);
  }
}

/** Returns when a database or one of its journals was last written, as Unix time. */
export function lastWrite_ms(path: string): number {
  return Math.max(...SUFFIXES.map((suffix) => statOf(path + suffix)?.mtimeMs ?? 0));
}

function isQuiet(path: string): boolean {
  return Math.abs(Date.now() - lastWrite_ms(path)) >= QUIET_MS;
}
