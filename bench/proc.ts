import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { allProcesses, processInfo } from '../src/process/processes.js';

/** Ticks per second in /proc. */
const TICKS_PER_S = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

const US_PER_S = 1_000_000;

/** Cumulative CPU time of a process and of its reaped children, or 0 if it has exited. */
function cpuTimes(pid: number): { readonly own_us: number; readonly reaped_us: number } {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The parenthesized name may contain any character. User and system time are the 12th and 13th fields
    // after it, followed by those of the children.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    const field_us = (index: number): number => (Number(fields[index]) * US_PER_S) / TICKS_PER_S;
    return { own_us: field_us(11) + field_us(12), reaped_us: field_us(13) + field_us(14) };
  } catch {
    return { own_us: 0, reaped_us: 0 };
  }
}

/** Cumulative CPU time of a process and optionally of its reaped children, or 0 if it has exited. */
export function cpu_us(pid: number, with_children = false): number {
  const { own_us, reaped_us } = cpuTimes(pid);
  return with_children ? own_us + reaped_us : own_us;
}

/** The cumulative time for which the machine's processors were idle while a process waited for a disk. */
export function ioWait_us(): number {
  return (Number(readFileSync('/proc/stat', 'latin1').split(/ +/)[5]) * US_PER_S) / TICKS_PER_S;
}

/** These processes and all their descendants. */
export function descendants(roots: readonly number[]): number[] {
  const parents = allProcesses().map((pid) => [pid, processInfo(pid)?.parent] as const);
  const found = new Set(roots);
  for (const one of found) for (const [pid, parent] of parents) if (parent === one) found.add(pid);
  return [...found];
}

/** Cumulative CPU time of these processes and their present and past descendants. */
export function treeCpu_us(roots: readonly number[]): number {
  return descendants(roots).reduce((sum, pid) => sum + cpu_us(pid, true), 0);
}

/** Cumulative CPU time of the present and past descendants of a process, without its own. */
export function descendantsCpu_us(root: number): number {
  const running = descendants([root]).filter((pid) => pid !== root);
  return running.reduce((sum, pid) => sum + cpu_us(pid, true), cpuTimes(root).reaped_us);
}

/** The bytes that these processes and their present and past descendants have caused to be written to disks. */
export function treeWritten_bytes(roots: readonly number[]): number {
  const written_bytes = (pid: number): number =>
    Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1]);
  return descendants(roots).reduce((sum, pid) => sum + written_bytes(pid), 0);
}

/** The average activity of some processes over a period. */
export interface Activity {
  readonly cpu_percent: number;
  /** Voluntary context switches. Unlike CPU time, they hardly depend on the machine's other work. */
  readonly wakeups_per_s: number;
}

interface ThreadTotals {
  readonly cpu_ns: number;
  readonly wakeups: number;
}

function threadsOf(pid: number): [string, ThreadTotals][] {
  try {
    return readdirSync(`/proc/${pid}/task`).map((id) => {
      const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'latin1');
      const wakeups = Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(read('status'))?.[1]);
      return [id, { cpu_ns: Number.parseInt(read('schedstat')), wakeups }];
    });
  } catch {
    return [];
  }
}

/**
 * Starts to measure these processes and their descendants, and returns the function that ends the period. The
 * ticks of `cpu_us` are too coarse for an idle process. Threads that start or exit meanwhile do not count.
 */
export function watchActivity(roots: readonly number[]): () => Activity {
  const pids = descendants(roots);
  const before = new Map(pids.flatMap(threadsOf));
  const from_ms = performance.now();
  return () => {
    const seconds = (performance.now() - from_ms) / 1000;
    const after = pids.flatMap(threadsOf);
    const perSecond = (field: keyof ThreadTotals): number =>
      after.reduce((sum, [id, now]) => sum + now[field] - (before.get(id) ?? now)[field], 0) / seconds;
    return { cpu_percent: perSecond('cpu_ns') / 1e7, wakeups_per_s: perSecond('wakeups') };
  };
}

/** Proportional set size, which divides shared pages among their processes; 0 if the process has exited. */
export function pss_bytes(pid: number): number {
  return kibField_bytes(`/proc/${pid}/smaps_rollup`, /^Pss:\s+(\d+) kB/m);
}

/** Resident memory of a process, or 0 if it has exited. */
export function rss_bytes(pid: number): number {
  return kibField_bytes(`/proc/${pid}/status`, /^VmRSS:\s+(\d+) kB/m);
}

/** Resident memory without the pages of mapped files, which the kernel may reclaim at any time. */
export function anonymous_rss_bytes(pid: number): number {
  return kibField_bytes(`/proc/${pid}/status`, /^RssAnon:\s+(\d+) kB/m);
}

/** The highest resident memory of a process so far, or 0 if it has exited. */
export function peak_rss_bytes(pid: number): number {
  return kibField_bytes(`/proc/${pid}/status`, /^VmHWM:\s+(\d+) kB/m);
}

/** Resident memory of Node.js processes on one machine, where they share the pages of the executable. */
export function sharedRss_bytes(pids: readonly number[]): number {
  const mapped = pids.map((pid) => kibField_bytes(`/proc/${pid}/status`, /^RssFile:\s+(\d+) kB/m));
  return pids.reduce((sum, pid, i) => sum + rss_bytes(pid) - (mapped[i] ?? 0), Math.max(...mapped));
}

function kibField_bytes(path: string, field: RegExp): number {
  try {
    return Number(field.exec(readFileSync(path, 'latin1'))?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}
