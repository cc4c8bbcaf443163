const MINUTE_S = 60;
const HOUR_S = 60 * MINUTE_S;
const DAY_S = 24 * HOUR_S;

/** Formats a duration in the largest suitable unit. */
export function span(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < MINUTE_S) return `${seconds} s`;
  if (seconds < HOUR_S) return `${Math.floor(seconds / MINUTE_S)} min`;
  if (seconds < 2 * DAY_S) return `${Math.floor(seconds / HOUR_S)} h`;
  return `${Math.floor(seconds / DAY_S)} days`;
}

export function ago(ms: number): string {
  return ms < 1000 ? 'now' : `${span(ms)} ago`;
}

export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 2 ** (10 * power);
  return `${value.toLocaleString('en', { maximumSignificantDigits: 3 })} ${units[power] ?? ''}`;
}

export function number(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });
}

export function duration(ms: number): string {
  return ms < 1000
    ? `${ms.toLocaleString('en', { maximumSignificantDigits: 2 })} ms`
    : `${number(ms / 1000)} s`;
}
