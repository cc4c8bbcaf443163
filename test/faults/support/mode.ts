/**
 * How much of the faults is run. `npm test` takes one of several tests that are much alike, in other directories too, with short sweeps;
 * `npm run test:faults` takes every test; with `-- --deep`, or `FAULTS=deep`, the sweeps are long as well. What is taken
 * in each form is in docs/explanation/testing.md, "Running the checks".
 */
export const DEEP = process.env['FAULTS'] === 'deep' || process.argv.includes('--deep');
export const EVERY = DEEP || process.env['FAULTS'] === 'every';

/** Much longer than what the longest of the deep sweeps takes. */
const DEEP_TIMEOUT_MS = 60 * 60_000;

/** Longer than any of these tests takes in its short form on a machine that does other things as well. */
const SHORT_TIMEOUT_MS = 240_000;

/** For `this.timeout` of suites with sweeps. Who says how many faults there are has the time for them. */
export const FAULTS_TIMEOUT_MS =
  DEEP || process.env['FAULTS_KEPT'] !== undefined ? DEEP_TIMEOUT_MS : SHORT_TIMEOUT_MS;

/** How long or wide something is to be, in the short form and in the deep one. */
export function deep<T>(short: T, long: T): T {
  return DEEP ? long : short;
}

/** The first `count` of some cases that are much alike, where not every test is taken. */
export function some<T>(count: number, cases: readonly T[]): readonly T[] {
  return EVERY ? cases : cases.slice(0, count);
}

/** `it`, for what is long and much like other tests, or a quick one elsewhere: left out where not every test is taken. */
export function itSlow(title: string, body: Mocha.AsyncFunc): void {
  if (EVERY) it(title, body);
}

/** Rows that are much like others, and left out where not every test is taken. */
export function slowRows<T extends object>(rows: T): T | Record<string, never> {
  return EVERY ? rows : {};
}
