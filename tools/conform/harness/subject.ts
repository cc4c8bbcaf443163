import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { existsSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';
import type { Transcript } from '../common/transcript.js';
import { Inbox } from './inbox.js';

/** How long a program may take to exit after its input is closed, before it is killed. */
const END_MS = 1_000;

/** How long a program may take to start on a busy machine, in addition to the response timeout. */
export const START_MS = 10_000;

/** The running programs. None may outlive the suite. */
const running = new Set<Subject>();

/** Kills every program under test. Called when the suite itself exits. */
export function endAll(): void {
  for (const subject of running) subject.kill();
}

let is_watched = false;

/** Registers `endAll` as an exit handler, once. */
function watchExit(): void {
  if (!is_watched) process.on('exit', endAll);
  is_watched = true;
}

/** Values for the placeholders of a command, or for its environment variables. */
export type Placeholders = Readonly<Record<string, string>>;

/** Replaces placeholders such as `{peers}` in a command. */
export function fill(command: readonly string[], placeholders: Placeholders): string[] {
  return command.map((word) =>
    word.replace(/\{([a-z]+)\}/g, (match, name: string) => placeholders[name] ?? match),
  );
}

/** Whether a program of this name is on the PATH. */
export function isOnPath(name: string): boolean {
  const directories = (process.env['PATH'] ?? '').split(':');
  return directories.some((directory) => existsSync(`${directory}/${name}`));
}

/** The process of the program under test, including its child processes. */
export class Subject {
  /** The lines of standard output, followed by undefined when the process exits. */
  readonly lines = new Inbox<string | undefined>();
  /** Resolves when the process has exited. */
  readonly ended: Promise<void>;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #transcript: Transcript;
  #exit: string | undefined;

  constructor(command: readonly string[], env: Placeholders, transcript: Transcript) {
    const [file = '', ...words] = command;
    this.#transcript = transcript;
    // Use a separate process group, so that the children of a wrapper shell are killed too.
    this.#child = spawn(file, words, { env: { ...process.env, ...env }, detached: true });
    watchExit();
    running.add(this);
    this.#child.stdin.on('error', () => undefined);
    this.#read('stdout', this.#child.stdout, (line) => this.lines.put(line));
    this.#read('stderr', this.#child.stderr);
    this.ended = new Promise((resolve) => {
      const over = (how: string): void => {
        if (this.#exit !== undefined) return;
        this.#exit = how;
        running.delete(this);
        transcript.note(`the program ${how}`);
        this.lines.put(undefined);
        resolve();
      };
      this.#child.once('error', (error) => over(`could not be started: ${error.message}`));
      this.#child.once('close', (code, signal) => over(`exited with ${signal ?? code ?? 'nothing'}`));
    });
  }

  /** Describes how the process exited; undefined while it runs. */
  get exit(): string | undefined {
    return this.#exit;
  }

  /** Resolves when timeouts may start: the program has connected, has exited, or has used up `START_MS`. */
  async loaded(connected: Promise<unknown>): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise((resolve) => (timer = setTimeout(resolve, START_MS)));
    await Promise.race([connected, this.ended, late]);
    clearTimeout(timer);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  write(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  closeInput(): void {
    this.#child.stdin.end();
  }

  /** Closes the program's input, and kills it if it does not exit within `END_MS`. */
  async end(): Promise<void> {
    this.#child.stdin.end();
    const timer = setTimeout(() => this.kill(), END_MS);
    await this.ended;
    clearTimeout(timer);
  }

  /** Kills the process group with SIGKILL. */
  kill(): void {
    if (this.#child.pid === undefined) return;
    try {
      process.kill(-this.#child.pid, 'SIGKILL');
    } catch {
      // The process group has already exited.
    }
  }

  #read(how: string, stream: NodeJS.ReadableStream, take?: (line: string) => void): void {
    const decoder = new StringDecoder('utf8');
    let rest = '';
    stream.on('data', (chunk: Buffer) => {
      const lines = (rest + decoder.write(chunk)).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        this.#transcript.note(`${how}: ${line}`);
        take?.(line);
      }
    });
    stream.on('end', () => {
      if (rest === '') return;
      this.#transcript.note(`${how}: ${rest}`);
      take?.(rest);
    });
  }
}
