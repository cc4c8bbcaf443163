/**
 * Measures the work of this node and of the processes that it has started. That work would slow down any other
 * machine too, so it excuses a slow result as long as it proceeds at a useful rate. The work of other
 * processes excuses nothing.
 */
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { ProcessTree } from '../../process/process-tree.js';

/** Processes that transfer this many bytes per millisecond (10 MB/s) to and from disks are busy. */
const BUSY_BYTES_PER_MS = 10_000;

/** So is an event loop that rarely waits, unless the process gets less than this share of a core. */
const BUSY_LOOP_SHARE = 0.9;
const BUSY_CPU_SHARE = 0.1;

const WINDOW_MS = 1_000;

interface Sample {
  readonly at_ms: number;
  readonly cpu_ms: number;
  readonly loop_ms: number;
  readonly disk_bytes: number;
}

/** Returns a function that tells whether this node or its descendants were busy in the last second. */
export function watchWork(): () => boolean {
  const processes = new ProcessTree({ roots: [process.pid] });
  let before = sample(processes);
  let is_busy = false;
  return () => {
    if (performance.now() - before.at_ms < WINDOW_MS) return is_busy;
    const now = sample(processes);
    const rate = (field: keyof Sample): number => (now[field] - before[field]) / (now.at_ms - before.at_ms);
    const is_computing = rate('loop_ms') >= BUSY_LOOP_SHARE && rate('cpu_ms') >= BUSY_CPU_SHARE;
    is_busy = is_computing || rate('disk_bytes') >= BUSY_BYTES_PER_MS;
    before = now;
    return is_busy;
  };
}

/** The total that this process has written to sockets, pipes and files. */
export function writtenBytes(): number {
  return ioCount(process.pid, ['wchar']);
}

function sample(processes: ProcessTree): Sample {
  const { user, system } = process.cpuUsage();
  const counts = processes.scan().map(({ pid }) => ioCount(pid, ['read_bytes', 'write_bytes']));
  return {
    at_ms: performance.now(),
    cpu_ms: (user + system) / 1000,
    loop_ms: performance.eventLoopUtilization().active,
    disk_bytes: counts.reduce((sum, bytes) => sum + bytes, 0),
  };
}

/** Adds up fields of `/proc/PID/io`. Returns 0 if that is unreadable, as for a process of another user. */
function ioCount(pid: number, fields: readonly string[]): number {
  try {
    const lines = readFileSync(`/proc/${pid}/io`, 'latin1').matchAll(/^(\w+): (\d+)$/gm);
    return [...lines].reduce(
      (sum, [, name = '', count]) => sum + (fields.includes(name) ? Number(count) : 0),
      0,
    );
  } catch {
    return 0;
  }
}
