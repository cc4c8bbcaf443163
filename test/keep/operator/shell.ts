import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { PROJECT, WAIT_TIMEOUT_MS } from '../../support/process.js';

export type ShellKind = 'database' | 'read-only' | 'descriptor' | 'mapping';

/** A process that runs `shell.py`. Each has one file open, because POSIX locks belong to a process. */
export class Shell {
  /** "ok" once the file is open, or the error. */
  readonly opened: Promise<string>;
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string, undefined>;
  readonly #exited: Promise<unknown>;

  constructor(kind: ShellKind, path: string) {
    const args = ['-I', '-S', `${PROJECT}test/keep/operator/shell.py`, kind, path];
    this.#child = spawn('python3', args, { stdio: ['pipe', 'pipe', 'inherit'] });
    // The process exits if it cannot open the file, which its output reports.
    this.#child.stdin.on('error', () => undefined);
    this.#exited = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.opened = this.#nextResult();
  }

  /** Sends all commands at once, so that none waits for this process. Returns the first error, or "ok". */
  async run(...commands: readonly string[]): Promise<string> {
    const results = [await this.opened];
    this.#child.stdin.write(commands.map((command) => `${command}\n`).join(''));
    while (results.length <= commands.length) results.push(await this.#nextResult());
    return results.find((result) => result !== 'ok') ?? 'ok';
  }

  /** Closes the file in an orderly way, which makes SQLite checkpoint the WAL and delete it. */
  async quit(): Promise<void> {
    this.#child.stdin.end();
    await this.#withinTimeout(this.#exited);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  async #nextResult(): Promise<string> {
    const { value } = await this.#withinTimeout(this.#lines.next());
    return value ?? 'the shell has exited';
  }

  async #withinTimeout<T>(event: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), WAIT_TIMEOUT_MS);
    try {
      return await event;
    } finally {
      clearTimeout(timer);
    }
  }
}
