import { poll } from '../../system/operations/harness/violation.js';
import { WAIT_TIMEOUT_MS } from '../../support/process.js';

/** docs/design/testing.md, "Careless operator test", describes each. */
export type ViolationKind =
  | 'lost-write'
  | 'corrupt-database'
  | 'replica-write'
  | 'destroyed-file'
  | 'unlisted-file'
  | 'withdrawn-file'
  | 'wrong-owner'
  | 'unavailable';

/** A fault in paxosd. Any other exception is a fault in the test or its environment. */
export class Violation extends Error {
  constructor(kind: ViolationKind, message: string) {
    super(`${kind}: ${message}`);
  }
}

/** Returns the first result of `probe` other than false and undefined. `describeFailure` is called at the timeout. */
export async function requireProgress<T>(
  probe: () => Promise<T | false | undefined>,
  describeFailure: () => string,
): Promise<T> {
  const result = await poll(probe, WAIT_TIMEOUT_MS);
  if (result === undefined) throw new Violation('unavailable', describeFailure());
  return result;
}
