import fs from 'node:fs';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';

/**
 * Makes the system calls of this process fail, so that a test can fail the nth call of a scenario for every n.
 *
 * It replaces the functions of Node.js's internal file system binding. That covers the synchronous, callback and
 * promise interfaces alike, the calls inside `readFile` or `rm`, and functions that a module has already imported.
 */

export const FAULT_KINDS = ['ENOSPC', 'EIO', 'EMFILE', 'ENOMEM', 'short'] as const;

/** An error code, or `short` for a read or write that transfers only a part of its bytes. */
export type FaultKind = (typeof FAULT_KINDS)[number] | 'EDQUOT';

export interface Fault {
  readonly kind: FaultKind;
  /** Whether all later calls fail too, until `disarm`. */
  readonly is_lasting: boolean;
  /** The number of calls that succeed first, among those that can fail in this way. */
  readonly skipped: number;
  /** Restricts the fault to some calls. `path` is also known for a descriptor. */
  readonly only?: (call: string, path: string) => boolean;
}

type Call = (...args: unknown[]) => unknown;

const words = (text: string): Set<string> => new Set(text.trim().split(/\s+/));

const OPENING = words('open openFileHandle readdir readFileUtf8 writeFileUtf8 copyFile rmSync inotifyInit');
const ALLOCATING = words(`
  open openFileHandle writeBuffer writeBuffers writeString writeFileUtf8 copyFile ftruncate fsync fdatasync
  mkdir mkdtemp rename link symlink inotifyAddWatch syncFileRange`);
const OTHERS = words(`
  read readBuffers stat lstat fstat statfs access existsSync readlink realpath unlink rmdir close
  chmod fchmod chown fchown lchown utimes futimes lseek fcntl fcntlLock ioctl poll mmap`);
const ALL_CALLS = new Set([...OPENING, ...ALLOCATING, ...OTHERS]);

/** The calls that can fail in each way. */
const CALLS: Record<FaultKind, ReadonlySet<string>> = {
  ENOSPC: ALLOCATING,
  EDQUOT: ALLOCATING,
  EMFILE: OPENING,
  EIO: ALL_CALLS,
  ENOMEM: ALL_CALLS,
  short: words('read writeBuffer'),
};

/** The position of the length among the arguments of `read` and `writeBuffer`. */
const LENGTH = 3;

const F_SETLEASE = 1_024;
const F_UNLCK = 2;

/** The original function, because the capture test wraps those of `node:fs`. */
const { readlinkSync } = fs;

const binding = (process as unknown as { binding(name: 'fs'): Record<string, unknown> }).binding('fs');

export class SystemFaults {
  readonly #originals: (() => void)[] = [];
  #fault: Fault | undefined;
  #calls = 0;
  #is_suspended = false;
  /** The first call that has failed since `arm`, with its path; undefined if none has. */
  first_failure: string | undefined;
  /** The number of calls that this instance has failed. */
  failures = 0;

  /** `libc` is the object in src/common/linux.ts of the build under test. Call `restore` afterwards. */
  constructor(libc: object = {}) {
    for (const module of [binding, libc as Record<string, unknown>]) {
      for (const name of ALL_CALLS) this.#wrap(module, name);
    }
  }

  arm(fault: Fault): void {
    this.#fault = fault;
    this.#calls = 0;
    this.first_failure = undefined;
  }

  disarm(): void {
    this.#fault = undefined;
  }

  /** Runs synchronous code of the test itself, whose calls neither count nor fail. */
  exempt<T>(act: () => T): T {
    const was_suspended = this.#is_suspended;
    this.#is_suspended = true;
    try {
      return act();
    } finally {
      this.#is_suspended = was_suspended;
    }
  }

