/**
 * Decides whether the files of the former primary have every acknowledged write, once all nodes have stopped.
 *
 * The primary was seen to serve in one epoch, so its files then had all earlier writes. Later ones were either
 * written to those files by the same program, or acknowledged in a later epoch. A node serves an epoch only after
 * its store has reached it. If no store has a later epoch, and the primary has shut down without rolling its files
 * back, they are therefore current.
 *
 * That holds only until the primary's machine restarts. The program need not flush its writes, and a stopping
 * node flushes only the files that equal their replicated version, after it has written the marker of the stop.
 */
import type { Epochs } from '../../../keep/common/log-entries.js';
import type { Marker } from '../../../keep/program/locks/marker.js';

export interface StoppedNode {
  readonly host: string;
  /** The text of the node's epoch file; undefined if it is missing. */
  readonly epoch_file: string | undefined;
}

export interface StoppedPrimary {
  /** The text of its role marker; undefined if that is missing. */
  readonly marker: string | undefined;
  /** Its machine has restarted since it was seen to serve. */
  readonly has_rebooted: boolean;
}

/** `nodes` are all that could run the program. Pure. */
export function whyNotCurrent(
  epoch: number,
  { marker, has_rebooted }: StoppedPrimary,
  nodes: readonly StoppedNode[],
): string | undefined {
  for (const { host, epoch_file } of nodes) {
    const reached = fieldsIn<Epochs>(epoch_file).epoch;
    if (typeof reached !== 'number') return `${host} has no record of its last epoch`;
    if (reached > epoch) return `the program has moved meanwhile: ${host} has reached epoch ${reached}`;
  }
  if (has_rebooted) return 'its machine has restarted, and may have lost writes that were not flushed';
  const role = fieldsIn<Marker>(marker);
  if (role.state === 'stopped' && role.epoch === epoch) return undefined;
  return `the primary has not recorded an orderly stop in epoch ${epoch}`;
}

function fieldsIn<T>(text: string | undefined): Partial<T> {
  try {
    return Object(JSON.parse(text ?? '')) as Partial<T>;
  } catch {
    return {};
  }
}
