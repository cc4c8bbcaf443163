import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { accessSync, constants, readFileSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { PROJECT } from './project.js';

/** The root directory of the package. */
export { PROJECT };

/** The built command; `npm test` builds before it tests. */
export const PAXOSD = `${PROJECT}dist/src/cli/paxosd.js`;

/** The default timeout of a wait: enough for a busy machine, and shorter than the timeout of a test with real nodes. */
export const WAIT_TIMEOUT_MS = 60_000;

/** The polling intervals for conditions that have no event. The seeded tests poll several nodes for minutes. */
const POLL_MS = 20;
const SLOW_POLL_MS = 50;

/** The time that a signalled process has to exit before it is killed. */
const GONE_MS = 5_000;

/** One line of a node's log. */
export interface LogLine {
  readonly code: string;
  readonly msg: string;
  readonly [detail: string]: unknown;
}

export type Probe<T> = () => T | false | undefined | Promise<T | false | undefined>;

/** Returns the first result of `probe` other than false and undefined, or undefined after the timeout. */
export async function poll<T>(
  probe: Probe<T>,
  timeout_ms: number,
  poll_ms = SLOW_POLL_MS,
): Promise<T | undefined> {
  const end_ms = performance.now() + timeout_ms;
  for (;;) {
    const result = await probe();
    if (result !== undefined && result !== false) return result;
    if (performance.now() > end_ms) return undefined;
    await new Promise((resolve) => setTimeout(resolve, poll_ms));
  }
}

/**
 * Polls until `probe` returns a value, which may be false. On timeout, the error contains the description and the last
 * observation.
 */
export async function eventually<T>(
  description: string,
  probe: () => T | undefined | Promise<T | undefined>,
  { timeout_ms = WAIT_TIMEOUT_MS, poll_ms = POLL_MS, seen = (): unknown => undefined } = {},
): Promise<T> {
  const find = async (): Promise<false | { value: T }> => {
    const value = await probe();
    return value !== undefined && { value };
  };
  const found = await poll(find, timeout_ms, poll_ms);
  if (found !== undefined) return found.value;
  const last = seen();
  const suffix = last === undefined ? '' : `; last seen: ${JSON.stringify(last)}`;
  throw new Error(`waited ${timeout_ms} ms for ${description}${suffix}`);
}

/** Whether a process is running. A zombie is not. */
export function isAlive(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return !/^[ZX]/.test(stat.slice(stat.lastIndexOf(')') + 2));
  } catch {
    return false;
  }
}

/** Waits for the exit of a process that is not a child of this one. */
export async function gone(pid: number): Promise<void> {
  await eventually(`the exit of process ${pid}`, () => (isAlive(pid) ? undefined : true));
}

/** The exit status of a process. */
export interface End {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A condition variable. */
export class Watchers {
  readonly #waiting = new Set<() => void>();

