import { AppChild, STOP_GRACE_MS } from '../../process/app-child.js';
import { checkCommand, inheritedEnvironment, type CommandOptions } from '../../process/app-command.js';
import { AppPipes } from '../../process/app-pipes.js';
import { missingProgram } from '../../process/program-files.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { killAll, taggedFor, taggedWith, newProcessTag } from '../common/process-tags.js';

/** `unconfirmed`: the epoch may have ended. Otherwise the path of a database whose WAL is too long. */
type FreezeReason = 'unconfirmed' | `wal ${string}`;

/** Runs the managed program in its own process group and logs its standard output and error. */
export class Program {
  readonly #command: CommandOptions;
  readonly #database: string;
  readonly #log: Log;
  #child: AppChild | undefined;
  /** The process tag of the last run; undefined before the first. */
  #mark: string | undefined;
  /** Records a stop or kill that was requested while the process was being spawned. */
  #is_ending = false;
  /** The program runs only while this is empty. */
  readonly #freezes = new Set<FreezeReason>();

  constructor(command: string, database: string, log: Log) {
    this.#command = { command, flag: '--run', ownCommands: {}, env: process.env };
    this.#database = database;
    this.#log = log;
  }

  /**
   * Returns why the command cannot be started, or undefined. Without this check, a missing file would be
   * noticed only at failover.
   */
  async fault(): Promise<string | undefined> {
    const checked = await checkCommand(this.#command);
    if (!checked.ok) return checked.text;
    const missing = missingProgram([checked.file, ...checked.args]);
    return missing === undefined
      ? undefined
      : `--run: ${missing} does not exist. Install the program on every machine`;
  }

  /** Starts the program, whose processes inherit `lock`. Calls `onEnded` once, even if the start fails. */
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
    // PYTHONUNBUFFERED makes the output of Python programs appear in the log immediately.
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

  /** Asks the program to exit, and kills it after a grace period. */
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
   * Kills the processes of the last run that left its process group. With the lock, also kills those from
   * before a restart of the node. Returns true if none were found.
   */
  clear(has_lock: boolean): boolean {
    try {
      const own = this.#mark === undefined ? [] : taggedWith(this.#mark);
      return killAll(has_lock ? taggedFor(this.#database) : own);
    } catch {
      // The node has no free descriptor to read /proc.
      return false;
    }
  }
}
