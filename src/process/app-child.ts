import { spawn, type ChildProcess } from 'node:child_process';
import { AppGuard } from './app-guard.js';
import type { AppPipes } from './app-pipes.js';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

/** How long an application has between SIGTERM and SIGKILL: enough to close files, short beside a failover. */
export const STOP_GRACE_MS = 2000;

/** How long the output of a process that is gone is read on: what it wrote is in the pipe already. */
const OUTPUT_DRAIN_MS = 1000;

/** If this program ends without stopping what it runs, that ends too. One listener for all: the platform warns of many. */
const living = new Set<() => void>();
const endAll = (): void => {
  for (const end of living) end();
};

export interface AppChildOptions {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** A word of `env` by which those are known that leave the process group: they end, too, if this node is killed. */
  readonly mark?: string;
  readonly grace_ms: number;
  /** What it prints goes there; they are taken over. */
  readonly pipes: AppPipes;
  /** One more open file that it inherits. */
  readonly inherited?: number;
  readonly log: Log;
  /**
   * The process and its group are gone, or it could not be started; `reason` says which. `code`: with which it ended by itself.
   * Called exactly once.
   */
  readonly onGone: (reason: string, code: number | undefined) => void;
}

/**
 * One run of an application's program, in a process group of its own, so that what it starts dies with it. Standard
 * input is empty; what it prints goes to the log.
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
    if (this.#process.pid !== undefined) this.#guard.watch(this.#process.pid, options.mark ?? '');
    if (living.size === 0) process.once('exit', endAll);
    living.add(this.#onOwnExit);
    this.#watch(this.#process);
  }

  /** The process id, which is also its group's; undefined if it could not be started. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** Asks the whole group to end, and makes it end after the grace. */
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

  /** Ends the whole group at once. */
  kill(): void {
    if (this.#gone) return;
    this.#terminating = true;
    this.#killed = true;
    this.#signal('SIGKILL');
    if (this.#reason !== undefined) this.#finish();
  }

  /** Stops the whole group where it is. */
  freeze(): void {
    this.#signal('SIGSTOP');
  }

  /** Has it go on. */
  thaw(): void {
    this.#signal('SIGCONT');
  }

  #spawn(): ChildProcess | undefined {
    const { file, args, env, pipes, inherited } = this.#options;
    try {
      const stdio = inherited === undefined ? pipes.stdio : [...pipes.stdio, inherited];
      return spawn(file, args, { env, detached: true, stdio });
    } catch (error) {
      // Some failures, such as too long a command, are thrown instead of being told as an event.
      this.#reason = startFailure(error);
      queueMicrotask(() => this.#finish());
      return undefined;
    }
  }

  #watch(child: ChildProcess): void {
    const { pipes } = this.#options;
    const look = (): void => {
      // Within the grace, those that it started may end by themselves: the pipes close when the last of them has.
      if (this.#reason !== undefined && (!this.#terminating || this.#killed || pipes.over)) this.#finish();
    };
    pipes.show(child, look);
    child.once('exit', (code, signal) => {
      this.#code = code ?? undefined;
      this.#reason = signal === null ? `exited with code ${code ?? 0}` : `was ended by ${signal}`;
      look();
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
    living.delete(this.#onOwnExit);
    if (living.size === 0) process.removeListener('exit', endAll);
    // A descendant that left the group may hold the pipes open for ever.
    setTimeout(() => this.#options.pipes.cut(), OUTPUT_DRAIN_MS).unref();
    this.#options.onGone(this.#reason ?? 'ended', this.#code);
  }

  #signal(signal: NodeJS.Signals): void {
    const pid = this.#process?.pid;
    if (pid === undefined) return;
    try {
      process.kill(-pid, signal);
    } catch {
      // Nobody of the group is left, which is what was wanted.
    }
  }
}

function startFailure(error: unknown): string {
  const code = error instanceof Error ? errorCode(error) : String(error);
  if (code === 'ENOENT') {
    return 'could not be started (ENOENT): the interpreter that its first line names may be missing';
  }
  return `could not be started (${code})`;
}
