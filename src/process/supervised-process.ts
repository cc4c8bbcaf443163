import { spawn, type ChildProcess } from 'node:child_process';
import type { Writable } from 'node:stream';
import type { Log } from '../common/logging.js';
import { atNextTick } from '../common/ticks.js';
import { AppGuard } from './app-guard.js';
import type { AppPipes } from './app-pipes.js';
import {
  acceptsSignal,
  inNamespace,
  inNewNamespace,
  type Identity,
  type Invocation,
  type PidNamespace,
} from './pid-namespace.js';
import { newProcessTag } from './process-tags.js';
import { ProcessTree, signal } from './process-tree.js';
import { allProcesses, isRunning, linkTarget, type ProcessInfo } from './processes.js';
import { errorCode } from '../common/errors.js';

/**
 * The time between SIGTERM and SIGKILL for an application: enough to close files, but short compared with a
 * failover.
 */
export const STOP_GRACE_MS = 2000;

/** The interval between scans of the processes, and the interval while they are expected to exit. */
const SCAN_MS = 500;
const EXIT_SCAN_MS = 10;

/** Bounds the wait for a daemon, because unrelated processes can make every scan inconclusive. */
const MAX_INCONCLUSIVE_SCANS = 50;

/** How long output is still read after the exit, in case an unknown process keeps the pipes open. */
const OUTPUT_DRAIN_MS = 1_000;

/** `su` can suspend itself just after it was resumed, so SIGCONT is repeated after this time. */
const RESUME_AGAIN_MS = 100;

/**
 * On SIGTERM, `su` and `runuser` kill their child after 2 s, `nsenter` loses its exit code, and `script`
 * exits with 0. Without the signal they exit when it does.
 */
const UNSIGNALLED_WRAPPERS: ReadonlySet<string> = new Set(['su', 'runuser', 'nsenter', 'script']);

/**
 * The process groups to kill when this process exits. They share one listener, because Node.js warns about
 * many.
 */
const groups = new Set<number>();

function killGroups(): void {
  for (const group of groups) signal(-group, 'SIGKILL');
}

export interface ProcessExit {
  /** Completes a sentence whose subject is the command. */
  readonly reason: string;
  /** Undefined unless the first process exited by itself. */
  readonly code: number | undefined;
  readonly signal: NodeJS.Signals | undefined;
}

export interface SupervisedProcessOptions {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** By default the node's working directory is inherited. */
  readonly cwd?: string | undefined;
  /**
   * The managed program's first database, with which the processes are tagged and then found in /proc.
   * Without it, only the process group is supervised, and `pids` and `suspend` do not apply.
   */
  readonly database?: string;
  /** The output pipes, of which this class takes ownership. */
  readonly pipes: AppPipes;
  /** Whether standard input is `stdin` instead of empty. */
  readonly has_input?: boolean;
  /** An additional descriptor for the child to inherit. */
  readonly inherited?: number;
  /** By default the node's user. */
  readonly user?: Identity | undefined;
  /** The PID namespace to enter, or `new` to make the command process 1 of its own. Both need `database`. */
  readonly namespace?: PidNamespace | 'new' | undefined;
  readonly log: Log;
}

/**
 * A command and its descendants, none of which outlives this node. They are killed when the first process
 * exits. The exception is a tagged command whose first process exits with code 0, as `setsid` and a daemon's
 * parent do: it lasts until the others have exited.
 */
export class SupervisedProcess {
  /** Resolves when all processes have exited, or the start has failed. */
  readonly exited: Promise<ProcessExit>;
  /** Resolves when all output has been read. */
  readonly drained: Promise<void>;
  readonly #options: SupervisedProcessOptions;
  readonly #guard: AppGuard;
  #child: ChildProcess | undefined;
  #tree = new ProcessTree({ roots: [] });
  /** Set instead of `#tree` if only the process group is supervised. */
  #group: number | undefined;
  #state: 'running' | 'stopping' | 'killed' | 'gone' = 'running';
  #is_suspended = false;
  /** Whether the last suspension may have missed a process, because its scan failed. */
  #is_suspension_partial = false;
  /** The exit of the first process. */
  #exit: ProcessExit | undefined;
  /**
   * While process 1 of a new namespace is being stopped: the signal, and the executable that has received it.
   */
  #init_stop: { readonly name: NodeJS.Signals; image?: string } | undefined;
  #inconclusive_scans = 0;
  #has_warned = false;
  #onExited: (exit: ProcessExit) => void = () => undefined;
  #onDrained: () => void = () => undefined;
  #cancelScan: (() => void) | undefined;
  #killTimer: NodeJS.Timeout | undefined;
  #resumeTimer: NodeJS.Timeout | undefined;

