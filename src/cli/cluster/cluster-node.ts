import { spawn, type ChildProcess } from 'node:child_process';
import type { Readable } from 'node:stream';
import split from 'split2';
import { formatAddress } from '../../index.js';
import type { NodePlan } from './cluster-layout.js';
import { SCRIPT } from '../terminal/shell.js';
import { asReport, type NodeReport, type VersionReport } from './supervised.js';

/** The outcome of a node process. */
export interface NodeExit {
  /** Null if the process was killed by a signal or could not be spawned. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** Set if the process could not be spawned. */
  readonly error?: Error;
  /** Whether the node had started listening. */
  readonly had_started: boolean;
  readonly uptime_ms: number;
  readonly pid: number | undefined;
}

export interface ClusterNodeOptions {
  readonly plan: NodePlan;
  /** Arguments of `paxosd start`. */
  readonly args: readonly string[];
  readonly onReport: (report: NodeReport) => void;
  /** Receives each line of the node's log. */
  readonly onLine: (line: string) => void;
  /** Called once per process, after it has exited and all its output was delivered. */
  readonly onEnded: (end: NodeExit) => void;
}

/** A node that runs as a child process and can be restarted. */
export class ClusterNode {
  readonly address: string;
  readonly plan: NodePlan;
  readonly #options: ClusterNodeOptions;
  #child: ChildProcess | undefined;
  #has_started = false;
  /** The last report of the current process on its application version, if it has an application. */
  version: VersionReport | undefined;

  constructor(options: ClusterNodeOptions) {
    this.#options = options;
    this.plan = options.plan;
    this.address = formatAddress(options.plan.address);
  }

  get is_alive(): boolean {
    return this.#child !== undefined;
  }

  /** Whether the current process is listening. */
  get has_started(): boolean {
    return this.#has_started;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /**
   * Spawns the node in its own process group, so that Ctrl-C reaches only the cluster command, which then
   * stops the nodes. The IPC channel closes when either process exits, for any reason.
   */
  launch(): void {
    const { args, onReport, onLine } = this.#options;
    const spawned_ms = performance.now();
    this.#has_started = false;
    this.version = undefined;
    const child = spawn(process.execPath, [SCRIPT, 'start', ...args, '--supervised'], {
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.#child = child;
    child.on('message', (message) => {
      const report = asReport(message);
      if (report?.report === 'started') this.#has_started = true;
      if (report?.report === 'version') this.version = report;
      if (report !== undefined) onReport(report);
    });
    readLines(child.stdout, onLine);
    readLines(child.stderr, onLine);
    const end = (code: number | null, signal: NodeJS.Signals | null, error?: Error): void => {
      if (this.#child !== child) return;
      this.#child = undefined;
      const uptime_ms = performance.now() - spawned_ms;
      const { pid } = child;
      const had_started = this.#has_started;
      this.#has_started = false;
      this.#options.onEnded({ code, signal, had_started, uptime_ms, pid, ...(error && { error }) });
    };
    child.once('close', end);
    // Without a pid, spawning failed. Later errors concern a signal or the IPC channel and are not an exit.
    child.on('error', (error) => {
      if (child.pid === undefined) end(null, null, error);
    });
  }

  signal(name: 'SIGTERM' | 'SIGKILL'): void {
    this.#child?.kill(name);
  }
}

function readLines(stream: Readable | null, onLine: (line: string) => void): void {
  stream?.pipe(split()).on('data', onLine);
}
