/** Decides whether each resource has levelled off, from readings at equal intervals over a whole run. */
import { figure, median } from '../../../bench/stats.js';
import type { Comparison } from './report.js';

/** The permitted growth of a resource: a factor, and an amount on top. */
export interface Tolerance {
  readonly factor: number;
  readonly amount: number;
}

/**
 * The tolerances for one process. Heaps grow in steps, clients hold a varying
 * number of connections, and the log is deleted in whole segments.
 */
const TOLERANCES = {
  memory_mib: { factor: 1.05, amount: 4 },
  descriptors: { factor: 1, amount: 5 },
  disk_mib: { factor: 1.15, amount: 4 },
  processes: { factor: 1, amount: 0 },
};

export type Resource = keyof typeof TOLERANCES;

export interface Measurement {
  /** A machine, or one of its processes. */
  readonly subject: string;
  readonly resource: Resource;
  readonly value: number;
}

/** All measurements at one time. */
export type Reading = readonly Measurement[];

/**
 * Memory alternates between sizes as garbage is collected, and a median would jump from one to another. It is
 * therefore averaged, without the lowest and the highest reading.
 */
function levelOf(resource: Resource, values: readonly number[]): number {
  if (resource !== 'memory_mib' || values.length < 3) return median(values, (value) => value);
  const inner = values.toSorted((a, b) => a - b).slice(1, -1);
  return inner.reduce((sum, value) => sum + value, 0) / inner.length;
}

/** Compares the readings of one resource in two periods. A growth beyond the tolerance is a leak. */
export function compareLevel(
  { subject, resource }: Omit<Measurement, 'value'>,
  earlier: readonly number[],
  later: readonly number[],
  { factor, amount }: Tolerance = TOLERANCES[resource],
): Comparison {
  const before = levelOf(resource, earlier);
  const after = levelOf(resource, later);
  return {
    text: `${subject}: ${resource} ${figure(before)}, then ${figure(after)}`,
    is_level: after <= before * factor + amount,
  };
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
    const valuesIn = (period: readonly Reading[]): number[] =>
      period
        .flat()
        .filter(isSame)
        .map(({ value }) => value);
    // A restart would hide a leak.
    if (valuesIn(end).length < length) return { text: `${subject} has exited`, is_level: false };
    return compareLevel({ subject, resource }, valuesIn(middle), valuesIn(end));
  });
}