  constructor(options: SupervisedProcessOptions) {
    this.#options = options;
    this.exited = new Promise((resolve) => (this.#onExited = resolve));
    this.drained = new Promise((resolve) => (this.#onDrained = resolve));
    this.#guard = new AppGuard(options.log);
    try {
      this.#spawn();
    } catch (error) {
      options.pipes.drop();
      this.#onStartFailure(error);
    }
  }

  #spawn(): void {
    const { env, cwd, database, pipes, has_input, inherited } = this.#options;
    const { file, args, ...user } = invocationOf(this.#options);
    const tag = database === undefined ? undefined : { ...newProcessTag(database), older: allProcesses() };
    const [input, ...output] = pipes.stdio;
    const outputs = tag ? output.flatMap((fd) => linkTarget(`/proc/self/fd/${fd}`) || []) : [];
    const stdio = [
      has_input === true ? 'pipe' : input,
      ...output,
      ...(inherited === undefined ? [] : [inherited]),
    ];
    const child = spawn(file, args, { env: { ...env, ...tag?.env }, cwd, detached: true, stdio, ...user });
    this.#child = child;
    child.on('error', (error) => this.#onStartFailure(error));
    pipes.show(child, () => {
      this.#onDrained();
      if (this.#group !== undefined) this.#poll();
    });
    if (child.pid === undefined) return;
    this.#guard.watch(child.pid, tag?.mark ?? '');
    if (tag === undefined) {
      this.#group = child.pid;
      if (groups.size === 0) process.once('exit', killGroups);
      groups.add(child.pid);
    } else {
      this.#tree = new ProcessTree({ roots: [child.pid], older: tag.older, mark: tag.mark, outputs });
      this.#scheduleScan(SCAN_MS);
    }
    // The command need not read all of its input.
    child.stdin?.on('error', () => undefined);
    child.once('exit', (code, name) => {
      const reason = name === null ? `exited with code ${code ?? 0}` : `was killed by ${name}`;
      this.#exit = { reason, code: code ?? undefined, signal: name ?? undefined };
      if (code !== 0 && this.#state === 'running') this.#state = 'killed';
      this.#poll();
    });
  }

  #onStartFailure(error: unknown): void {
    this.#finish({ reason: startFailure(error), code: undefined, signal: undefined });
  }

  /** The first process or, once that has exited, the oldest one. */
  get pid(): number | undefined {
    if (this.#state === 'gone') return undefined;
    return (this.#exit && this.#tree.members[0]?.pid) ?? this.#child?.pid;
  }

  get has_started(): boolean {
    return this.#child?.pid !== undefined;
  }

  get stdin(): Writable | undefined {
    return this.#child?.stdin ?? undefined;
  }

  /** Whether the first process has exited and left the others running. */
  get is_detached(): boolean {
    return this.#exit !== undefined && this.#state === 'running';
  }

  get is_killed(): boolean {
    return this.#state === 'killed';
  }

  /** Undefined unless the command runs as process 1 of its own namespace. */
  get namespace(): PidNamespace | undefined {
    if (this.#options.namespace !== 'new') return undefined;
    const init = this.#initAmong(this.#scan());
    return init && { parent_pid: init.parent, init_pid: init.pid };
  }

  /** The `parent_pid` of `namespace`, without a scan. That process may not have created the namespace yet. */
  get namespace_pid(): number | undefined {
    return this.#options.namespace === 'new' && this.#exit === undefined ? this.#child?.pid : undefined;
  }

  #initAmong(members: readonly ProcessInfo[]): ProcessInfo | undefined {
    return members.find(({ parent, is_exiting }) => parent === this.#child?.pid && !is_exiting);
  }

  pids(): number[] {
    return this.#scan().map(({ pid }) => pid);
  }

  #scan(): ProcessInfo[] {
    if (this.#state === 'gone') return [];
    const members = this.#tree.scan();
    this.#guard.update(this.#tree.ids);
    return members;
  }

  suspend(): void {
    if (this.#state === 'gone' || this.#is_suspended) return;
    this.#is_suspended = true;
    clearTimeout(this.#resumeTimer);
    this.#suspendTree();
  }

  #suspendTree(): void {
    this.#tree.suspend();
    this.#is_suspension_partial = this.#tree.is_outdated;
  }

  resume(): void {
    if (this.#state === 'gone' || !this.#is_suspended) return;
    this.#is_suspended = false;
    this.#tree.resume();
    this.#resumeTimer = setTimeout(() => this.#tree.resume(), RESUME_AGAIN_MS);
  }

  /**
   * Sends `name` to all processes, and SIGKILL after `timeout_ms`. `onTimeout` is called before that. In a
   * new namespace only process 1 gets `name`, so that it can stop its services in their order.
   */
  terminate(timeout_ms: number, name: NodeJS.Signals = 'SIGTERM', onTimeout?: () => void): void {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    if (this.#group === undefined) this.#signalTree(name);
    else signal(-this.#group, name);
    this.#killTimer = setTimeout(() => {
      onTimeout?.();
      this.kill();
    }, timeout_ms);
    this.#poll();
  }

  #signalTree(name: NodeJS.Signals): void {
    if (this.#options.namespace === 'new') this.#init_stop = { name };
    const members = this.#init_stop === undefined ? this.#scan() : [];
    for (const { pid, command } of members) {
      if (!UNSIGNALLED_WRAPPERS.has(command) || members.length === 1) signal(pid, name);
    }
    // A process that was suspended from outside would not handle the signal.
    if (!this.#is_suspended) this.#tree.resume();
  }

  /**
   * While process 1 boots, it discards the signal or loses it in an exec, so each of its executables gets it
   * once.
   */
  #signalInit(): void {
    const stop = this.#init_stop;
    const { pid, image } = this.#initAmong(this.#tree.members) ?? {};
    if (stop === undefined || pid === undefined || image === undefined || image === stop.image) return;
    if (acceptsSignal(pid, stop.name) && signal(pid, stop.name)) stop.image = image;
  }

  kill(): void {
    if (this.#state === 'gone') return;
    this.#state = 'killed';
    clearTimeout(this.#killTimer);
    this.#poll();
  }

  #poll(): void {
    if (this.#state === 'gone') return;
    if (this.#group !== undefined) return this.#pollGroup(this.#group);
    this.#cancelScan?.();
    if (this.#is_suspended && this.#is_suspension_partial) this.#suspendTree();
    const is_alive =
      this.#state === 'killed' ? this.#tree.kill() : this.#scan().length > 0 || this.#tree.is_outdated;
    this.#signalInit();
    this.#checkPermissions();
    if (is_alive) this.#inconclusive_scans = 0;
    const is_inconclusive = !is_alive && this.is_detached && this.#tree.is_inconclusive;
    if (is_inconclusive) this.#inconclusive_scans++;
    const may_have_daemon = is_inconclusive && this.#inconclusive_scans <= MAX_INCONCLUSIVE_SCANS;
    if (!is_alive && !may_have_daemon && this.#exit !== undefined) return this.#finish(this.#exit);
    this.#scheduleScan(this.#state === 'running' && !may_have_daemon ? SCAN_MS : EXIT_SCAN_MS);
  }

  /** A shared tick saves a wake-up, but does not keep this process alive. Only a running child does that. */
  #scheduleScan(delay_ms: number): void {
    if (this.#exit === undefined && delay_ms === SCAN_MS) {
      this.#cancelScan = atNextTick(SCAN_MS, () => this.#poll());
      return;
    }
    const timer = setTimeout(() => this.#poll(), delay_ms);
    this.#cancelScan = () => clearTimeout(timer);
  }

  #pollGroup(group: number): void {
    // Descendants may exit during the grace period. The pipes close when the last one has exited.
    if (this.#state === 'stopping' && !this.#options.pipes.over) return;
    if (this.#state === 'killed' || this.#exit !== undefined) signal(-group, 'SIGKILL');
    if (this.#exit === undefined) return;
    groups.delete(group);
    if (groups.size === 0) process.removeListener('exit', killGroups);
    this.#finish(this.#exit);
  }

  #checkPermissions(): void {
    if (this.#has_warned) return;
    const other = this.#tree.members.find(({ pid }) => !signal(pid, 0) && isRunning(pid));
    if (other === undefined) return;
    this.#has_warned = true;
    const text =
      `cannot signal process ${other.pid} (${other.command}) of ${this.#options.file}: it belongs to ` +
      'another user, so it cannot be paused or killed at a failover. Run the node as that user or as root';
    this.#options.log('error', 'keep-unsupervised', text);
  }

  #finish(exit: ProcessExit): void {
    if (this.#state === 'gone') return;
    this.#state = 'gone';
    this.#cancelScan?.();
    for (const timer of [this.#killTimer, this.#resumeTimer]) clearTimeout(timer);
    this.#guard.dismiss();
    this.#child?.stdin?.destroy();
    if (this.#options.pipes.over) this.#onDrained();
    // The consumer of a command's output may be slow, so it ends the reading itself.
    else if (this.#options.has_input !== true) {
      setTimeout(() => this.#options.pipes.cut(), OUTPUT_DRAIN_MS).unref();
    }
    this.#onExited(exit);
  }
}

function invocationOf({
  file,
  args,
  user,
  namespace,
}: SupervisedProcessOptions): Invocation & Partial<Identity> {
  if (namespace === 'new') return inNewNamespace({ file, args });
  // Only root can enter the namespace, so the user changes afterwards.
  if (namespace !== undefined) return inNamespace(namespace, { file, args }, user);
  return { file, args, ...(user && { uid: user.uid, gid: user.gid }) };
}

/** Describes an error of `spawn`. */
function startFailure(error: unknown): string {
  const code = error instanceof Error ? errorCode(error) : String(error);
  if (code === 'ENOENT') {
    return 'could not be started (ENOENT): the interpreter in its #! line may be missing';
  }
  return `could not be started (${code})`;
}
