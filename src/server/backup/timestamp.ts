import { NO_REQUEST, type Decree } from '../../core/types/decree.js';
import { NO_CLIENT } from '../../core/types/ids.js';
import { systemEntryOf } from '../../core/types/system-entry.js';
import { textOf } from '../../core/types/value.js';

/**
 * A log entry that records the time for point-in-time restore (spec.md, "Backup timestamps"). It has no
 * session, so every release skips it. A time entry is not used instead, because the first one also enables
 * alarms and calls for all later entries.
 */
export function timestampEntry(time_ms: number): Decree {
  return { ...NO_REQUEST, value: JSON.stringify({ backup_ms: time_ms }) };
}

/**
 * A time entry that also serves as a timestamp. The cluster time never decreases, so it stays ahead of
 * `time_ms` after the clocks were corrected, and the entry then records both.
 */
export function withTimestamp(time_entry: Decree, time_ms: number): Decree {
  if ((timestampOf(time_entry) ?? 0) <= time_ms) return time_entry;
  return { ...time_entry, value: JSON.stringify({ backup_ms: time_ms, ...systemEntryOf(time_entry) }) };
}

/** Returns the time in a timestamp or a system entry; undefined for any other entry. */
export function timestampOf(decree: Decree): number | undefined {
  if (decree.id !== NO_CLIENT || decree.no !== 0 || decree.noset) return undefined;
  const digits = /^\{"backup_ms":(\d{1,15})[,}]/.exec(textOf(decree.value))?.[1];
  return digits === undefined ? systemEntryOf(decree)?.time_ms : Number(digits);
}
