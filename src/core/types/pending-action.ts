/**
 * An alarm or call that the application has scheduled and whose result it has not received yet (spec.md,
 * "Alarms").
 */
export type PendingAction = PendingAlarm | PendingCall;

/** A value to deliver to the application at a given time. */
export interface PendingAlarm {
  /** Identifies the action in the log entries that refer to it. */
  readonly key: string;
  readonly value: string;
  readonly at_ms: number;
}

/** An outbound call that the application has requested. */
export interface PendingCall {
  readonly key: string;
  readonly value: string;
  /** The name of the call target. */
  readonly name: string;
  /** Deadline after which the outcome is `unknown`; absent for no deadline. */
  readonly until_ms?: number;
  /**
   * The `begins` of the entry that logged the start of this call, or `BEGUN_BEFORE`; absent if not started.
   */
  readonly begun?: number;
}

/** Value of `begun` if another version or run of the application may have made this call. */
export const BEGUN_BEFORE = 0;

/** The `begins` of round 0, whose own number means `BEGUN_BEFORE` in every release. No round reaches it. */
const FIRST_ROUND_BEGINS = Number.MAX_SAFE_INTEGER;

/** Returns the `begins` with which the leader of a round logs the start of a call. */
export function beginsOfRound(round: number): number {
  return round === BEGUN_BEFORE ? FIRST_ROUND_BEGINS : round;
}

export function roundOfBegins(begins: number): number {
  return begins === FIRST_ROUND_BEGINS ? 0 : begins;
}

/** Returns the entry whose response requested the action with this key. */
export function entryOfKey(key: string): number {
  return Number.parseInt(key, 10);
}

export function isAlarm(action: PendingAction): action is PendingAlarm {
  return 'at_ms' in action;
}
