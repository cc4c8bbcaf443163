import { hasTag } from './process-tags.js';
import { allProcesses, linkTarget, processInfo, type ProcessInfo } from './processes.js';

export interface ProcessTreeOptions {
  readonly roots: readonly number[];
  /** The processes that existed before the roots, and so cannot be their descendants. */
  readonly older?: readonly number[];
  /** An environment entry that only this tree has. */
  readonly mark?: string;
  /** The output pipes of the roots, named as in `/proc/PID/fd`. */
  readonly outputs?: readonly string[];
}

/** Bounds the search for processes that fork while they are being suspended. */
const MAX_PASSES = 10;

/**
 * Tracks the descendants of a process. No single trait survives every wrapper: `setsid` leaves the session
 * and the parent, `su -` clears the environment, and a daemon closes its output. So a process belongs to the
 * tree if it has any of them, and remains in it until it exits.
 */
export class ProcessTree {
  readonly #options: ProcessTreeOptions;
  #members = new Map<number, ProcessInfo>();
  /** The members' pids, and the sessions of exited members that are still in use. */
  #ids: Set<number>;
  /** These processes are not examined again, so a scan costs little more than listing `/proc`. */
  #unrelated: Set<number>;
  /** A process is examined twice before it counts as unrelated, because its parent may be found late. */
  #examined = new Set<number>();
  /** Whether the last scan may have missed a member, because a process has no environment during its exec. */
  is_inconclusive = false;
  /** Whether the last scan failed, so that `members` may lack processes. */
  is_outdated = false;
  readonly #unread_roots: Set<number>;

  constructor(options: ProcessTreeOptions) {
    this.#options = options;
    this.#ids = new Set(options.roots);
    this.#unrelated = new Set(options.older);
    this.#unread_roots = new Set(options.roots);
    try {
      this.#readRoots();
    } catch {
      // The roots are already running and must be supervised, so each scan tries again.
    }
  }

  #readRoots(): void {
    for (const pid of this.#unread_roots) {
      const info = processInfo(pid);
      if (info !== undefined) this.#members.set(pid, info);
      this.#unread_roots.delete(pid);
    }
  }

  /** Every process that has one of these as its pid, parent or session belongs to the tree. */
  get ids(): number[] {
    return [...this.#ids];
  }

  /** The result of the last scan, parents before their children. */
  get members(): ProcessInfo[] {
    return [...this.#members.values()];
  }

  /** Finds the live processes. If `/proc` cannot be read, returns those of the last scan. */
  scan(): ProcessInfo[] {
    try {
      this.update();
    } catch {
      // The next scan catches up.
    }
    return this.members;
  }

  /** Like `scan`, but throws if `/proc` cannot be read. */
  update(): void {
    this.is_outdated = true;
    this.#readRoots();
    const pids = allProcesses();
    const candidates = pids
      .flatMap((pid) => (this.#unrelated.has(pid) ? [] : (processInfo(pid) ?? [])))
      .toSorted((a, b) => a.started - b.started || a.pid - b.pid);
    // A pid may have been reused while this node was suspended.
    for (const info of candidates) if (!this.#isKnown(info)) this.#ids.delete(info.pid);
    const members = new Map<number, ProcessInfo>();
    const others = new Set<number>();
    for (const info of candidates) {
      if (this.#belongs(info)) {
        members.set(info.pid, info);
        this.#ids.add(info.pid);
      } else if (info.image !== undefined && info.image === processInfo(info.pid)?.image) {
        others.add(info.pid);
      }
    }
    this.is_inconclusive = members.size + others.size < candidates.length;
    const sessions = [...members.values()].map(({ session }) => session).filter((id) => this.#ids.has(id));
    this.#ids = new Set([...sessions, ...members.keys()]);
    this.#members = members;
    this.#unrelated = new Set(
      pids.filter((pid) => this.#unrelated.has(pid) || (others.has(pid) && this.#examined.has(pid))),
    );
    this.#examined = others;
    this.is_outdated = false;
  }

  #isKnown({ pid, started }: ProcessInfo): boolean {
    return this.#members.get(pid)?.started === started;
  }

  #belongs(info: ProcessInfo): boolean {
    const { mark, outputs = [] } = this.#options;
    return (
      this.#isKnown(info) ||
      this.#ids.has(info.parent) ||
      this.#ids.has(info.session) ||
      (mark !== undefined && hasTag(info.pid, mark)) ||
      [1, 2].some((fd) => outputs.includes(linkTarget(`/proc/${info.pid}/fd/${fd}`)))
    );
  }

  /** Suspends all processes, parents first. A suspended process cannot start one that would be missed. */
  suspend(): void {
    const signalled = new Set<number>();
    let next = this.scan();
    for (let pass = 0; pass < MAX_PASSES && next.length > 0; pass++) {
      for (const { pid } of next) {
        signalled.add(pid);
        signal(pid, 'SIGSTOP');
      }
      next = this.scan().filter(({ pid }) => !signalled.has(pid));
    }
  }

  /** Resumes children first, because `su` suspends itself when it finds its child suspended. */
  resume(): void {
    for (const { pid } of this.scan().toReversed()) signal(pid, 'SIGCONT');
  }

  /**
   * Returns false if it is certain that no process was left to kill. Those of another user cannot be killed.
   */
  kill(): boolean {
    this.suspend();
    const killed = this.members.filter(({ pid }) => signal(pid, 'SIGKILL'));
    return killed.length > 0 || this.is_outdated;
  }
}

/** Returns false if the process has exited or belongs to another user. The signal 0 only tests that. */
export function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}
