/**
 * Selects the depth of the test run. `npm test` and `npm run test:system` run one of each group of similar tests, with
 * few iterations. `npm run test:faults` runs all tests; `-- --deep` or `FAULTS=deep` also increases the iterations. See
 * test/testing.md, "Running the checks".
 */
import { appendFileSync } from 'node:fs';

export const DEEP = process.env['FAULTS'] === 'deep';
export const EVERY = DEEP || process.env['FAULTS'] === 'every';

/**
 * Names the file in which the test runner counts the omitted slow tests, one per line. A file is needed because Mocha
 * loads the tests in several processes.
 */
export const OMITTED_VARIABLE = 'TEST_OMITTED_FILE';

const OMITTED_FILE = process.env[OMITTED_VARIABLE];

/** Far longer than any test of the deep run. */
const DEEP_TIMEOUT_MS = 60 * 60_000;

/** Enough for any test with few iterations on a busy machine. */
const SHORT_TIMEOUT_MS = 240_000;

/** The timeout of fault suites. An explicit fault count (`FAULTS_KEPT`) selects the long one. */
export const FAULTS_TIMEOUT_MS =
  DEEP || process.env['FAULTS_KEPT'] !== undefined ? DEEP_TIMEOUT_MS : SHORT_TIMEOUT_MS;

/** Chooses a parameter for the ordinary or the deep run. */
export function deep<T>(short: T, long: T): T {
  return DEEP ? long : short;
}

/** Returns the first `count` of several similar cases in CI, and all of them in `npm run test:faults`. */
export function some<T>(count: number, cases: readonly T[]): readonly T[] {
  return EVERY ? cases : cases.slice(0, count);
}

/** Declares a test that only `npm run test:faults` runs, because it is slow and similar to another. */
export function itSlow(title: string, body: (this: Mocha.Context) => unknown): void {
  if (EVERY) it(title, body);
  else noteOmitted(title);
}

/** Rows that only `npm run test:faults` runs. */
export function slowRows<T extends object>(rows: T): T | Record<string, never> {
  if (EVERY) return rows;
  for (const title of Object.keys(rows)) noteOmitted(title);
  return {};
}

function noteOmitted(title: string): void {
  if (OMITTED_FILE !== undefined) appendFileSync(OMITTED_FILE, `${JSON.stringify(title)}\n`);
}
