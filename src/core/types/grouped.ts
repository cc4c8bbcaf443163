/**
 * Formats a number with commas between its thousands. `toLocaleString` would first load the locale's data, which takes
 * an eighth of the time of `paxosd status`.
 */
export function grouped(value: number): string {
  return String(value).replace(/\d+/, (whole) => whole.replaceAll(/\B(?=(\d{3})+$)/g, ','));
}
