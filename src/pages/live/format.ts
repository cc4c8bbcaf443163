import { durationText } from '../../core/types/duration.js';

export function ago(ms: number): string {
  return ms < 1000 ? 'now' : `${durationText(ms)} ago`;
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
