/**
 * Measures the work of this node and of the processes that it has started. That work would slow down any other
 * machine too, so it excuses a slow result as long as it proceeds at a useful rate. The work of other
 * processes excuses nothing.
 *
 * The kernel charges a write to its process when it enters the page cache, which may be long before the disk
 * has to store it. A program that waits for its own large `fsync` therefore seems to do nothing. Its writes
 * remain work for as long as a disk with the useful rate would need for them, unless the cache is clean sooner.
 */
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { ProcessTree } from './process-tree.js';
import { allProcesses, inspectProcess } from './processes.js';

/** Processes that transfer this many bytes per millisecond (10 MB/s) to and from disks are busy. */
const BUSY_BYTES_PER_MS = 10_000;

/** So is an event loop that rarely waits, unless the process gets less than this share of a core. */
const BUSY_LOOP_SHARE = 0.9;
const BUSY_CPU_SHARE = 0.1;

/** The time between two samples while the result is needed, and otherwise. */
const WINDOW_MS = 1_000;
const IDLE_WINDOW_MS = 5_000;

export interface WorkSample {
  readonly at_ms: number;
  /** The totals of this process. */
  readonly cpu_ms: number;
  readonly loop_ms: number;
  /** The totals of this process and its descendants. */
  readonly read_bytes: number;
  readonly write_bytes: number;
  /** What the page cache of the whole machine has yet to store. */
  readonly dirty_bytes: number;
}

export class WorkWatch {
  readonly #sample: () => WorkSample;
  readonly #now_ms: () => number;
  #before: WorkSample;
  /** The part of the processes' writes that a disk with the useful rate would not have stored yet. */
  #backlog_bytes = 0;
  #is_busy = false;

  constructor(sample = ownWorkSampler(), now_ms = () => performance.now()) {
    this.#sample = sample;
    this.#now_ms = now_ms;
    this.#before = sample();
  }

  /**
   * Returns whether this node or its descendants were busy at the last sample. Call it regularly even if the
   * result is not needed, because the writes precede the slow flush that they explain.
   */
  poll(is_needed: boolean): boolean {
    const before = this.#before;
    if (this.#now_ms() - before.at_ms < (is_needed ? WINDOW_MS : IDLE_WINDOW_MS)) return this.#is_busy;
    const now = this.#sample();
    // A total falls if a process leaves the tree.
    const growth = (field: keyof WorkSample): number => Math.max(0, now[field] - before[field]);
    const rate = (field: keyof WorkSample): number => growth(field) / growth('at_ms');
    const backlog_bytes = this.#backlog_bytes + growth('write_bytes') - BUSY_BYTES_PER_MS * growth('at_ms');
    this.#backlog_bytes = Math.max(0, Math.min(backlog_bytes, now.dirty_bytes));
    const is_computing = rate('loop_ms') >= BUSY_LOOP_SHARE && rate('cpu_ms') >= BUSY_CPU_SHARE;
    const is_transferring = rate('read_bytes') + rate('write_bytes') >= BUSY_BYTES_PER_MS;
    this.#is_busy = is_computing || is_transferring || this.#backlog_bytes > 0;
    this.#before = now;
    return this.#is_busy;
  }
}

/** The total that this process has written to sockets, pipes and files. */
export function writtenBytes(): number {
  return numberIn(ioOf(process.pid), 'wchar');
}

/** Returns a function that samples this process, and the descendants that it starts from now on. */
function ownWorkSampler(): () => WorkSample {
  const older = unlessUnreadable(allProcesses, []).filter((pid) => pid !== process.pid);
  const processes = new ProcessTree({ roots: [process.pid], older });
  return () => {
    const { user, system } = process.cpuUsage();
    const texts = processes.scan().map(({ pid }) => ioOf(pid));
    const total = (field: string): number => texts.reduce((sum, text) => sum + numberIn(text, field), 0);
    const memory = unlessUnreadable(() => readFileSync('/proc/meminfo', 'latin1'), '');
    return {
      at_ms: performance.now(),
      cpu_ms: (user + system) / 1000,
      loop_ms: performance.eventLoopUtilization().active,
      read_bytes: total('read_bytes'),
      write_bytes: total('write_bytes'),
      dirty_bytes: 1024 * (numberIn(memory, 'Dirty') + numberIn(memory, 'Writeback')),
    };
  };
}

/** Only root can read this for another user's process, and only root can supervise such a program. */
function ioOf(pid: number): string {
  return unlessUnreadable(() => inspectProcess(pid, () => readFileSync(`/proc/${pid}/io`, 'latin1')), '');
}

/** Work that cannot be measured excuses nothing. */
function unlessUnreadable<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

/** Returns the number in the line `FIELD: NUMBER`, or 0 without that line. */
function numberIn(text: string, field: string): number {
  return Number(new RegExp(`^${field}: +(\\d+)`, 'm').exec(text)?.[1] ?? 0);
}
