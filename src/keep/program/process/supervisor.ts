/**
 * Runs the managed program, and the commands that work on its data: the pre-start command, the health check
 * and those of `paxosd exec`.
 *
 * Replication must control every process that can write the program's files. The capture sometimes needs all
 * writers paused to read a consistent state. A primary that cannot confirm its epoch pauses them too, because
 * another node may already run the program. When the epoch ends, no writer may remain. `Program` executes
 * these decisions, and never restarts a process by itself.
 *
 * A normal run, for example with `--pre-start ./migrate --run ./server`, has these stages:
 *
 * - Pre-start: `start` runs ./migrate and waits for its exit.
 * - Running: ./server runs. `startCommand` can add commands, which outlast a restart within the epoch.
 * - Ending: `stop` sends SIGTERM, and SIGKILL after a timeout. `kill` and `endEpoch` do not wait.
 * - Ended: `onEnded` receives the reason, and `start` may be called again.
 *
 * In any stage the processes can be suspended, for several reasons at once.
 *
 * Invariants:
 *
 * - Each `start` calls `onEnded` exactly once, even if no process could be started.
 * - The program starts only if the pre-start command has exited with 0, and no stop was requested since
 *   `start`.
 * - A pause covers all processes, including those started during it, and lasts until its last reason is
 *   removed. The exception is `stop`, which resumes the program so that it can handle SIGTERM.
 * - `endEpoch` kills the program and all commands.
 * - Leftover processes are killed only while this node holds the start lock (`start-lock.ts`).
 */
import { setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../../common/errors.js';
import { replacedWorkingDirectory } from '../../../process/working-directory.js';
import type { Log } from '../../../common/logging.js';
import {
  checkCommand,
  inheritedEnvironment,
  type CheckedCommand,
  type CommandOptions,
} from '../../../process/app-command.js';
import { logOutput } from '../../../process/app-output.js';
import { AppPipes, type PipeUse } from '../../../process/app-pipes.js';
import { readEnvironmentFiles } from '../../../process/environment-file.js';
import { LastOutput } from './last-output.js';
import { namespaceFault, needsPidNamespace } from '../../../process/pid-namespace.js';
import { missingProgram } from '../../../process/program-files.js';
import { taggedFor } from '../../../process/process-tags.js';
import { ProcessTree } from '../../../process/process-tree.js';
import { SupervisedProcess, type SupervisedProcessOptions } from '../../../process/supervised-process.js';
import type { User } from '../../../process/users.js';
import { DEFAULT_STOP_TIMEOUT_MS, type Supervision } from './supervision.js';

/** The reason for a pause while the epoch may have ended. */
const UNCONFIRMED = 'unconfirmed';

/**
 * Replaces the stop timeout for a program that cannot finish its work: one that hangs, or one that is paused
 * because the cluster has no quorum.
 */
export const ABORT_TIMEOUT_MS = 2_000;

type Launch = Pick<
  SupervisedProcessOptions,
  'file' | 'args' | 'pipes' | 'has_input' | 'inherited' | 'namespace'
> & { readonly user?: User | undefined; readonly variables?: Readonly<Record<string, string>> };

/**
 * How long a restart waits for the last output. Only a descendant that keeps the pipes open makes it wait
 * that long.
 */
const LAST_OUTPUT_MS = 100;

export function commandOptions(command: string, flag: string): CommandOptions {
  return { command, flag, ownCommands: {}, env: process.env };
}

export class Program {
  readonly #run: CommandOptions;
  readonly #pre_start: CommandOptions | undefined;
  readonly #database: string;
  readonly #log: Log;
  readonly supervision: Supervision;
  /** The pre-start command, and then the program. */
  #current: SupervisedProcess | undefined;
  #is_pre_start = false;
  /** The output of `#current`. */
  #last_output = new LastOutput();
  /** The variables of `environment_files`, as they were at the last start. */
  #file_variables: Readonly<Record<string, string>> = {};
  /** The other commands. They continue when the program restarts within an epoch. */
  readonly #commands = new Set<SupervisedProcess>();
  /** Records a stop or kill that was requested while no process existed yet. */
  #is_ending = false;
  /** The processes run only while this is empty. */
  readonly #suspend_reasons = new Set<string>();
  #abortTimer: NodeJS.Timeout | undefined;
  /** Counts the suspensions, so that a timeout can be attributed to one. */
  suspensions = 0;
  /** Set if the program and the commands must not run in the node's working directory (program-paths.ts). */
  working_directory: string | undefined;

  constructor(
    command: string,
    database: string,
    log: Log,
    supervision: Supervision = { stop_timeout_ms: DEFAULT_STOP_TIMEOUT_MS },
  ) {
    const { pre_start } = supervision;
    this.#run = commandOptions(command, '--run');
    this.#pre_start = pre_start === undefined ? undefined : commandOptions(pre_start, '--pre-start');
    this.#database = database;
    this.#log = log;
    this.supervision = supervision;
  }

  get stop_timeout_ms(): number {
    return this.supervision.stop_timeout_ms;
  }

  /**
   * Returns why a command cannot be started, or undefined. Without this check, a missing file would be
   * noticed only at failover.
   */
  async fault(): Promise<string | undefined> {
    const target = this.supervision.health?.target;
    const check = target?.type === 'command' ? commandOptions(target.command, '--health-command') : undefined;
    for (const command of [this.#run, this.#pre_start, check].filter((one) => one !== undefined)) {
      const checked = await this.#check(command);
      if (!checked.ok) return checked.text;
      const missing = missingProgram([checked.file, ...checked.args], this.working_directory);
      if (missing !== undefined) {
        return `${command.flag}: ${missing} does not exist. Install the program on every machine`;
      }
      const fault = this.#isInit(command, checked.file) ? await namespaceFault(checked.file) : undefined;
      if (fault !== undefined) return fault;
    }
    return undefined;
  }

  /**
   * Returns why the program's variables cannot be read here, or undefined. A file that `isReplicated` arrives with
   * the checkout. The pre-start command can supply none, because it needs the variables itself.
   */
  variablesFault(isReplicated: (path: string) => boolean): string | undefined {
    const files = this.supervision.environment_files ?? [];
    try {
      readEnvironmentFiles(files.filter((file) => !isReplicated(file.replace(/^-/, ''))));
      return undefined;
    } catch (error) {
      return `${describeError(error)}. Install it on every machine`;
    }
  }

  #check(command: CommandOptions): Promise<CheckedCommand> {
    return checkCommand(this.inContext(command));
  }

  /** Gives a command the program's working directory and variables. */
  inContext(command: CommandOptions): CommandOptions {
    return {
      ...command,
      cwd: this.working_directory,
      env: { ...command.env, ...this.supervision.variables, ...this.#file_variables },
    };
  }

  /** Throws if a file cannot be read, because the program might use other data without its variables. */
  #readVariables(): void {
    this.#file_variables = readEnvironmentFiles(this.supervision.environment_files ?? []);
  }

  #isInit(command: CommandOptions, file: string): boolean {
    return command === this.#run && needsPidNamespace(file);
  }

  /**
   * Runs the pre-start command, and then the program. Their processes inherit `lock`, which `unlock` closes
   * afterwards. Calls `onEnded` once, even if the start fails. Resolves when the first of them has started.
   */
  async start(lock: number, onEnded: (reason: string) => void, unlock?: () => void): Promise<void> {
    this.#is_ending = false;
    await new Promise<void>((onStarted) => {
      void this.#startAll(lock, onStarted)
        .catch((error: unknown) => `could not be started: ${describeError(error)}`)
        .then(async (started) => {
          unlock?.();
          onStarted();
          const reason = typeof started === 'string' ? started : await this.#describeExit(started);
          this.#current = undefined;
          this.#is_pre_start = false;
          clearTimeout(this.#abortTimer);
          onEnded(reason);
        });
    });
  }

  /** Returns the program's processes, or why it did not start. */
  async #startAll(lock: number, onPreStart: () => void): Promise<SupervisedProcess | string> {
    if (this.#pre_start !== undefined) {
      const { command } = this.#pre_start;
      this.#is_pre_start = true;
      this.#log('info', 'keep-pre-start', `running the pre-start command ${command}`);
      const started = await this.#startOne(this.#pre_start, lock);
      if (typeof started === 'string') return started;
      onPreStart();
      const { code } = await started.exited;
      if (code !== 0) {
        return `was not started: the pre-start command ${command} ${await this.#describeExit(started)}`;
      }
      this.#is_pre_start = false;
    }
    return this.#startOne(this.#run, lock);
  }

  /**
   * Resolves when the processes have exited. If they did so by themselves, their last output often has the
   * cause.
   */
  async #describeExit({ exited, drained }: SupervisedProcess): Promise<string> {
    const { reason, code } = await exited;
    if (code === undefined || this.#is_ending) return reason;
    await Promise.race([drained, pause(LAST_OUTPUT_MS, undefined, { ref: false })]);
    const line = this.#last_output.line;
    return line === undefined ? reason : `${reason} after the output "${line}"`;
  }

  async #startOne(command: CommandOptions, inherited: number): Promise<SupervisedProcess | string> {
    this.#readVariables();
    const last_output = new LastOutput();
    this.#last_output = last_output;
    const take: PipeUse['take'] = (stream, name) =>
      logOutput(stream, name, this.#log, undefined, (text) => last_output.note(name, text));
    const [checked, pipes] = await Promise.all([this.#check(command), AppPipes.open(this.#log, { take })]);
    if (checked.ok && !this.#is_ending) {
      const namespace = this.#isInit(command, checked.file) ? 'new' : undefined;
      this.#current = this.#launch({ ...checked, pipes, inherited, namespace });
      return this.#current;
    }
    pipes.drop();
    return checked.ok ? 'was stopped before it started' : checked.text;
  }

  /**
   * Starts a command with the program's environment and working directory, and in its PID namespace if it has
   * one. As under systemd, `MAINPID` lets the command signal the program. In a namespace that has another pid.
   */
  startCommand(launch: Launch): SupervisedProcess {
    try {
      if (this.#current === undefined) this.#readVariables();
    } catch {
      // The program's start reports the file, and this command may be the one that repairs it.
    }
    const { pid, namespace } = this.#current ?? {};
    const has_pid = pid !== undefined && namespace === undefined && !this.#is_pre_start;
    const command = this.#launch({ ...launch, namespace, variables: has_pid ? { MAINPID: `${pid}` } : {} });
    this.#commands.add(command);
    void command.exited.then(() => this.#commands.delete(command));
    return command;
  }

  #launch(launch: Launch): SupervisedProcess {
    // PYTHONUNBUFFERED makes the output of Python programs appear in the log immediately.
    const env = {
      PYTHONUNBUFFERED: '1',
      ...inheritedEnvironment(this.inContext(this.#run)),
      ...launch.user?.env,
      ...launch.variables,
    };
    const cwd = this.working_directory ?? replacedWorkingDirectory();
    const started = new SupervisedProcess({ ...launch, env, cwd, database: this.#database, log: this.#log });
    if (this.is_suspended) started.suspend();
    return started;
  }

  get #all(): SupervisedProcess[] {
    return [this.#current ?? [], ...this.#commands].flat();
  }

  /** The program's main process, or that of the pre-start command while that runs. */
  get pid(): number | undefined {
    return this.#current?.pid;
  }

  /** See `SupervisedProcess.namespace_pid`. */
  get namespace_pid(): number | undefined {
    return this.#current?.namespace_pid;
  }

  /** Whether this node has asked the program to exit. */
  get is_ending(): boolean {
    return this.#is_ending;
  }

  get is_pre_start(): boolean {
    return this.#is_pre_start;
  }

  /** Whether the started process has exited and left the program running as a daemon. */
  get is_detached(): boolean {
    return this.#current?.is_detached === true;
  }

  /** Returns all processes that may write the program's data, including those of the commands. */
  pids(): number[] {
    return this.#all.flatMap((one) => one.pids());
  }

  /** Returns the processes of the program alone. */
  serverPids(): number[] {
    return this.#is_pre_start ? [] : (this.#current?.pids() ?? []);
  }

  get is_suspended(): boolean {
    return this.#suspend_reasons.size > 0;
  }

  /** Suspends all processes, including those started later, until `resume` is called with the same reason. */
  suspend(reason = UNCONFIRMED): void {
    if (!this.is_suspended) this.suspensions++;
    this.#suspend_reasons.add(reason);
    for (const one of this.#all) one.suspend();
    if (reason === UNCONFIRMED) this.#abortIfStuck();
  }

  resume(reason = UNCONFIRMED): void {
    this.#suspend_reasons.delete(reason);
    if (reason === UNCONFIRMED) clearTimeout(this.#abortTimer);
    if (!this.is_suspended) for (const one of this.#all) one.resume();
  }

  /**
   * A program that is stopping while the epoch is unconfirmed cannot finish its work, so it is killed early.
   */
  #abortIfStuck(): void {
    clearTimeout(this.#abortTimer);
    const current = this.#current;
    if (this.#is_ending && current !== undefined && this.#suspend_reasons.has(UNCONFIRMED)) {
      this.#abortTimer = setTimeout(() => current.kill(), ABORT_TIMEOUT_MS);
    }
  }

  /** Asks the program to exit, and kills it after `timeout_ms`. */
  stop(timeout_ms = this.stop_timeout_ms): void {
    this.#is_ending = true;
    this.#current?.resume();
    this.#current?.terminate(timeout_ms, 'SIGTERM', () => {
      const advice =
        timeout_ms === this.stop_timeout_ms ? '. If it needs longer, raise --stop-timeout-ms' : '';
      const text = `killing ${this.#run.command}: it did not exit within ${timeout_ms} ms of SIGTERM${advice}`;
      this.#log('warn', 'keep-killed', text);
    });
    this.#abortIfStuck();
  }

  kill(): void {
    this.#is_ending = true;
    this.#current?.kill();
  }

  /** Kills the program and all commands. Pauses do not extend into the next epoch. */
  endEpoch(): void {
    this.#is_ending = true;
    for (const one of this.#all) one.kill();
    this.#suspend_reasons.clear();
  }

  /**
   * Kills the processes that remain from before a restart of the node. Without the lock they may belong to
   * another node on this machine. Returns true if none were killed.
   */
  clear(has_lock: boolean): boolean {
    if (!has_lock) return true;
    try {
      const tagged = taggedFor(this.#database);
      const live = new Set([...this.#commands].flatMap((one) => (one.is_killed ? [] : one.pids())));
      const roots = tagged.filter((pid) => !live.has(pid));
      if (roots.length === 0) return true;
      const has_killed = new ProcessTree({ roots }).kill();
      return !has_killed;
    } catch {
      // The node has no free descriptor to read /proc.
      return false;
    }
  }
}
