import { setTimeout as delay } from 'node:timers/promises';
import { TRANSITION_TIMEOUT_MS } from './timeouts.js';

const POLL_INTERVAL_MS = 50;

/** The first four are the invariants. `recovery` and `procedure` prevent a cluster that does nothing from passing. */
export type ViolationKind =
  | 'lost-write'
  | 'destroyed-file'
  | 'false-readiness'
  | 'false-tolerance'
  | 'recovery'
  | 'procedure';

/** A fault in paxosd. Any other exception is a fault in the test or its environment. */
export class Violation extends Error {
  constructor(kind: ViolationKind, message: string) {
    super(`${kind}: ${message}`);
  }
}

type Probe<T> = () => T | false | undefined | Promise<T | false | undefined>;

/** Returns the first result of `probe` other than false and undefined, or undefined after the timeout. */
export async function poll<T>(probe: Probe<T>, timeout_ms: number): Promise<T | undefined> {
  const deadline_ms = performance.now() + timeout_ms;
  for (;;) {
    const result = await probe();
    if (result !== undefined && result !== false) return result;
    if (performance.now() >= deadline_ms) return undefined;
    await delay(POLL_INTERVAL_MS);
  }
}

/** Like `poll`, but a transition that does not finish in time is a violation. */
export async function within<T>(kind: ViolationKind, failure: string, probe: Probe<T>): Promise<T> {
  const result = await poll(probe, TRANSITION_TIMEOUT_MS);
  if (result === undefined) throw new Violation(kind, `${failure} (waited ${TRANSITION_TIMEOUT_MS} ms)`);
  return result;
}
