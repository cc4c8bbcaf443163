/** Decides whether the resources have stayed level between the fault-free periods at both ends of a run. */
import { figure, median } from '../../../../bench/stats.js';
import type { Comparison } from '../report.js';
import type { Resource, Sample } from './monitor.js';

/** The factor by which a figure may grow. Heaps and the disk usage vary by less without a leak. */
const MAX_GROWTH = 1.5;

/** Times vary more, with the batch sizes and the other work of the test machine. */
const MAX_SLOWDOWN = 2;

/** The primary needs the most, and may be another machine at the end. */
function highest(resource: Resource): (sample: Sample) => number {
  return ({ machines }) => Math.max(...machines.map((usage) => usage[resource]));
}

export function compareLevels(first: readonly Sample[], last: readonly Sample[]): Comparison[] {
  const growthOf = (pick: (sample: Sample) => number): number => median(last, pick) / median(first, pick);
  const compare = (name: string, pick: (sample: Sample) => number, limit = Infinity): Comparison => ({
    text: `${name}: ${figure(median(first, pick))} at the start, ${figure(median(last, pick))} at the end`,
    is_level: growthOf(pick) <= limit,
  });
  const load_growth = growthOf(({ load_average }) => load_average);
  return [
    compare('load average', ({ load_average }) => load_average),
    compare('writes per second', ({ writes_per_s }) => writes_per_s),
    compare('median latency (ms)', ({ median_ms }) => median_ms, MAX_SLOWDOWN * Math.max(1, load_growth)),
    compare('99th percentile (ms)', ({ p99_ms }) => p99_ms),
    compare('CPU time per write (ms)', ({ cpu_ms_per_write }) => cpu_ms_per_write, MAX_SLOWDOWN),
    compare('disk space (MiB)', highest('disk_mib'), MAX_GROWTH),
    compare('memory of a node (MiB)', highest('node_mib'), MAX_GROWTH),
    compare('memory of a replica process (MiB)', highest('replica_mib'), MAX_GROWTH),
    compare('memory of a backup process (MiB)', highest('backup_mib'), MAX_GROWTH),
    compare('descriptors of a node', highest('node_fds'), MAX_GROWTH),
    compare('descriptors of a replica process', highest('replica_fds'), MAX_GROWTH),
    compare('descriptors of a backup process', highest('backup_fds'), MAX_GROWTH),
    compare('descriptors of the program', highest('program_fds'), MAX_GROWTH),
  ];
}
