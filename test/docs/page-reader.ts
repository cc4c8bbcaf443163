import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Program } from '../support/process.js';
import { CTRL_C, LEFT_OUT, lengthOf, OwnNumbers, stepsOf, type Step } from './page.js';

/** Generous, because a page that takes seconds can take much longer on a busy machine. */
const PATIENCE_MS = 90_000;

/** Pairs of text on the page and its replacement for this run, such as free ports. */
export type Substitutions = readonly (readonly [general: string, own: string])[];

export interface Surroundings {
  /** The working directory. */
  readonly folder: string;
  readonly substitutions: Substitutions;
  readonly env?: NodeJS.ProcessEnv;
  /** Timeout for commands without shown output, which install and compile. */
  readonly patience_ms: number;
}

/** Running processes, killed when the tests exit. */
const running = new Set<Program>();

process.once('exit', () => {
  for (const program of running) signalAll(program, 'SIGTERM');
});

/** Executes a page with two terminals: one for the long-running command and one for the others. */
export class PageReader {
  readonly #steps: readonly Step[];
  readonly #own: OwnNumbers;
  readonly #around: Surroundings;
  /** The long-running command, and the number of its lines already matched. */
  #running: Program | undefined;
  #read = 0;

  constructor(page: string, around: Surroundings) {
    this.#steps = stepsOf(page);
    this.#own = new OwnNumbers(page);
    this.#around = around;
  }

  /** Executes all steps. Throws if the output differs from the page. */
  async readAll(): Promise<void> {
    for (const step of this.#steps) {
      if (step.kind === 'file') await this.#write(step.name, step.text);
      else if (step.kind === 'commands') await this.#obey(step.text);
      else if (step.typed === undefined) await this.#watch(step.shown);
      else if (step.typed === CTRL_C) await this.#interrupt(step.shown);
      else await this.#talk(step.typed, step.shown);
    }
  }

  /** Stops any remaining process. */
  async leave(): Promise<void> {
    const left = [...running];
    for (const program of left) signalAll(program, 'SIGTERM');
    await Promise.all(left.map((program) => program.over('its end').catch(() => undefined)));
    for (const program of running) signalAll(program, 'SIGKILL');
  }

  async #write(name: string, text: string): Promise<void> {
    const path = join(this.#around.folder, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, this.#adapted(text));
  }

  async #obey(commands: string): Promise<void> {
    const program = this.#type(`set -e\n${commands}`);
    const { code } = await program.over(`the end of ${commands}`, this.#around.patience_ms);
    if (code !== 0) throw new Error(`this has failed:\n${commands}\n${program.stdout}`);
  }

  async #talk(command: string, shown: readonly string[]): Promise<void> {
    const program = this.#type(this.#own.in(command));
    if (shown.at(-1) === LEFT_OUT) {
      this.#running = program;
      this.#read = 0;
      return this.#watch(shown);
    }
    await program.over(`the end of ${command}`, PATIENCE_MS);
    const lines = linesOf(program);
    if (lengthOf(shown, lines, this.#own) !== lines.length) throw differing(command, shown, lines);
  }

  /** Waits until the long-running command has printed these lines. */
  async #watch(shown: readonly string[]): Promise<void> {
    const program = this.#running;
    if (program === undefined) throw new Error(`nothing runs that could print:\n${shown.join('\n')}`);
    const look = (): number | undefined => lengthOf(shown, linesOf(program).slice(this.#read), this.#own);
    const length = await program.until('what the page shows', look, PATIENCE_MS).catch(() => undefined);
    if (length === undefined) throw differing(program.name, shown, linesOf(program).slice(this.#read));
    this.#read += length;
  }

  async #interrupt(shown: readonly string[]): Promise<void> {
    const program = this.#running;
    if (program === undefined) throw new Error('nothing runs that could be interrupted');
    signalAll(program, 'SIGINT');
    await program.over('its end after Ctrl-C', PATIENCE_MS);
    await this.#watch(shown);
    this.#own.forget();
  }

  #type(command: string): Program {
    const { folder, env } = this.#around;
    // Like a terminal, merge both output streams and let Ctrl-C reach the entire process group.
    const words = ['setsid', 'bash', '-c', `exec 2>&1\n${this.#adapted(command)}`];
    const program = new Program(command, words, { cwd: folder, ...(env && { env }) });
    running.add(program);
    void program.ended.then(() => running.delete(program));
    return program;
  }

  #adapted(text: string): string {
    return this.#around.substitutions.reduce((old, [general, own]) => old.replaceAll(general, own), text);
  }
}

function linesOf(program: Program): string[] {
  const lines = program.stdout.split('\n');
  const rest = lines.pop() ?? '';
  // An unterminated line may still grow.
  return program.running || rest === '' ? lines : [...lines, rest];
}

function signalAll(program: Program, signal: NodeJS.Signals): void {
  try {
    process.kill(-program.pid, signal);
  } catch {
    // The process has already exited.
  }
}

function differing(command: string, shown: readonly string[], lines: readonly string[]): Error {
  const texts = [shown, lines].map((each) => each.join('\n'));
  return new Error(`${command}\nThe page shows:\n${texts[0]}\nThis was printed:\n${texts[1]}`);
}
