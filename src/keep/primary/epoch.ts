/**
 * The capture and the runs of the program during one epoch on its primary. The capture lasts for the whole
 * epoch, while the program may exit and be restarted on the same files.
 *
 * A run gets clients (`is_serving`) once it listens, and a capture that began after that has examined its
 * files.
 *
 * With `--keep FILE`, a `DatabaseMonitor` must also approve each capture. It pins each database, that is,
 * holds it open in WAL mode. Some programs cannot start on a pinned database, so one that opened its database
 * before the pin is restarted once. It then fails while the user is watching, and not at the first failover.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { DatabaseNames } from '../databases/node/database-names.js';
import { ProgramHealth, type ProgramHealthOptions } from '../program/health/health.js';
import type { StrayDatabases } from '../databases/node/stray-database.js';
import type { CommandEnd, Program } from '../program/process/supervisor.js';
import { DatabaseMonitor, lastWrite_ms, type PinMode } from '../databases/node/database-monitor.js';
import { DirectoryCapture, type DirectoryCaptureOptions } from './directory-capture.js';
import type { Mode } from '../program/files/mode.js';

/**
 * A new database that is still being written this long after the program began to listen is pinned anyway.
 */
const MAX_PIN_DELAY_MS = 3_000;

/** The settings and drivers that cannot share a database in WAL mode. */
export const WAL_ADVICE =
  'If the program reports "database is locked" or "unable to open database file", remove journal_mode=DELETE, ' +
  'locking_mode=EXCLUSIVE and nolock from its SQLite settings; for Prisma, set PRISMA_SCHEMA_DISABLE_ADVISORY_LOCK=1';

export interface PrimaryEpochOptions {
  readonly number: number;
  readonly capture: Omit<DirectoryCaptureOptions, 'check'>;
  /** The databases of `--keep FILE` with links resolved; empty if the epoch replicates a directory. */
  readonly paths: readonly string[];
  readonly run: string;
  readonly names: DatabaseNames;
  readonly program: Program;
  readonly strays: StrayDatabases;
  readonly log: Log;
  /** Whether the program is running and has not been asked to stop. */
  readonly isRunning: () => boolean;
  readonly hasOutput: () => boolean;
  /** Called before each run accepts clients. An error ends the epoch. */
  readonly beforeServing: () => void;
}

/** One run of the program. */
interface Run {
  readonly health: ProgramHealth;

  listening_ms: number | undefined;
  written_ms: number;
  /** Whether a poll has checked the program's files since it began to listen. */
  is_checked: boolean;
  has_served: boolean;
  /** Whether the run opened a database before it was pinned. The next run may behave differently. */
  needs_restart: boolean;
}

export class PrimaryEpoch {
  readonly #options: PrimaryEpochOptions;
  readonly capture: DirectoryCapture;
  readonly #monitor: DatabaseMonitor | undefined;
  #run: Run | undefined;
  #has_started = false;
  /** Whether a database of `--keep FILE` is held open. */
  has_pins = false;

  constructor(options: PrimaryEpochOptions) {
    const { paths, capture, program, strays, names, hasOutput } = options;
    this.#options = options;
    const monitor =
      paths.length === 0
        ? undefined
        : new DatabaseMonitor({
            paths,
            control: capture.control,
            findStray: (unopened, is_all) => strays.find(unopened, is_all),
            hasOutput,
            namespacePid: () => program.namespace_pid,
            pids: () => program.serverPids(),
            onPinned: (path, how) => this.#onPinned(path, how),
            onAllOpened: () => {
              names.confirm();
              strays.reset();
            },
          });
    this.#monitor = monitor;
    this.capture = new DirectoryCapture({
      ...capture,
      check:
        monitor &&
        (async () => {
          // This also checks the output of a program that has exited.
          const blocked = await monitor.check(this.#pin_mode, hasOutput() || this.awaits_poll);
          // Until a database exists, the first start can still adopt one.
          return blocked ?? (!capture.isReplicated() && monitor.is_empty ? 'empty' : undefined);
        }),
    });
  }

  get number(): number {
    return this.#options.number;
  }

  get mode(): Mode {
    return this.#monitor === undefined ? 'directory' : 'databases';
  }

  get health(): ProgramHealth | undefined {
    return this.#run?.health;
  }

  /** Whether the proxy may connect clients to the program. */
  get is_serving(): boolean {
    return this.#run?.has_served === true && this.#run.health.is_listening && this.#options.isRunning();
  }

  /** Whether the program listens, and waits only for a poll before it serves. */
  get awaits_poll(): boolean {
    return this.#run?.is_checked === false && this.#run.health.is_listening;
  }

  /** Why some requests would get no response; undefined if all would. */
  get problem(): string | undefined {
    return this.capture.problem ?? this.capture.delay ?? this.#run?.health.problem;
  }

  started(health: Omit<ProgramHealthOptions, 'program' | 'run' | 'log'>): void {
    const { program, run, log, strays } = this.#options;
    strays.started();
    this.#run = {
      health: new ProgramHealth({ ...health, program, run, log }),

      listening_ms: undefined,
      written_ms: 0,
      is_checked: false,
      has_served: false,
      needs_restart: false,
    };
  }

