import type { Log } from '../../common/logging.js';
import { TokenBucket } from '../../common/token-bucket.js';
import { openFilesOf } from '../../process/processes.js';
import type { DatabaseNames } from '../program/database-names.js';
import { ProgramHealth, type ProgramHealthOptions } from '../program/health.js';
import type { EpochState, Marker } from '../program/marker.js';
import type { Stray, StrayDatabases } from '../program/stray-database.js';
import type { CommandEnd, Program } from '../program/supervisor.js';
import type { WorkingFiles } from '../program/working-files.js';
import { replicaPath } from '../replica/replica.js';
import type { WalReader } from '../sqlite/wal-reader.js';
import { ChangeCapture, isQuiet, lastWrite_ms, type AttachMode } from './capture.js';
import { WalThrottle } from './wal-throttle.js';
import type { DirectoryCapture } from './directory-capture.js';

/**
 * A new database that is still being written this long after the program began to listen is attached anyway.
 */
const MAX_ATTACH_DELAY_MS = 3_000;

/** Above this rate of commits, the markers are updated only periodically and after checkpoints. */
const MARKER_RATE = { burst: 100, per_s: 20 };

/** The settings and drivers that cannot share a database in WAL mode. */
export const WAL_ADVICE =
  'If the program reports "database is locked" or "unable to open database file", remove journal_mode=DELETE, ' +
  'locking_mode=EXCLUSIVE and nolock from its SQLite settings; for Prisma, set PRISMA_SCHEMA_DISABLE_ADVISORY_LOCK=1';

export interface PrimaryEpochOptions {
  readonly number: number;
  /** Returns the current values of the marker's fields that describe the cluster. */
  readonly cluster: () => Pick<Marker, 'journal' | 'entry' | 'is_only_copy'>;
  /** Present if the epoch replicates a directory. `paths` is then empty. */
  readonly directory: DirectoryCapture | undefined;
  /** The databases of `--keep FILE`, and the directory of the replica. */
  readonly paths: readonly string[];
  readonly replica_dir: string;
  readonly run: string;
  readonly files: WorkingFiles;
  readonly names: DatabaseNames;
  readonly program: Program;
  readonly strays: StrayDatabases;
  readonly log: Log;
  /** Whether the program is running and has not been asked to stop. */
  readonly isRunning: () => boolean;
  readonly hasOutput: () => boolean;
  readonly onLost: () => void;
}

/** One run of the program. */
interface Run {
  readonly health: ProgramHealth;

  listening_ms: number | undefined;
  written_ms: number;
  /** Whether a poll has checked the program's files since it began to listen. */
  is_checked: boolean;
  has_served: boolean;
  /** Whether the run opened a database before it was attached. The next run may behave differently. */
  needs_restart: boolean;
}

/** The working files and the runs of the program during one epoch on its primary. */
export class PrimaryEpoch {
  readonly #options: PrimaryEpochOptions;
  readonly capture: ChangeCapture;
  readonly #throttles = new Map<WalReader, WalThrottle>();
  readonly #markings = new TokenBucket({ ...MARKER_RATE, now_ms: () => performance.now() });
  #run: Run | undefined;
  #is_prepared = false;
  #has_started = false;
  /** The commit index when the log last accepted a changeset of this epoch. */
  #entry: number;
  /** The state and the `#stamps` in the markers. */
  #recorded: { readonly state: EpochState; readonly stamps: string } = { state: 'running', stamps: '' };

  constructor(options: PrimaryEpochOptions) {
    const { paths, replica_dir, program, log, onLost } = options;
    this.#options = options;
    this.#entry = options.cluster().entry;
    this.capture = new ChangeCapture({
      paths,
      log,
      onLost,
      replicaOf: (file) => replicaPath(replica_dir, file),
      findStray: (unopened, is_all) => this.#findStray(unopened, is_all),
      mayHaveOpen: (path) => program.pids().some((pid) => openFilesOf(pid)?.includes(path) ?? true),
      onAttached: (reader) => this.#onAttached(reader),
    });
  }

  get number(): number {
    return this.#options.number;
  }

  get directory(): DirectoryCapture | undefined {
    return this.#options.directory;
  }

  /** Provides the chunks of this epoch. */
  get source(): DirectoryCapture | ChangeCapture {
    return this.directory ?? this.capture;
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
    return this.source.problem ?? this.directory?.delay ?? this.#run?.health.problem;
  }

  /** The file modes of the databases in octal, separated by commas. */
  get modes(): string | undefined {
    const modes = this.capture.readers.map(({ mode }) => mode.toString(8));
    return modes.length > 0 && modes.length === this.#options.paths.length ? modes.join() : undefined;
  }

