/** Members send a greeting at least once per second, so a healthy one is always shown as "now". */
const NOW_MS = 1_500;

/** Formats an age or a duration. */
export function agoText(ms: number | null): string {
  if (ms === null) return 'never';
  if (ms < NOW_MS) return 'now';
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}
