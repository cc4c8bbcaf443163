import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Program } from '../../support/process.js';
import { CTRL_C, LEFT_OUT, lengthOf, VariableNumbers, stepsOf, type Step } from './page.js';

/** Generous, because a page that takes seconds can take much longer on a busy machine. */
const STEP_TIMEOUT_MS = 90_000;

/** Pairs of text on the page and its replacement for this run, such as free ports. */
export type Substitutions = readonly (readonly [general: string, own: string])[];

export interface PageEnvironment {
  /** The working directory. */
  readonly directory: string;
  readonly substitutions: Substitutions;
  readonly env?: NodeJS.ProcessEnv;
  /** Timeout for commands without shown output, which install and compile. */
  readonly timeout_ms: number;
}

/** Running processes, killed when the tests exit. */
const running = new Set<Program>();

process.once('exit', () => {
  for (const program of running) signalAll(program, 'SIGTERM');
});

/** Executes a page with two terminals: one for the long-running command and one for the others. */
export class PageReader {
  readonly #steps: readonly Step[];
  readonly #own: VariableNumbers;
  readonly #environment: PageEnvironment;
  /** The long-running command, and the number of its lines already matched. */
  #running: Program | undefined;
  #read = 0;

  constructor(page: string, environment: PageEnvironment) {
    this.#steps = stepsOf(page);
    if (this.#steps.length === 0) throw new Error(`the page has no code block to execute:\n${page}`);
    this.#own = new VariableNumbers(page);
    this.#environment = environment;
  }

  /** Executes all steps. Throws if the output differs from the page. */
  async readAll(): Promise<void> {
    for (const step of this.#steps) {
      if (step.kind === 'file') await this.#write(step.name, step.text);
      else if (step.kind === 'commands') await this.#runCommands(step.text);
      else if (step.typed === undefined) await this.#watch(step.shown);
      else if (step.typed === CTRL_C) await this.#interrupt(step.shown);
      else await this.#runAndCompare(step.typed, step.shown);
    }
  }

  /** Stops any remaining process. */
  async stop(): Promise<void> {
    const left = [...running];
    for (const program of left) signalAll(program, 'SIGTERM');
    await Promise.all(left.map((program) => program.over('its end').catch(() => undefined)));
    for (const program of running) signalAll(program, 'SIGKILL');
  }

  async #write(name: string, text: string): Promise<void> {
    const path = join(this.#environment.directory, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, this.#adapted(text));
  }

  async #runCommands(commands: string): Promise<void> {
    const program = this.#type(`set -e\n${commands}`);
    const { code } = await program.over(`the end of ${commands}`, this.#environment.timeout_ms);
    if (code !== 0) throw new Error(`these commands failed:\n${commands}\n${program.stdout}`);
  }

  async #runAndCompare(command: string, shown: readonly string[]): Promise<void> {
    const program = this.#type(this.#own.in(command));
    if (shown.at(-1) === LEFT_OUT) {
      this.#running = program;
      this.#read = 0;
      return this.#watch(shown);
    }
    await program.over(`the end of ${command}`, STEP_TIMEOUT_MS);
    const lines = linesOf(program);
    if (lengthOf(shown, lines, this.#own) !== lines.length) throw differing(command, shown, lines);
  }

  /** Waits until the long-running command has printed these lines. */
  async #watch(shown: readonly string[]): Promise<void> {
    const program = this.#running;
    if (program === undefined) throw new Error(`no running command can print:\n${shown.join('\n')}`);
    const poll = (): number | undefined => lengthOf(shown, linesOf(program).slice(this.#read), this.#own);
    const length = await program
      .until('the output shown on the page', poll, STEP_TIMEOUT_MS)
      .catch(() => undefined);
    if (length === undefined) throw differing(program.name, shown, linesOf(program).slice(this.#read));
    this.#read += length;
  }

  async #interrupt(shown: readonly string[]): Promise<void> {
    const program = this.#running;
    if (program === undefined) throw new Error('no running command can be interrupted');
    signalAll(program, 'SIGINT');
    await program.over('its end after Ctrl-C', STEP_TIMEOUT_MS);
    await this.#watch(shown);
    this.#own.forget();
  }

  #type(command: string): Program {
    const { directory, env } = this.#environment;
    // Like a terminal, merge both output streams and let Ctrl-C reach the entire process group.
    const args = ['setsid', 'bash', '-c', `exec 2>&1\n${this.#adapted(command)}`];
    const program = new Program(command, args, { cwd: directory, ...(env && { env }) });
    running.add(program);
    void program.ended.then(() => running.delete(program));
    return program;
  }

  #adapted(text: string): string {
    return this.#environment.substitutions.reduce(
      (old, [general, own]) => old.replaceAll(general, own),
      text,
    );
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
