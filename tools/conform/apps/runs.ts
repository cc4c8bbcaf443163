/** Steps that the checks of responses and of states share. */
import { Violation } from '../common/check.js';
import type { AppRun } from './app-run.js';
import type { AppHarness } from './harness.js';

/** Long enough for a clock with one-second resolution to advance. */
export const SECOND_MS = 1_100;

export function compare(
  values: readonly string[],
  expected: readonly string[],
  found: readonly string[],
  why: string,
): void {
  const index = expected.findIndex((answer, i) => answer !== found[i]);
  if (index < 0) return;
  const [first, second] = [expected[index], found[index]].map((answer) => JSON.stringify(answer));
  throw new Violation(
    `the application responded to ${JSON.stringify(values[index])} with ${first}, but with ${second} ${why}`,
  );
}

/** The first half of the values, and then all of them, because a repeated request often reveals the state. */
export function split(values: readonly string[]): { readonly saved: string[]; readonly rest: string[] } {
  const half = Math.floor(values.length / 2);
  return { saved: values.slice(0, half), rest: [...values.slice(half), ...values.slice(0, half)] };
}

/** Starts the application after a crash, and checks that its database has the last committed token. */
export async function resume(harness: AppHarness, token: string, entry: number): Promise<AppRun> {
  const app = await harness.start();
  const found = app.features?.resume;
  if (found !== token) {
    throw new Violation(
      `the application committed the token ${token}, but presented ${JSON.stringify(found)} after a crash. ` +
        'Store the token in the transaction of the changes, and commit only on request',
    );
  }
  await app.commit(token, entry);
  return app;
}
