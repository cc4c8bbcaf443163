const SPANS = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const;

/** Formats a time in its largest whole unit, such as `3 minutes`. */
export function span(ms: number): string {
  const s = Math.round(ms / 1000);
  const [unit, length] = SPANS.find(([, least]) => s >= least) ?? SPANS[3];
  const count = Math.round(s / length);
  return `${count.toLocaleString('en')} ${unit}${count === 1 ? '' : 's'}`;
}
