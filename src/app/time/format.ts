import { MAX_TIME_MS } from '../../core/types/system-entry.js';

/** The state of the application's alarms on the leader. It never includes their values. */
export interface AlarmsStatus {
  readonly open: number;
  /** Due time of the first alarm, in Unix milliseconds; null if none is pending. */
  readonly next_ms: number | null;
  /** How long the first alarm has been overdue. */
  readonly late_ms: number;
  /** Whether the active application version supports alarms. */
  readonly is_heard: boolean;
  /** The size of the pending alarms and calls, and `--max-pending-bytes`; absent if none are pending. */
  readonly pending_bytes?: number;
  readonly max_pending_bytes?: number;
  /**
   * How far the log time is ahead of the clocks; absent unless that is significant. Every node reports it.
   */
  readonly time_ahead_ms?: number;
}

export const NO_ALARMS: AlarmsStatus = { open: 0, next_ms: null, late_ms: 0, is_heard: true };

const DAY_MS = 24 * 60 * 60 * 1000;

/** An alarm that is overdue for longer is reported as a problem. */
const LONG_MS = 5_000;

/** Formats a summary such as `1 alarm, next at 03:00:00 UTC`; empty if there are no alarms. */
export function alarmsText(
  { open, next_ms }: Pick<AlarmsStatus, 'open' | 'next_ms'>,
  now_ms: number,
): string {
  if (open === 0 || next_ms === null) return '';
  const count = `${open.toLocaleString('en')} ${open === 1 ? 'alarm' : 'alarms'}`;
  // Applications express "never" as a time beyond the range of Date.
  if (next_ms > MAX_TIME_MS) return `${count}, never due`;
  const [date = '', time = ''] = new Date(next_ms).toISOString().slice(0, -5).split('T');
  const when = Math.abs(next_ms - now_ms) < DAY_MS ? time : `${date} ${time}`;
  return `${count}, next at ${when} UTC`;
}

/** Lists problems with alarms, each with a remedy. */
export function alarmProblems({
  open,
  late_ms,
  is_heard: is_enabled,
  pending_bytes = 0,
  max_pending_bytes = 0,
}: AlarmsStatus): { readonly text: string; readonly advice: string }[] {
  if (max_pending_bytes > 0 && pending_bytes >= max_pending_bytes) {
    const limit = max_pending_bytes.toLocaleString('en');
    const text = `Pending alarms and calls have reached the limit of ${limit} bytes, so writes are refused.`;
    const advice = 'Writes resume when enough of them have completed, or with a higher --max-pending-bytes.';
    return [{ text, advice }];
  }
  if (open > 0 && !is_enabled) {
    const text =
      `${open === 1 ? 'An alarm is' : `${open.toLocaleString('en')} alarms are`} ` +
      'waiting for another version of the application.';
    const advice =
      'The active version does not support alarms (it does not ' +
      'set "later"). They fire once a version that does is active.';
    return [{ text, advice }];
  }
  if (late_ms < LONG_MS) return [];
  const text = `An alarm is overdue by ${Math.floor(late_ms / 1000)} seconds.`;
  return [
    {
      text,
      advice:
        'Alarms are delivered in order with requests, and the application has not responded to an earlier entry.',
    },
  ];
}