  /** Resolves at the next `wake`, or after the timeout. */
  next(timeout_ms: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(done);
        resolve();
      };
      const timer = setTimeout(done, timeout_ms);
      this.#waiting.add(done);
    });
  }

  wake(): void {
    for (const done of [...this.#waiting]) done();
  }
}

/** A child process whose output is captured. */
export class Program {
  readonly name: string;
  readonly pid: number;
  readonly ended: Promise<End>;
  #end: End | undefined;
  #stdout = '';
  #stderr = '';
  readonly #child: ChildProcessByStdio<null, Readable, Readable>;
  readonly #watchers = new Watchers();

  constructor(
    name: string,
    command: readonly string[],
    options: { env?: NodeJS.ProcessEnv; cwd?: string } = {},
  ) {
    const [file = '', ...args] = command;
    this.name = name;
    this.#child = spawn(file, args, {
      cwd: options.cwd ?? PROJECT,
      env: { ...process.env, LOG_LEVEL: 'info', ...options.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.pid = this.#child.pid ?? 0;
    this.#child.stdout.setEncoding('utf8').on('data', (text: string) => {
      this.#stdout += text;
      this.#watchers.wake();
    });
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
      this.#watchers.wake();
    });
    this.ended = new Promise((resolve) => {
      const over = (end: End): void => {
        this.#end ??= end;
        this.#watchers.wake();
        resolve(this.#end);
      };
      this.#child.once('error', (error) => {
        this.#stderr += `${error.message}\n`;
        if (this.#child.pid === undefined) over({ code: null, signal: null });
      });
      this.#child.once('exit', () => this.#watchers.wake());
      this.#child.once('close', (code, signal) => over({ code, signal }));
    });
  }

  get running(): boolean {
    return this.#end === undefined && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  get stdout(): string {
    return this.#stdout;
  }

  get stderr(): string {
    return this.#stderr;
  }

  /** The log lines with this code, or all log lines. */
  log(code?: string): LogLine[] {
    return this.#stderr.split('\n').flatMap((text) => {
      const line = parseLine(text);
      return line !== undefined && (code === undefined || line.code === code) ? [line] : [];
    });
  }

  /** Waits until `poll` returns a value, checking after each output. Rejects if the process exits first. */
  async until<T>(description: string, poll: () => T | undefined, timeout_ms = WAIT_TIMEOUT_MS): Promise<T> {
    const end_ms = performance.now() + timeout_ms;
    for (;;) {
      const found = poll();
      if (found !== undefined) return found;
      const left_ms = end_ms - performance.now();
      if (this.#end !== undefined) {
        throw new Error(`${this.name} exited before ${description}: ${this.#stderr}`);
      }
      if (left_ms <= 0) {
        throw new Error(`waited ${timeout_ms} ms for ${description} of ${this.name}: ${this.#stderr}`);
      }
      await this.#watchers.next(left_ms);
    }
  }

  /** Waits for the first log line with this code that satisfies `test`. */
  logged(code: string, test: (line: LogLine) => boolean = () => true): Promise<LogLine> {
    return this.until(`a line "${code}"`, () => this.log(code).find(test));
  }

  /** Does nothing if the process has exited, except that a pause then fails, because it would inject no fault. */
  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGSTOP' && !this.running) {
      throw new Error(`cannot pause ${this.name}, which has exited: ${this.#stderr}`);
    }
    if (this.running) this.#child.kill(signal);
  }

  /** Waits until the process exits on its own. */
  async over(description: string, timeout_ms = WAIT_TIMEOUT_MS): Promise<End> {
    const end_ms = performance.now() + timeout_ms;
    while (this.#end === undefined) {
      const left_ms = end_ms - performance.now();
      if (left_ms <= 0) throw new Error(`waited ${timeout_ms} ms for ${description}: ${this.#stderr}`);
      await this.#watchers.next(left_ms);
    }
    return this.#end;
  }

  /** Signals the process and waits for its exit. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<End> {
    // A stopped process handles no signal except SIGKILL until it is continued.
    this.signal(signal);
    this.signal('SIGCONT');
    const timer = setTimeout(() => this.signal('SIGKILL'), GONE_MS);
    try {
      return await this.ended;
    } finally {
      clearTimeout(timer);
    }
  }
}

function parseLine(text: string): LogLine | undefined {
  if (!text.startsWith('{')) return undefined;
  try {
    return JSON.parse(text) as LogLine;
  } catch {
    return undefined;
  }
}

/** Runs a program to completion. */
export async function runToEnd(
  command: readonly string[],
  options: { env?: NodeJS.ProcessEnv; cwd?: string; timeout_ms?: number } = {},
): Promise<End & { readonly stdout: string; readonly stderr: string }> {
  const { timeout_ms = WAIT_TIMEOUT_MS } = options;
  const program = new Program(command.join(' '), command, options);
  const end = await program
    .over(`the exit of ${command.join(' ')}`, timeout_ms)
    .catch(async (error: unknown) => {
      await program.end();
      throw error;
    });
  const { stdout, stderr } = program;
  return { ...end, stdout, stderr };
}

/** The path of an executable on PATH, or undefined. */
export function findOnPath(name: string): string | undefined {
  const places = (process.env['PATH'] ?? '').split(':').map((directory) => `${directory}/${name}`);
  return places.find((place) => {
    try {
      accessSync(place, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

export function isOnPath(name: string): boolean {
  return findOnPath(name) !== undefined;
}

/** The command line that runs `paxosd` with the Node.js binary of the tests. */
export function paxosd(...words: readonly string[]): string[] {
  return [process.execPath, PAXOSD, ...words];
}
