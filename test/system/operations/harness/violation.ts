import type { Probe } from '../../../support/process.js';
import { requireProgress } from '../../../support/violation.js';
import { TRANSITION_TIMEOUT_MS } from './timeouts.js';

/** The first four are the invariants. `recovery` and `procedure` prevent a cluster that does nothing from passing. */
export type ViolationKind =
  | 'lost-write'
  | 'destroyed-file'
  | 'false-readiness'
  | 'false-tolerance'
  | 'recovery'
  | 'procedure';

/** A transition that does not finish within this test's timeout is a violation. */
export function within<T>(kind: ViolationKind, failure: string, probe: Probe<T>): Promise<T> {
  return requireProgress(kind, probe, () => failure, TRANSITION_TIMEOUT_MS);
}
