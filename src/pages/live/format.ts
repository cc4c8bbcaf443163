import { durationText } from '../../core/types/duration.js';
import { grouped } from '../../core/types/grouped.js';

export function ago(ms: number): string {
  return ms < 1000 ? 'now' : `${durationText(ms)} ago`;
}

export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 2 ** (10 * power);
  return `${grouped(Number(value.toPrecision(3)))} ${units[power] ?? ''}`;
}

export function number(value: number): string {
  return grouped(Number(value.toFixed(value < 10 ? 1 : 0)));
}
