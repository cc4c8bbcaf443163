import type { Suite } from '../harness/suite.js';
import { APP_CHECKS } from './checks.js';
import { AppHarness, type AppOptions } from './harness.js';

export function appSuite(options: AppOptions): Suite<AppHarness> {
  return { checks: APP_CHECKS, open: () => Promise.resolve(new AppHarness(options)) };
}
