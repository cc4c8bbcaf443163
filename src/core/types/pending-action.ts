/** What a program has wished and hasn't heard of yet (spec.md, "Alarms"). */
export type PendingAction = PendingAlarm | PendingCall;

/** A value that the program wants to hear at a time. */
export interface PendingAlarm {
  /** Entries of the log that are about it name it so. */
  readonly key: string;
  readonly value: string;
  readonly at_ms: number;
}

/** Something that the program wants to have done. */
export interface PendingCall {
  readonly key: string;
  readonly value: string;
  /** What is to be called. */
  readonly name: string;
  /** After that the program takes it for `unknown`; absent: it waits. */
  readonly until_ms?: number;
  /** The round of the leader that has said that it begins it; absent: none has. */
  readonly begun?: number;
}

/** In `begun`: nobody knows whether the version of the program that decided before has had this done. No leader has that round. */
export const BEGUN_BEFORE = 0;

export function isAlarm(action: PendingAction): action is PendingAlarm {
  return 'at_ms' in action;
}
