/** Decides whether the resources have stayed level between the fault-free periods at both ends of a run. */
import { figure, median } from '../../../../bench/stats.js';
import { compareLevel, type Resource, type Tolerance } from '../levels.js';
import type { Comparison } from '../report.js';
import type { Sample, Usage } from './monitor.js';

/** Wider than the tolerance for one process, because the processes have restarted and changed roles meanwhile. */
const TOLERANCE: Tolerance = { factor: 1.5, amount: 0 };

/** Times vary more, with the batch sizes and the other work of the test machine. */
const MAX_SLOWDOWN = 2;

/** The primary needs the most, and may be another machine at the end. */
function highest(figure_name: keyof Usage): (sample: Sample) => number {
  return ({ machines }) => Math.max(...machines.map((usage) => usage[figure_name]));
}

export function compareLevels(first: readonly Sample[], last: readonly Sample[]): Comparison[] {
  const growthOf = (pick: (sample: Sample) => number): number => median(last, pick) / median(first, pick);
  const compare = (name: string, pick: (sample: Sample) => number, limit = Infinity): Comparison => ({
    text: `${name}: ${figure(median(first, pick))} at the start, ${figure(median(last, pick))} at the end`,
    is_level: growthOf(pick) <= limit,
  });
  const level = (subject: string, resource: Resource, figure_name: keyof Usage): Comparison => {
    const pick = highest(figure_name);
    return compareLevel({ subject, resource }, first.map(pick), last.map(pick), TOLERANCE);
  };
  const load_growth = growthOf(({ load_average }) => load_average);
  return [
    compare('load average', ({ load_average }) => load_average),
    compare('writes per second', ({ writes_per_s }) => writes_per_s),
    compare('median latency (ms)', ({ median_ms }) => median_ms, MAX_SLOWDOWN * Math.max(1, load_growth)),
    compare('99th percentile (ms)', ({ p99_ms }) => p99_ms),
    compare('CPU time per write (ms)', ({ cpu_ms_per_write }) => cpu_ms_per_write, MAX_SLOWDOWN),
    level('a machine', 'disk_mib', 'disk_mib'),
    level('a node', 'memory_mib', 'node_mib'),
    level('a replica process', 'memory_mib', 'replica_mib'),
    level('a backup process', 'memory_mib', 'backup_mib'),
    level('a node', 'descriptors', 'node_fds'),
    level('a replica process', 'descriptors', 'replica_fds'),
    level('a backup process', 'descriptors', 'backup_fds'),
    level('the program', 'descriptors', 'program_fds'),
  ];
}
