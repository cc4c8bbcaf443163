import { readFileSync, statfsSync } from 'node:fs';
import { cpu_us, descendants, ioWait_us, rss_bytes } from '../proc.js';
import { pause } from '../wait.js';

/** What an operation has cost in all child processes of the benchmark. */
export interface Usage {
  readonly ms: number;
  readonly cpu_ms: number;
  readonly written_bytes: number;
  /** The highest resident memory of any one process, and the least free disk space. */
  readonly peak_bytes: number;
  readonly free_bytes: number;
}

export const SAMPLE_MS = 500;

/** The work after an operation has ended when the processes use less than this, or after this many samples. */
const QUIET = { cores: 0.15, sample_ms: 500, samples: 1_200 };

export function freeBytes(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}

function writtenBytes(path: string): number {
  try {
    return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`${path}/io`, 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/** The totals of the present and past child processes. The benchmark itself writes nothing meanwhile. */
function totals(): { cpu_ms: number; written_bytes: number } {
  const pids = descendants([process.pid]);
  return {
    cpu_ms: pids.reduce((sum, pid) => sum + cpu_us(pid, true), -cpu_us(process.pid)) / 1000,
    written_bytes: pids.reduce((sum, pid) => sum + writtenBytes(`/proc/${pid}`), 0),
  };
}

/** Waits for the end of background work, such as snapshots and the update of the replicas' directories. */
export async function untilQuiet(): Promise<void> {
  const busy_ms = (): number => totals().cpu_ms + ioWait_us() / 1000;
  for (let quiet = 0, i = 0; quiet < 2 && i < QUIET.samples; i++) {
    const before_ms = busy_ms();
    await pause(QUIET.sample_ms);
    quiet = busy_ms() - before_ms < QUIET.cores * QUIET.sample_ms ? quiet + 1 : 0;
  }
}

/** The time ends with `act`. The other figures include the background work that follows it. */
export async function measureUsage(directory: string, act: () => Promise<unknown>): Promise<Usage> {
  let peak_bytes = 0;
  let free_bytes = Infinity;
  const sample = (): void => {
    peak_bytes = Math.max(peak_bytes, ...descendants([process.pid]).slice(1).map(rss_bytes));
    free_bytes = Math.min(free_bytes, freeBytes(directory));
  };
  // An exception from a timer would end the process and leave its clusters running.
  const failures: unknown[] = [];
  const timer = setInterval(() => {
    try {
      sample();
    } catch (error) {
      failures.push(error);
    }
  }, SAMPLE_MS);
  try {
    const before = totals();
    const from_ms = performance.now();
    await act();
    const ms = performance.now() - from_ms;
    if (failures.length === 0) await untilQuiet();
    if (failures.length > 0) throw failures[0];
    sample();
    const after = totals();
    const written_bytes = after.written_bytes - before.written_bytes;
    return { ms, cpu_ms: after.cpu_ms - before.cpu_ms, written_bytes, peak_bytes, free_bytes };
  } finally {
    clearInterval(timer);
  }
}
