import { join } from 'node:path';
import { ViolationMonitor } from '../harness/violation-monitor.js';
import { makeDirectory, removeDirectory } from '../harness/directory.js';
import { Listener, LOOPBACK } from '../harness/server.js';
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
}

/** Simulates a node for successive runs of an application. */
export class AppHarness {
  readonly violations = new ViolationMonitor();
  readonly values: readonly string[];
  readonly #options: AppOptions;
  readonly transcript = new Transcript();
  readonly #listeners: Listener[] = [];
  readonly #runs: AppRun[] = [];
  #directory: string | undefined;
  #files = 0;

  constructor(options: AppOptions) {
    this.#options = options;
    this.values = options.values;
  }

  /**
   * Starts the application with a dedicated listener, as a node does, and resolves when it has requested the
   * log.
   */
  async start(welcome: HandshakeMode = 'welcome'): Promise<AppRun> {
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
      { PAXOS_ADDR: LOOPBACK, PAXOS_PORT: port },
      this.transcript,
    );
    // A node starts its application with standard input closed.
    subject.closeInput();
    current.appRun = new AppRun(subject, this.violations, welcome, this.#options.timeout_ms);
    this.#runs.push(current.appRun);
    return current.appRun.started();
  }

  /** Returns the path of a file that does not exist yet. */
  newFile(): string {
    this.#directory ??= makeDirectory();
    return join(this.#directory, `state-${++this.#files}`);
  }

  async close(): Promise<void> {
    await Promise.all(this.#runs.map((appRun) => appRun.end()));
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
