import type { LogCode } from '../../common/log-codes.js';
import { durationText } from '../../core/types/duration.js';
import type { CatchUpStatus } from '../../server/monitoring/status.js';

/** A long-running activity of a node. */
export interface Task {
  /** A description such as "reading the journal". */
  readonly what: string;
  readonly unit: 'bytes' | 'entries';
  /** The log code; `progress` by default. */
  readonly code?: LogCode;
  /** Absent if unknown. */
  readonly done?: number | undefined;
  readonly total?: number | undefined;
  /** The node's own estimate. */
  readonly remaining_ms?: number | undefined;
  /** The bytes read and written so far, for a task whose `done` is unknown. */
  readonly io_bytes?: number | undefined;
}

/** The task of reading the journal at startup. */
export function recovery(done: number, total: number): Task {
  return { what: 'reading the journal', unit: 'bytes', done, total, code: 'recovering' };
}

/** A smaller backlog is cleared too quickly to display. */
const LEAST_ENTRIES = 4096;
/** With `--keep`, an entry may have megabytes. */
const LEAST_KEPT_ENTRIES = 64;

const COPIES = {
  adoption: { what: 'replicating the files for the first time', code: 'keep-sends' },
  checkout: { what: 'writing the replicated files' },
} as const;

/** Returns the node's catch-up task, if any: receiving, loading or applying a snapshot or log entries. */
export function taskOf({ snapshots, entries, app, kept }: CatchUpStatus): Task | undefined {
  const coming = snapshots?.coming;
  if (coming) {
    const { bytes: done, total_bytes: total, remaining_ms } = coming;
    return {
      what: 'receiving a snapshot',
      unit: 'bytes',
      done,
      total,
      ...(remaining_ms && { remaining_ms }),
    };
  }
  if (kept?.copy) {
    const { kind, done_bytes: done, total_bytes: total, remaining_ms } = kept.copy;
    return { ...COPIES[kind], unit: 'bytes', done, total, remaining_ms };
  }
  const least = kept ? LEAST_KEPT_ENTRIES : LEAST_ENTRIES;
  const { chosen, known_chosen_elsewhere: known } = entries;
  if (known - chosen >= least) {
    return { what: 'catching up with the log', unit: 'entries', done: chosen, total: known };
  }
  if (!('command' in app)) return undefined;
  const { busy, state_bytes, done, replay_to } = app;
  if (busy === 'loading') {
    const io_bytes = snapshots?.load_io_bytes;
    return {
      what: 'loading the application snapshot',
      unit: 'bytes',
      total: state_bytes,
      ...(io_bytes && { io_bytes }),
    };
  }
  if (done === null || replay_to === undefined || replay_to - done < least) return undefined;
  return { what: 'replaying the log to the application', unit: 'entries', done, total: replay_to };
}

const KIB = 1024;
const SIZES = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size with a binary unit. */
export function sizeText(bytes: number): string {
  const power = Math.min(SIZES.length - 1, Math.max(0, Math.floor(Math.log(bytes) / Math.log(KIB))));
  return `${Number((bytes / KIB ** power).toFixed(1))} ${SIZES[power] ?? ''}`;
}

/** Formats the completed and total amounts, as far as they are known. */
export function amountText({ unit, done, total }: Task): string {
  const text = (count: number): string => (unit === 'bytes' ? sizeText(count) : count.toLocaleString('en'));
  const noun = unit === 'bytes' ? '' : ` ${unit}`;
  if (total === undefined) return done === undefined ? '' : `${text(done)}${noun}`;
  return done === undefined ? `${text(total)}${noun}` : `${text(done)} of ${text(total)}${noun}`;
}

/** Completes "the node is …" with the task and its progress. */
export function describeTask(task: Task): string {
  const left = task.remaining_ms === undefined ? '' : `, ${durationText(task.remaining_ms)} left`;
  const io = task.io_bytes === undefined ? '' : `, with ${sizeText(task.io_bytes)} read and written so far`;
  return `${task.what}: ${amountText(task)}${io}${left}`;
}
