import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';
import { imitateZfs, waitsForPool } from './zfs.js';

type Call = (...args: unknown[]) => unknown;

const STAT_CALLS = new Set(['statSync', 'lstatSync', 'fstatSync']);
const TIMES = ['atime', 'mtime', 'ctime', 'birthtime'];
const [F_SETLEASE, F_UNLCK] = [1024, 2];

/** Only a wait for a tick reads the clock this often without another call. */
const WAITING_CLOCK_READS = 10;

const WATCH_LIMIT = '/proc/sys/fs/inotify/max_user_watches';

/** The deficiencies of another kernel, which the interceptor emulates. */
export interface Kernel {
  /** Timestamps are rounded down to this, as kernels before 6.13 round them to a tick; 0 for no rounding. */
  readonly tick_ms: number;
  readonly lacks_leases?: boolean;
  /** No thread can start, as at a limit on tasks. */
  readonly lacks_threads?: boolean;
  /** Node.js then reports ctime as the birth time. */
  readonly lacks_statx?: boolean | undefined;
  /** The inotify limit that the capture reads. It is not enforced, so only files lack watches. */
  readonly max_watches?: number | undefined;
  /** See zfs.ts. */
  readonly is_zfs?: boolean;
}

const cell = new Int32Array(new SharedArrayBuffer(4));

/** Blocks the thread, as a preemption would. */
export function sleep(ms: number): void {
  Atomics.wait(cell, 0, 0, ms);
}

/** Wraps the system calls of this process: those of `node:fs`, and those of `libc` in src/common/linux.ts. */
export class Interceptor {
  kernel: Kernel = { tick_ms: 0 };
  /**
   * Runs before each system call of the capture. Its own calls are not intercepted. `is_nested`: the call is part
   * of another, such as `readFileSync`.
   */
  onCall: ((is_nested: boolean) => void) | undefined;
  trace: (line: string) => void = () => undefined;
  /** Whether the capture holds a lease, so that a writer's `open` blocks. */
  has_lease = false;
  /** While this is set, each file retains the timestamps that it first reports. The key is its inode number. */
  frozen_times: Map<bigint, Partial<fs.BigIntStats>> | undefined;
  /** While this is set, the clock has passed no timestamp. It runs once, when the capture waits for a tick. */
  beforeTick: (() => void) | undefined;
  /** The total that the capture has read. */
  read_bytes = 0;
  /** The calls that would have waited for a commit of the ZFS pool. */
  readonly pool_waits: string[] = [];
  #is_active = false;
  #depth = 0;
  #clock_reads = 0;

  constructor(libc: object = {}) {
    const names = Object.keys(fs).filter((name) => name.endsWith('Sync') || name === 'watch');
    for (const name of names) this.#wrap(fs, name);
    for (const name of Object.keys(libc)) this.#wrap(libc, name);
    threads.Worker = new Proxy(threads.Worker, {
      construct: (Worker, args: ConstructorParameters<typeof threads.Worker>) => {
        if (this.kernel.lacks_threads === true) throw new Error('EAGAIN');
        return new Worker(...args);
      },
    });
    syncBuiltinESMExports();
  }

  /** Whether the current system call belongs to the capture. */
  get is_active(): boolean {
    return this.#is_active;
  }

  /** Attributes the system calls to the capture until `request` has finished. */
  async during<T>(request: () => Promise<T>): Promise<T> {
    this.#is_active = true;
    try {
      return await request();
    } finally {
      this.#is_active = false;
    }
  }

  #wrap(module: object, name: string): void {
    const calls = module as Record<string, Call | undefined>;
    const call = calls[name];
    if (typeof call === 'function') {
      calls[name] = new Proxy(call, { apply: (_, __, args) => this.#call(name, call, args) });
    }
  }

  #call(name: string, call: Call, args: unknown[]): unknown {
    const is_active = this.#is_active;
    let result: unknown = 'error';
    this.#depth++;
    try {
      if (is_active) {
        this.#is_active = false;
        this.onCall?.(this.#depth > 1);
        this.#is_active = true;
      }
      return (result = this.#emulate(name, call, args));
    } finally {
      this.#depth--;
      this.#is_active = is_active;
      if (is_active) this.trace(`  ${name}(${args.map(brief).filter(Boolean).join(', ')}) ${brief(result)}`);
    }
  }

  #emulate(name: string, call: Call, args: unknown[]): unknown {
    const { tick_ms, lacks_leases, lacks_statx, max_watches } = this.kernel;
    const is_lease = name === 'fcntl' && args[1] === F_SETLEASE;
    if (is_lease && lacks_leases === true) {
      throw Object.assign(new Error('EINVAL: fcntl failed'), { code: 'EINVAL' });
    }
    if (name === 'readFileSync' && args[0] === WATCH_LIMIT && max_watches !== undefined) {
      return String(max_watches);
    }
    const result = call(...args);
    this.#emulateZfs(name, args, result);
    if (name === 'readSync' && this.#is_active) this.read_bytes += result as number;
    if (name === 'clockGettime') this.#holdClock(args[1] as BigInt64Array);
    else this.#clock_reads = 0;
    if (is_lease) this.has_lease = args[2] !== F_UNLCK;
    if (!STAT_CALLS.has(name) || result === undefined) return result;
    const stats = result as fs.BigIntStats;
    if (tick_ms > 0) roundTimes(stats, tick_ms);
    if (lacks_statx === true) {
      Object.assign(stats, { birthtimeMs: stats.ctimeMs, birthtimeNs: stats.ctimeNs });
    }
    this.#freezeTimes(stats);
    return stats;
  }

  #emulateZfs(name: string, args: unknown[], result: unknown): void {
    if (this.kernel.is_zfs !== true) return;
    if (waitsForPool(name, args)) this.pool_waits.push(name);
    imitateZfs(name, result);
  }

  #holdClock(time: BigInt64Array): void {
    const { beforeTick } = this;
    if (beforeTick === undefined) return;
    time.fill(0n);
    this.#clock_reads++;
    if (this.#clock_reads < WAITING_CLOCK_READS) return;
    this.beforeTick = undefined;
    beforeTick();
  }

  #freezeTimes(stats: fs.BigIntStats): void {
    const { ino, mtimeNs, ctimeNs } = stats;
    if (this.frozen_times?.has(ino) === false) this.frozen_times.set(ino, { mtimeNs, ctimeNs });
    Object.assign(stats, this.frozen_times?.get(ino));
  }
}

function roundTimes(result: unknown, tick_ms: number): void {
  const stats = result as Record<string, number | bigint>;
  for (const time of TIMES) {
    const exact = stats[`${time}Ms`]!;
    const rounded = Math.floor(Number(exact) / tick_ms) * tick_ms;
    if (typeof exact === 'number') stats[`${time}Ms`] = rounded;
    else {
      Object.assign(stats, { [`${time}Ms`]: BigInt(rounded), [`${time}Ns`]: BigInt(rounded) * 1_000_000n });
    }
  }
}

/** Abbreviates paths and statuses for the trace, and omits data. */
function brief(value: unknown): string {
  if (typeof value === 'number') return String(value);
  if (typeof value === 'string' || value instanceof Buffer) {
    const text = value.length < 200 ? value.toString() : '';
    return /^(\/[\w./-]*|error)$/.test(text) ? text.replace(/.*\/(?=files\b)/, '') : '';
  }
  const { ino, size, ctimeNs } = (value ?? {}) as Partial<fs.BigIntStats>;
  return ino === undefined ? '' : `ino ${ino} size ${size} ctime ${ctimeNs}`;
}
