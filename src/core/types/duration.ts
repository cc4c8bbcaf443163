/**
 * Durations in messages, tables and pages. They are here because the status page may import only the core.
 */
import { grouped } from './grouped.js';

const MINUTE_S = 60;
const HOUR_S = 60 * MINUTE_S;
const DAY_S = 24 * HOUR_S;

/**
 * Formats an age or a period, such as `90 s`, `3 min` or `2 days`. A unit is used from two of it upwards,
 * because `1 h` could be wrong by half.
 */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 2 * MINUTE_S) return `${seconds} s`;
  if (seconds < 2 * HOUR_S) return `${Math.round(seconds / MINUTE_S)} min`;
  if (seconds < 2 * DAY_S) return `${Math.round(seconds / HOUR_S)} h`;
  return `${Math.round(seconds / DAY_S)} days`;
}

/** Formats a measurement in which fractions of a second matter, such as `0.42 ms` or `1.5 s`. */
export function latencyText(ms: number): string {
  if (ms < 1000) return `${grouped(Number(ms.toPrecision(2)))} ms`;
  const seconds = ms / 1000;
  return `${grouped(Number(seconds.toFixed(seconds < 10 ? 1 : 0)))} s`;
}