  /** The working files belong to this epoch from now on. */
  prepared(): void {
    this.#is_prepared = this.directory === undefined;
    this.record('running');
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

  /** Call before the pre-start command or a command of `paxosd exec` starts, and the result after its exit. */
  beginCommand(): CommandEnd {
    this.capture.beginCommand();
    this.#options.strays.commandStarted();
    return async (is_aborted) => {
      await this.capture.endCommand(is_aborted);
      this.#options.strays.commandExited();
    };
  }

  /** Call before each start of the program. An imported database may have a WAL from its earlier use. */
  async beforeProgram(isAborted: () => boolean): Promise<void> {
    if (this.#has_started) return;
    this.#has_started = true;
    await this.capture.endCommand(isAborted);
  }

  ended(): void {
    this.#run?.health.end();
    this.#run = undefined;
  }

  /** See `ChangeCapture.poll`. */
  async poll(): Promise<number | 'blocked' | undefined> {
    if (this.#has_checkpointed) this.record(this.#recorded.state);
    const run = this.#run;
    const was_listening = run?.health.is_listening === true;
    if (was_listening) run.listening_ms ??= performance.now();
    const chunks = await this.source.poll(this.#attachMode);
    if (this.directory !== undefined && this.directory.count > 0 && !was_listening)
      run?.health.noteProgress();
    // A program whose responses are withheld still gets requests: one of them may make it open its database.
    if (was_listening && (typeof chunks === 'number' || this.source.problem !== undefined)) {
      run.is_checked = true;
      if (!run.has_served && !this.#is_restart_due) {
        run.has_served = true;
        this.#options.strays.served();
      }
    }
    return chunks;
  }

  get #attachMode(): AttachMode {
    const run = this.#run;
    if (run === undefined || this.#options.hasOutput()) return 'now';
    if (run.listening_ms === undefined) return 'later';
    return performance.now() - run.listening_ms < MAX_ATTACH_DELAY_MS ? 'when-quiet' : 'now';
  }

  /** Also checks the output of a program that has exited. */
  #findStray(unopened: readonly string[], is_all: boolean): Stray | undefined {
    const { strays, hasOutput } = this.#options;
    const is_due = hasOutput() || this.awaits_poll || this.capture.is_blocked;
    return is_due ? strays.find(unopened, is_all) : undefined;
  }

  #onAttached({ path, was_switched }: WalReader): void {
    const run = this.#run;
    if (run !== undefined) run.needs_restart ||= was_switched || !run.has_served;
    if (!was_switched) return;
    const text = `switched ${path} to journal_mode=WAL. Back it up with "paxosd copy", because a copy of the file alone lacks recent commits. ${WAL_ADVICE}`;
    this.#options.log('warn', 'keep-wal', text);
  }

  get #is_restart_due(): boolean {
    return this.#run?.needs_restart === true && this.#options.paths.every(isQuiet);
  }

  /**
   * Whether to restart the program, so that one that cannot start on a replicated database fails now and not
   * at a failover.
   */
  takeRestart(isIdle: () => boolean): boolean {
    const run = this.#run;
    if (run?.is_checked !== true || !this.#is_restart_due || !this.#options.isRunning() || !isIdle())
      return false;
    const text = `restarting ${this.#options.run} once, to check that it can start on a replicated database`;
    this.#options.log('info', 'keep-restarts', text);
    return true;
  }

  /** The log has accepted everything that the last poll captured. */
  confirm(): void {
    this.source.confirm();
    this.#entry = this.#options.cluster().entry;
    if (this.#markings.take() || this.#has_checkpointed) this.record('running');
  }

  /** Until the markers are updated, a crash would leave databases that are set aside as the user's data. */
  get #has_checkpointed(): boolean {
    return this.#stamps !== this.#recorded.stamps;
  }

  get #stamps(): string {
    return this.capture.readers.map(({ stamp }) => stamp).join();
  }

  /** Called periodically. */
  tick(): void {
    const { paths, names, program, isRunning } = this.#options;
    const run = this.#run;
    this.directory?.tick();
    if (run?.health.is_listening === false) {
      const written_ms = Math.max(...paths.map(lastWrite_ms));
      if (written_ms !== run.written_ms || this.capture.count > 0) run.health.noteProgress();
      run.written_ms = written_ms;
    }
    if (run !== undefined && this.capture.is_all_opened) {
      names.confirm();
      this.#options.strays.reset();
    }
    for (const reader of this.capture.readers) {
      const throttle =
        this.#throttles.get(reader) ??
        new WalThrottle({
          reader,
          freeze: () => program.freeze(`wal ${reader.path}`),
          thaw: () => program.thaw(`wal ${reader.path}`),
          // A blocked capture may be waiting for the program, and replicates nothing meanwhile.
          isActive: () => isRunning() && !this.capture.is_blocked,
        });
      this.#throttles.set(reader, throttle);
      void throttle.poll();
    }
  }

  /** Updates the markers, which decide later whether the working files can be deleted. */
  record(state: EpochState): void {
    this.#recorded = { state, stamps: this.#stamps };
    if (this.#is_prepared)
      this.#options.files.record(
        { ...this.#options.cluster(), epoch: this.number, entry: this.#entry, state },
        this.capture.positions,
      );
  }

  /** Releases the files, once the program has exited. At a shutdown they are checkpointed first. */
  close(state: 'stopped' | 'superseded', is_shutdown: boolean): void {
    this.ended();
    try {
      if (is_shutdown) for (const reader of this.capture.readers) reader.finish();
      // Without a reader this node holds no lock, and another node on this machine may be using the markers.
      if (this.capture.readers.length > 0) this.record(state);
    } finally {
      this.capture.close();
      this.#options.files.endRecording();
    }
  }
}
