/** Decides whether each resource has levelled off, from readings at equal intervals over a whole run. */
import { figure, median } from '../../../bench/stats.js';
import type { Comparison } from './report.js';

/**
 * The permitted growth of each resource: a factor and an amount on top. Heaps grow in steps, clients hold a varying
 * number of connections, and the log is deleted in whole segments.
 */
const TOLERANCES = {
  memory_mib: { factor: 1.05, amount: 4 },
  descriptors: { factor: 1, amount: 5 },
  disk_mib: { factor: 1.15, amount: 4 },
  processes: { factor: 1, amount: 0 },
};

export interface Measurement {
  /** A machine, or one of its processes. */
  readonly subject: string;
  readonly resource: keyof typeof TOLERANCES;
  readonly value: number;
}

/** All measurements at one time. */
export type Reading = readonly Measurement[];

/**
 * Memory alternates between sizes as garbage is collected, and a median would jump from one to another. It is
 * therefore averaged, without the lowest and the highest reading.
 */
function levelOf(resource: Measurement['resource'], measurements: readonly Measurement[]): number {
  if (resource !== 'memory_mib' || measurements.length < 3) return median(measurements, ({ value }) => value);
  const values = measurements.map(({ value }) => value).toSorted((a, b) => a - b);
  const inner = values.slice(1, -1);
  return inner.reduce((sum, value) => sum + value, 0) / inner.length;
}

/**
 * Compares the levels of the second and the last third of a run. In the first third, the heaps, the caches and the
 * log reach their usual sizes.
 */
export function compareThirds(readings: readonly Reading[]): Comparison[] {
  const length = Math.floor(readings.length / 3);
  if (length === 0) return [{ text: 'the run was too short for a comparison', is_level: false }];
  const middle = readings.slice(length, 2 * length);
  const end = readings.slice(-length);

  return middle[0]!.map(({ subject, resource }) => {
    const isSame = (other: Measurement): boolean => other.subject === subject && other.resource === resource;
    const earlier = middle.flat().filter(isSame);
    const later = end.flat().filter(isSame);
    // A restart would hide a leak.
    if (later.length < length) return { text: `${subject} has exited`, is_level: false };
    const before = levelOf(resource, earlier);
    const after = levelOf(resource, later);
    const { factor, amount } = TOLERANCES[resource];
    return {
      text: `${subject}: ${resource} ${figure(before)}, then ${figure(after)}`,
      is_level: after <= before * factor + amount,
    };
  });
}
