import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { accessSync, constants, readFileSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { PROJECT } from './project.js';

/** The folder of the package. */
export { PROJECT };

/** The built command; `npm test` builds before it tests. */
export const PAXOSD = `${PROJECT}dist/src/cli/paxosd.js`;

/** Longer than anything here takes on a busy machine, shorter than the patience with tests of real nodes. Only what fails waits so long. */
export const WAIT_TIMEOUT_MS = 60_000;

/** How often what can't be waited for as an event is looked at. */
const POLL_MS = 20;

/** How long a process that was killed may take to be gone. */
const GONE_MS = 5_000;

/** One line of a node's log. */
export interface LogLine {
  readonly code: string;
  readonly msg: string;
  readonly [detail: string]: unknown;
}

/** Looks again and again until `look` finds something; the error says what was waited for, and what was seen last. */
export async function eventually<T>(
  what: string,
  poll: () => T | undefined | Promise<T | undefined>,
  { timeout_ms = WAIT_TIMEOUT_MS, poll_ms = POLL_MS, seen = (): unknown => undefined } = {},
): Promise<T> {
  const end_ms = performance.now() + timeout_ms;
  for (;;) {
    const found = await poll();
    if (found !== undefined) return found;
    if (performance.now() > end_ms) {
      const last = seen();
      const suffix = last === undefined ? '' : `; last seen: ${JSON.stringify(last)}`;
      throw new Error(`waited ${timeout_ms} ms for ${what}${suffix}`);
    }
    await new Promise((resolve) => setTimeout(resolve, poll_ms));
  }
}

/** Whether a process runs; one that has ended and was not fetched by its parent doesn't. */
export function isAlive(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return !/^[ZX]/.test(stat.slice(stat.lastIndexOf(')') + 2));
  } catch {
    return false;
  }
}

/** Resolves when a process is gone that is no child of this one. */
export async function gone(pid: number): Promise<void> {
  await eventually(`the end of process ${pid}`, () => (isAlive(pid) ? undefined : true));
}

/** How a process ended. */
export interface End {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** Those who wait until something has happened, to look again. */
export class Watchers {
  readonly #waiting = new Set<() => void>();

  /** Resolves when anything happens next, or when the time is up. */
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

/** A real process whose output is kept. */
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

  /** The lines of its log with this code, of all codes if none is given. */
  log(code?: string): LogLine[] {
    return this.#stderr.split('\n').flatMap((text) => {
      const line = parseLine(text);
      return line !== undefined && (code === undefined || line.code === code) ? [line] : [];
    });
  }

  /** Resolves when `look` finds something in what the process has put out. Rejects if it ends without. */
  async until<T>(what: string, poll: () => T | undefined, timeout_ms = WAIT_TIMEOUT_MS): Promise<T> {
    const end_ms = performance.now() + timeout_ms;
    for (;;) {
      const found = poll();
      if (found !== undefined) return found;
      const left_ms = end_ms - performance.now();
      if (this.#end !== undefined) throw new Error(`${this.name} ended before ${what}: ${this.#stderr}`);
      if (left_ms <= 0)
        throw new Error(`waited ${timeout_ms} ms for ${what} of ${this.name}: ${this.#stderr}`);
      await this.#watchers.next(left_ms);
    }
  }

  /** The next line with this code that satisfies `test`. */
  logged(code: string, test: (line: LogLine) => boolean = () => true): Promise<LogLine> {
    return this.until(`a line "${code}"`, () => this.log(code).find(test));
  }

  signal(signal: NodeJS.Signals): void {
    if (this.running) this.#child.kill(signal);
  }

  /** Resolves when it has ended by itself. */
  async over(what: string, timeout_ms = WAIT_TIMEOUT_MS): Promise<End> {
    const end_ms = performance.now() + timeout_ms;
    while (this.#end === undefined) {
      const left_ms = end_ms - performance.now();
      if (left_ms <= 0) throw new Error(`waited ${timeout_ms} ms for ${what}: ${this.#stderr}`);
      await this.#watchers.next(left_ms);
    }
    return this.#end;
  }

  /** Ends it, and resolves when it is gone. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<End> {
    // A stopped process acts on no signal but SIGKILL until it goes on.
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

/** Runs a program to its end, which must come by itself. */
export async function runToEnd(
  command: readonly string[],
  options: { env?: NodeJS.ProcessEnv; cwd?: string; timeout_ms?: number } = {},
): Promise<End & { readonly stdout: string; readonly stderr: string }> {
  const { timeout_ms = WAIT_TIMEOUT_MS } = options;
  const program = new Program(command.join(' '), command, options);
  const end = await program
    .over(`the end of ${command.join(' ')}`, timeout_ms)
    .catch(async (error: unknown) => {
      await program.end();
      throw error;
    });
  const { stdout, stderr } = program;
  return { ...end, stdout, stderr };
}

/** Where the program of this name lies; undefined: there is none. */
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

/** Whether a program of this name can be run here. */
export function isOnPath(name: string): boolean {
  return findOnPath(name) !== undefined;
}

/** `paxosd` with these words, by the interpreter that runs the tests. */
export function paxosd(...words: readonly string[]): string[] {
  return [process.execPath, PAXOSD, ...words];
}
