import { AppChild, STOP_GRACE_MS } from '../../process/app-child.js';
import { checkCommand, inheritedEnvironment, type CommandOptions } from '../../process/app-command.js';
import { AppPipes } from '../../process/app-pipes.js';
import { missingProgram } from '../../process/program-files.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { killAll, taggedFor, taggedWith, newProcessTag } from '../common/process-tags.js';

/** `unconfirmed`: the epoch may have ended. Otherwise the path of a database whose WAL is too long. */
type FreezeReason = 'unconfirmed' | `wal ${string}`;

/** Runs the program that is kept, in a process group of its own; what it prints goes to the log. */
export class Program {
  readonly #command: CommandOptions;
  readonly #database: string;
  readonly #log: Log;
  #child: AppChild | undefined;
  /** The word by which the processes of its last run are known; undefined: it hasn't run yet. */
  #mark: string | undefined;
  /** What was asked of it while its process was being made. */
  #is_ending = false;
  /** The program runs only while this is empty. */
  readonly #freezes = new Set<FreezeReason>();

  constructor(command: string, database: string, log: Log) {
    this.#command = { command, flag: '--run', ownCommands: {}, env: process.env };
    this.#database = database;
    this.#log = log;
  }

  /**
   * What is wrong with its command; undefined if it can be started. A file that is missing here would show only when another machine has died, and
   * this one is to go on.
   */
  async fault(): Promise<string | undefined> {
    const checked = await checkCommand(this.#command);
    if (!checked.ok) return checked.text;
    const missing = missingProgram([checked.file, ...checked.args]);
    return missing === undefined
      ? undefined
      : `--run: ${missing} does not exist. Install the program on every machine`;
  }

  /** Starts it, with a lock that all its processes inherit. `onEnded` is called once, also if it can't be started. */
  async start(lock: number, onEnded: (reason: string) => void): Promise<void> {
    this.#is_ending = false;
    this.#freezes.clear();
    try {
      await this.#begin(lock, onEnded);
    } catch (error) {
      onEnded(`could not be started: ${describeError(error)}`);
    }
  }

  async #begin(lock: number, onEnded: (reason: string) => void): Promise<void> {
    const [checked, pipes] = await Promise.all([checkCommand(this.#command), AppPipes.open(this.#log)]);
    if (!checked.ok || this.#is_ending) {
      pipes.drop();
      onEnded(checked.ok ? 'was stopped before it started' : checked.text);
      return;
    }
    // What Python prints is shown at once.
    const { mark, env: marked } = newProcessTag(this.#database);
    this.#mark = mark;
    const env = { PYTHONUNBUFFERED: '1', ...inheritedEnvironment(this.#command), ...marked };
    this.#child = new AppChild({
      file: checked.file,
      args: checked.args,
      env,
      mark,
      grace_ms: STOP_GRACE_MS,
      pipes,
      inherited: lock,
      log: this.#log,
      onGone: (reason) => {
        this.#child = undefined;
        this.clear(false);
        onEnded(reason);
      },
    });
    if (this.is_frozen) this.#child.freeze();
  }

  get is_frozen(): boolean {
    return this.#freezes.size > 0;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  freeze(reason: FreezeReason = 'unconfirmed'): void {
    this.#freezes.add(reason);
    this.#child?.freeze();
  }

  thaw(reason: FreezeReason = 'unconfirmed'): void {
    this.#freezes.delete(reason);
    if (!this.is_frozen) this.#child?.thaw();
  }

  /** Tells it to end, and ends it if it takes too long. */
  stop(): void {
    this.#is_ending = true;
    this.#freezes.clear();
    this.#child?.thaw();
    this.#child?.terminate();
  }

  kill(): void {
    this.#is_ending = true;
    this.#child?.kill();
    this.clear(false);
  }

  /**
   * Ends what its last run has left outside its process group; and what earlier lives of the node have, which only those may end who have the lock.
   * Whether nothing was left, as far as can be told.
   */
  clear(has_lock: boolean): boolean {
    try {
      const own = this.#mark === undefined ? [] : taggedWith(this.#mark);
      return killAll(has_lock ? taggedFor(this.#database) : own);
    } catch {
      // The node has no descriptor left to look at the processes.
      return false;
    }
  }
}
