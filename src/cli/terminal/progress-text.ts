import { durationText } from '../../core/types/duration.js';
import { amountText, type Task } from './task.js';

export interface Progress {
  readonly task: Task;
  /** The value of `task.done` when the task was first observed. */
  readonly from: number;
  readonly elapsed_ms: number;
}

const MAX_BAR_LENGTH = 40;
const MIN_BAR_LENGTH = 8;

/** Formats progress as the most detailed line that fits into `columns`. */
export function progressLine(progress: Progress, columns: number): string {
  const { task } = progress;
  const amount = amountText(task);
  const time = timeText(progress);
  const share = shareOf(task);
  // Some terminals wrap as soon as the last column is written.
  const capacity = columns - 1;
  const bar_length = Math.min(MAX_BAR_LENGTH, capacity - task.what.length - amount.length - time.length - 4);
  const texts = [
    ...(share !== undefined && bar_length >= MIN_BAR_LENGTH
      ? [`${task.what} ${bar(share, bar_length)} ${amount}, ${time}`]
      : []),
    progressText(progress),
    `${task.what}: ${time}`,
    share === undefined ? time : `${percentOf(share)} %`,
  ];
  return texts.find((text) => text.length <= capacity) ?? '';
}

/** Formats progress without a bar, for the log. */
export function progressText(progress: Progress): string {
  const { task } = progress;
  const share = shareOf(task);
  const parts = [amountText(task), share === undefined ? '' : `${percentOf(share)} %`, timeText(progress)];
  return `${task.what}: ${parts.filter((part) => part !== '').join(', ')}`;
}

function shareOf({ done, total }: Task): number | undefined {
  return done === undefined || total === undefined || total <= 0 ? undefined : Math.min(1, done / total);
}

const percentOf = (share: number): number => Math.floor(100 * share);

function bar(share: number, length: number): string {
  const full = Math.floor(share * length);
  return '█'.repeat(full) + '░'.repeat(length - full);
}

/** Estimates the remaining time at the average rate so far. Falls back to the elapsed time. */
function timeText({ task: { done, total }, from, elapsed_ms }: Progress): string {
  if (done === undefined || total === undefined || done <= from) return `${durationText(elapsed_ms)} so far`;
  const left_ms = (elapsed_ms * Math.max(0, total - done)) / (done - from);
  return `${durationText(Math.ceil(left_ms / 1000) * 1000)} left`;
}
