import type { Suite } from '../harness/suite.js';
import { CLIENT_CHECKS } from './checks.js';
import { ClientHarness, type ClientOptions } from './harness.js';

export function clientSuite(options: ClientOptions): Suite<ClientHarness> {
  return { checks: CLIENT_CHECKS, open: () => ClientHarness.open(options) };
}
