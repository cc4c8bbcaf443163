import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ViolationMonitor } from '../harness/violation-monitor.js';
import { makeDirectory, removeDirectory } from '../harness/directory.js';
import { LOOPBACK } from '../harness/ports.js';
import { Listener } from '../harness/server.js';
import { fill, Subject } from '../harness/subject.js';
import { TestConnection } from '../harness/test-connection.js';
import { Violation } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { AppRun, type HandshakeMode } from './app-run.js';

export interface AppOptions {
  readonly command: readonly string[];
  /** Values that are valid for the application. Its responses to them are compared between runs. */
  readonly values: readonly string[];
  readonly timeout_ms: number;
  /** Why the process must receive nothing, because it uses the files of a node. */
  readonly whyFilesAreLive?: (pid: number, has_database: boolean) => Promise<string | undefined>;
  /** Why its first process must receive nothing, because it starts with this entry or token. */
  readonly whyDatabaseIsUsed?: (first: number, token?: string) => string | undefined;
}

/** What the harnesses of a suite have learnt about the application. */
export interface InitialState {
  /** Whether it commits a database on request; undefined until it has first started. */
  commits?: boolean;
  /** The snapshot of that database before the first check. */
  snapshot?: Buffer;
}

/** Simulates a node for successive runs of an application. */
export class AppHarness {
  readonly violations = new ViolationMonitor();
  readonly values: readonly string[];
  readonly #options: AppOptions;
  readonly #initial: InitialState;
  readonly #release: () => void;
  readonly transcript = new Transcript();
  readonly #listeners: Listener[] = [];
  readonly #runs: AppRun[] = [];
  #directory: string | undefined;
  #files = 0;
  /** The private directory of the latest run. */
  #app_dir: string | undefined;

  /** `release` is called once this harness no longer needs the application's database for itself. */
  constructor(options: AppOptions, initial: InitialState, release: () => void) {
    this.#release = release;
    this.#initial = initial;
    this.#options = options;
    this.values = options.values;
  }

  /**
   * Starts the application with a dedicated listener, as a node does, and resolves when it has requested the
   * log.
   */
  async start(welcome: HandshakeMode = 'welcome'): Promise<AppRun> {
    // An open transaction locks the database.
    await Promise.all(this.#runs.filter((appRun) => appRun.commits).map((appRun) => appRun.end()));
    const current: { appRun?: AppRun } = {};
    const listener = await Listener.open((socket) => {
      const channel = new TestConnection(socket, this.transcript, 'node', 'app', {
        onMessage: (message) => current.appRun?.receive(message),
        onViolation: (broken) => this.violations.raise(broken),
        onEnd: () => current.appRun?.ended(),
      });
      try {
        current.appRun?.take(channel);
      } catch (error) {
        if (error instanceof Violation) this.violations.raise(error);
        else throw error;
      }
    });
    this.#listeners.push(listener);
    const port = String(listener.port);
    this.transcript.note(`starting the application for a node at ${LOOPBACK}:${port}`);
    const subject = new Subject(
      commandFor(this.#options.command, port),
      { PAXOS_ADDR: LOOPBACK, PAXOS_PORT: port, PAXOSD_APP_DIR: this.#nextAppDirectory() },
      this.transcript,
    );
    // A node starts its application with standard input closed.
    subject.closeInput();
    current.appRun = new AppRun(subject, this.violations, welcome, this.#options.timeout_ms);
    this.#runs.push(current.appRun);
    const appRun = await current.appRun.started();
    const conflict = await this.#whyUntestable(appRun, subject.pid);
    if (conflict !== undefined) throw new Violation(`not tested: ${conflict}`);
    this.#initial.commits = appRun.commits;
    if (appRun.commits) await this.#prepareDatabase(appRun);
    else this.#release();
    return appRun;
  }

  /** A database must outlive its process. The runs of any other application may overlap, and must share nothing. */
  #nextAppDirectory(): string {
    if (this.#app_dir !== undefined && this.#initial.commits === true) return this.#app_dir;
    this.#app_dir = this.newFile();
    mkdirSync(this.#app_dir, { mode: 0o700 });
    return this.#app_dir;
  }

  async #whyUntestable({ commits, features }: AppRun, pid: number | undefined): Promise<string | undefined> {
    const { whyFilesAreLive, whyDatabaseIsUsed } = this.#options;
    const { entry: first = 0, resume: token } = features ?? {};
    const live = pid === undefined ? undefined : await whyFilesAreLive?.(pid, commits || first > 0);
    // Later runs find what the earlier checks have written.
    return live ?? (this.#initial.commits === undefined ? whyDatabaseIsUsed?.(first, token) : undefined);
  }

  /** A database outlives its process, but each run must begin with the same state. */
  async #prepareDatabase(appRun: AppRun): Promise<void> {
    if (appRun.features?.saves !== true) {
      throw new Violation('the application declared `resume` without `saves` in ClientApp', 'Checkpoints');
    }
    const file = this.newFile();
    if (this.#initial.snapshot === undefined) this.#initial.snapshot = await saveSnapshot(appRun, file, 0);
    else {
      writeFileSync(file, this.#initial.snapshot);
      appRun.initial_snapshot = file;
    }
  }

  /** Returns the path of a file that does not exist yet. */
  newFile(): string {
    this.#directory ??= makeDirectory();
    return join(this.#directory, `state-${++this.#files}`);
  }

  async close(): Promise<void> {
    await Promise.all(this.#runs.map((appRun) => appRun.end()));
    this.#release();
    await Promise.all(this.#listeners.map((listener) => listener.stop()));
    if (this.#directory !== undefined) removeDirectory(this.#directory);
  }
}

/** Appends the two address arguments as a node does, unless the command has placeholders for them. */
function commandFor(command: readonly string[], port: string): string[] {
  const filled = fill(command, { addr: LOOPBACK, port });
  const has_placeholders = filled.some((word, i) => word !== command[i]);
  return has_placeholders ? filled : [...filled, `-paxos_addr=${LOOPBACK}`, `-paxos_port=${port}`];
}

/** Requests a snapshot, and returns the contents of the file at the moment of the response. */
export async function saveSnapshot(app: AppRun, file: string, entry: number): Promise<Buffer> {
  const reply = await app.state('save', file, entry);
  if (reply !== '') throw new Violation(`the application failed to save its state: ${reply}`);
  return readSnapshot(file);
}

export function readSnapshot(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw new Violation(`the application left no readable snapshot in ${file}: ${String(error)}`);
  }
}
