import { spawn, type ChildProcess } from 'node:child_process';
import { AppGuard } from './app-guard.js';
import type { AppPipes } from './app-pipes.js';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

/** The time between SIGTERM and SIGKILL: enough to close files, but short compared with a failover. */
export const STOP_GRACE_MS = 2000;

/** How long output is still read after the process has exited. Its own output is already in the pipe. */
const OUTPUT_DRAIN_MS = 1000;

/**
 * Kills the remaining children when this process exits. They share one listener, because Node.js warns about
 * many.
 */
const running = new Set<() => void>();
const killAll = (): void => {
  for (const end of running) end();
};

export interface AppChildOptions {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly grace_ms: number;
  /** The output pipes, of which `AppChild` takes ownership. */
  readonly pipes: AppPipes;
  readonly log: Log;
  /**
   * Called exactly once, when the process and its group have exited or could not be started. `code` is the
   * exit code, unless a signal ended it.
   */
  readonly onGone: (reason: string, code: number | undefined) => void;
}

/**
 * One run of an application, in its own process group so that its descendants are killed with it. By default
 * its standard input is empty and its output is logged.
 */
export class AppChild {
  readonly #options: AppChildOptions;
  readonly #guard: AppGuard;
  readonly #process: ChildProcess | undefined;
  #reason: string | undefined;
  #code: number | undefined;
  #terminating = false;
  #killed = false;
  #gone = false;
  #killTimer: NodeJS.Timeout | undefined;
  readonly #onOwnExit = () => this.#signal('SIGKILL');

  constructor(options: AppChildOptions) {
    this.#options = options;
    this.#guard = new AppGuard(options.log);
    this.#process = this.#spawn();
    if (this.#process === undefined) {
      options.pipes.drop();
      return;
    }
    if (this.#process.pid !== undefined) this.#guard.watch(this.#process.pid, '');
    if (running.size === 0) process.once('exit', killAll);
    running.add(this.#onOwnExit);
    this.#watch(this.#process);
  }

  /** The process id and process group id, or undefined if the start failed. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** Sends SIGTERM to the group, and SIGKILL after the grace period. */
  terminate(): void {
    if (this.#terminating || this.#gone) return;
    this.#terminating = true;
    this.#signal('SIGTERM');
    this.#killTimer = setTimeout(() => {
      this.#killed = true;
      this.#signal('SIGKILL');
      if (this.#reason !== undefined) this.#finish();
    }, this.#options.grace_ms);
  }

  kill(): void {
    if (this.#gone) return;
    this.#terminating = true;
    this.#killed = true;
    this.#signal('SIGKILL');
    if (this.#reason !== undefined) this.#finish();
  }

  #spawn(): ChildProcess | undefined {
    const { file, args, env, pipes } = this.#options;
    try {
      return spawn(file, args, { env, detached: true, stdio: pipes.stdio });
    } catch (error) {
      // `spawn` throws some errors, such as E2BIG, instead of emitting them.
      this.#reason = startFailure(error);
      queueMicrotask(() => this.#finish());
      return undefined;
    }
  }

  #watch(child: ChildProcess): void {
    const { pipes } = this.#options;
    const finishIfDone = (): void => {
      // Descendants may exit during the grace period. The pipes close when the last one has exited.
      if (this.#reason !== undefined && (!this.#terminating || this.#killed || pipes.over)) this.#finish();
    };
    pipes.show(child, finishIfDone);
    child.once('exit', (code, signal) => {
      this.#code = code ?? undefined;
      this.#reason = signal === null ? `exited with code ${code ?? 0}` : `was killed by ${signal}`;
      finishIfDone();
    });
    child.on('error', (error) => {
      if (child.pid !== undefined) return;
      this.#reason = startFailure(error);
      this.#finish();
    });
  }

  #finish(): void {
    if (this.#gone) return;
    this.#gone = true;
    clearTimeout(this.#killTimer);
    this.#signal('SIGKILL');
    this.#guard.dismiss();
    running.delete(this.#onOwnExit);
    if (running.size === 0) process.removeListener('exit', killAll);
    // A descendant that left the group may keep the pipes open indefinitely.
    setTimeout(() => this.#options.pipes.cut(), OUTPUT_DRAIN_MS).unref();
    this.#options.onGone(this.#reason ?? 'ended', this.#code);
  }

  #signal(signal: NodeJS.Signals): void {
    const pid = this.#process?.pid;
    if (pid === undefined) return;
    try {
      process.kill(-pid, signal);
    } catch {
      // The group has already exited.
    }
  }
}

/** Describes an error of `spawn`. */
export function startFailure(error: unknown): string {
  const code = error instanceof Error ? errorCode(error) : String(error);
  if (code === 'ENOENT') {
    return 'could not be started (ENOENT): the interpreter in its #! line may be missing';
  }
  return `could not be started (${code})`;
}