  restore(): void {
    for (const restore of this.#originals.splice(0)) restore();
  }

  /**
   * Runs `trial` for each kind of fault, once and lasting, at the first call, the second and so on, until a trial
   * ends before its fault. `trial` prepares its state, calls `arm`, runs the code under test, calls `disarm`, and
   * checks the result. A `stride` above 1 skips calls, and `offset` selects which. Returns the number of trials
   * with a fault.
   */
  async sweep(
    trial: (fault: Fault) => Promise<void>,
    {
      kinds = FAULT_KINDS,
      stride = 1,
      offset = 0,
    }: { kinds?: readonly FaultKind[]; stride?: number; offset?: number } = {},
  ): Promise<number> {
    const variants = kinds.flatMap((kind) => [false, true].map((is_lasting) => ({ kind, is_lasting })));
    let trials = 0;
    for (const [index, variant] of variants.entries()) {
      // Each variant starts at another call, so that together they cover more calls.
      for (let skipped = (offset + index) % stride; ; skipped += stride) {
        await this.#runTrial(trial, { ...variant, skipped });
        if (this.first_failure === undefined) break;
        trials++;
      }
    }
    return trials;
  }

  async #runTrial(trial: (fault: Fault) => Promise<void>, fault: Fault): Promise<void> {
    try {
      await trial(fault);
    } catch (error) {
      const duration = fault.is_lasting ? 'from' : 'only at';
      const context = `${fault.kind} ${duration} call ${fault.skipped}: ${this.first_failure}`;
      Object.defineProperty(error, 'message', { value: `${(error as Error).message} [${context}]` });
      throw error;
    } finally {
      this.disarm();
    }
  }

  #wrap(module: Record<string, unknown>, name: string): void {
    const call = module[name] as Call | undefined;
    if (typeof call !== 'function') return;
    this.#originals.push(() => (module[name] = call));
    module[name] = (...args: unknown[]): unknown => {
      const kind = this.#faultFor(name, args);
      if (kind === undefined) return call.apply(module, args);
      if (kind === 'short') return call.apply(module, args.with(LENGTH, Math.ceil(Number(args[LENGTH]) / 2)));
      // Linux releases a descriptor even if its close fails.
      if (name === 'close') call.call(module, args[0]);
      return fail(name, kind, args);
    };
  }

  #faultFor(name: string, args: unknown[]): FaultKind | undefined {
    const fault = this.#fault;
    if (fault === undefined || this.#is_suspended || !CALLS[fault.kind].has(name)) return undefined;
    if (args[0] === 1 || args[0] === 2) return undefined;
    const path = this.exempt(() => pathOf(args[0]));
    // Reading an inotify queue involves no disk and no allocation.
    if (path === 'anon_inode:inotify' && (name === 'read' || name === 'ioctl')) return undefined;
    // Nor does ending a lease, so a broken disk or a lack of memory cannot keep one in place.
    if (fault.is_lasting && endsLease(name, args)) return undefined;
    if (fault.kind === 'short' && !path.startsWith('/')) return undefined;
    if (fault.only?.(name, path) === false) return undefined;
    const number = this.#calls++;
    if (number < fault.skipped || (number > fault.skipped && !fault.is_lasting)) return undefined;
    this.first_failure ??= `${name} ${path}`;
    this.failures++;
    return fault.kind;
  }
}

/** Provides an instance for each test of the current suite. */
export function useSystemFaults(libc?: object): () => SystemFaults {
  let faults: SystemFaults | undefined;
  afterEach(() => {
    faults?.restore();
    faults = undefined;
  });
  return () => (faults ??= new SystemFaults(libc));
}

function endsLease(name: string, [, command, type]: unknown[]): boolean {
  return name === 'fcntl' && command === F_SETLEASE && type === F_UNLCK;
}

function pathOf(target: unknown): string {
  if (typeof target !== 'number') return String(target);
  try {
    return readlinkSync(`/proc/self/fd/${target}`);
  } catch {
    return '';
  }
}

/** Builds an error as Node.js does, which has no `code` of that name for some, such as EDQUOT. */
export function systemError(name: keyof typeof constants.errno, syscall: string): Error {
  const errno = -constants.errno[name];
  const fields = { code: getSystemErrorName(errno), errno, syscall };
  return Object.assign(new Error(`${name}: injected fault, ${syscall}`), fields);
}

/** Reports the error as the caller expects it: with a promise, a callback or an exception. */
function fail(name: string, code: Exclude<FaultKind, 'short'>, args: unknown[]): unknown {
  if (name === 'existsSync') return false;
  const error = systemError(code, name);
  if (args.includes(binding.kUsePromises)) return Promise.reject(error);
  const request = args.find((arg) => arg instanceof (binding.FSReqCallback as new () => object));
  if (request === undefined) throw error;
  setImmediate(() => (request as { oncomplete(error: Error): void }).oncomplete(error));
  return undefined;
}
