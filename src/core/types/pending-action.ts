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
  /** The round of the leader that logged the start of this call; absent if none has. */
  readonly begun?: number;
}

/** Value of `begun` if the previously active version may have made this call. No leader has this round. */
export const BEGUN_BEFORE = 0;

export function isAlarm(action: PendingAction): action is PendingAlarm {
  return 'at_ms' in action;
}