  /**
   * Call before the pre-start command or a command of `paxosd exec` starts, and the result after its exit.
   */
  beginCommand(): CommandEnd {
    this.#monitor?.beginCommand();
    this.#options.strays.commandStarted();
    return async () => {
      await this.#monitor?.endCommand();
      this.#options.strays.commandExited();
    };
  }

  /** Call before each start of the program. */
  async beforeProgram(): Promise<void> {
    if (this.#has_started) return;
    this.#has_started = true;
    await this.#monitor?.endCommand();
  }

  ended(): void {
    this.#run?.health.end();
    this.#run = undefined;
  }

  /** See `DirectoryCapture.poll`. */
  async poll(): Promise<number | 'blocked' | undefined> {
    const run = this.#run;
    const was_listening = run?.health.is_listening === true;
    if (was_listening) run.listening_ms ??= performance.now();
    const chunks = await this.capture.poll();
    if (this.capture.count > 0 && !was_listening) run?.health.noteProgress();
    // A program whose responses are withheld still gets requests: one of them may make it open its database.
    if (was_listening && (typeof chunks === 'number' || this.capture.problem !== undefined)) {
      run.is_checked = true;
      if (!run.has_served && !this.#is_restart_due && !this.#beginServing(run)) return undefined;
    }
    return chunks;
  }

  /** Returns false if the epoch has ended instead. */
  #beginServing(run: Run): boolean {
    const { beforeServing, strays, capture, log } = this.#options;
    try {
      beforeServing();
    } catch (error) {
      const text = `cannot record that the program accepts clients: ${describeError(error)}`;
      log('error', 'keep-lost', `${text}. Restarting the program from the replicated state; check the disk`);
      capture.onLost(error);
      return false;
    }
    run.has_served = true;
    strays.served();
    return true;
  }

  /** See `DirectoryCapture.isLatest`. */
  async isLatest(): Promise<boolean> {
    try {
      if (this.#monitor?.is_clear === false) return false;
    } catch {
      // The output then waits for the next poll, which repeats the checks and reports their failure.
      return false;
    }
    return this.capture.isLatest();
  }

  get #pin_mode(): PinMode {
    const run = this.#run;
    if (run === undefined || this.#options.hasOutput()) return 'now';
    if (run.listening_ms === undefined) return 'later';
    return performance.now() - run.listening_ms < MAX_PIN_DELAY_MS ? 'when-quiet' : 'now';
  }

  #onPinned(path: string, { was_switched, is_new }: { was_switched: boolean; is_new: boolean }): void {
    const run = this.#run;
    this.has_pins = true;
    if (run !== undefined) run.needs_restart ||= was_switched || (is_new && !run.has_served);
    if (!was_switched) return;
    const text =
      `switched ${path} to journal_mode=WAL. Back it up with "paxosd copy", ` +
      'because a copy of the file alone lacks recent commits. If several connections write, ' +
      `use SQLite 3.51.3 or later, which fixes a rare corruption in this mode. ${WAL_ADVICE}`;
    this.#options.log('warn', 'keep-wal', text);
  }

  get #is_restart_due(): boolean {
    return this.#run?.needs_restart === true && this.#monitor?.is_quiet === true;
  }

  /**
   * Whether to restart the program, so that one that cannot start on a replicated database fails now and not
   * at a failover.
   */
  takeRestart(isIdle: () => boolean): boolean {
    const run = this.#run;
    if (run?.is_checked !== true || !this.#is_restart_due || !this.#options.isRunning() || !isIdle()) {
      return false;
    }
    const text = `restarting ${this.#options.run} once, to check that it can start on a replicated database`;
    this.#options.log('info', 'keep-restarts', text);
    return true;
  }

  /** Called periodically. */
  tick(): void {
    const run = this.#run;
    this.capture.tick();
    if (run?.health.is_listening !== false) return;
    const written_ms = Math.max(0, ...this.#options.paths.map(lastWrite_ms));
    if (written_ms !== run.written_ms) run.health.noteProgress();
    run.written_ms = written_ms;
  }
}
