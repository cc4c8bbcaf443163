import type { Suite } from '../harness/suite.js';
import { APP_CHECKS } from './checks.js';
import { AppHarness, type AppOptions, type InitialState } from './harness.js';

export function appSuite(options: AppOptions): Suite<AppHarness> {
  const initial: InitialState = {};
  let last_turn = Promise.resolve();
  /** The runs of an application share its database, so the checks of one that has a database take turns. */
  const open = async (): Promise<AppHarness> => {
    const previous = last_turn;
    let release = (): void => undefined;
    last_turn = new Promise((resolve) => (release = resolve));
    await previous;
    if (initial.commits === false) release();
    return new AppHarness(options, initial, release);
  };
  return { checks: APP_CHECKS, open };
}
