import { NO_REQUEST, type Decree } from './decree.js';
import { NO_CLIENT } from './ids.js';
import { textOf } from './value.js';

/** Possible outcomes of an outbound call. */
export const OUTCOMES = ['done', 'refused', 'unknown'] as const;

export type CallOutcome = (typeof OUTCOMES)[number];

/**
 * An entry that agents log on behalf of the application: the time, an alarm, or the start or result of a call
 * (spec.md, "Time"). It has no session and no number, so no client can write one, and agents that do not
 * support it ignore it.
 */
export interface SystemEntry {
  /** When the entry was logged, in milliseconds since 1970, UTC. */
  readonly time_ms: number;
  /** The key of the alarm or call: the entry whose response scheduled it, and 16 digits of a hash. */
  readonly of?: string;
  /** The outcome of a call. Absent if the entry fires an alarm or the deadline of a call. */
  readonly outcome?: CallOutcome;
  /** The response to a call. */
  readonly answer?: string;
  /** Identifies the round of the leader that is about to make the call (`beginsOfRound`). */
  readonly begins?: number;
  /**
   * In the first time entry: clients received the responses to the entries below this before the application
   * could make calls.
   */
  readonly calls_from?: number;
}

/** The largest time that a `Date` can represent. */
export const MAX_TIME_MS = 8.64e15;

export function decreeOfSystemEntry({
  time_ms,
  of,
  outcome,
  answer,
  begins,
  calls_from,
}: SystemEntry): Decree {
  return { ...NO_REQUEST, value: JSON.stringify({ time_ms, of, outcome, answer, begins, calls_from }) };
}

/** Parses a system entry; undefined for any other decree. */
export function systemEntryOf(decree: Decree): SystemEntry | undefined {
  if (decree.id !== NO_CLIENT || decree.no !== 0 || decree.noset) return undefined;
  let input: unknown;
  try {
    input = JSON.parse(textOf(decree.value));
  } catch {
    return undefined;
  }
  const { time_ms, of, outcome, answer, begins, calls_from } = (input ?? {}) as Readonly<
    Record<string, unknown>
  >;
  if (
    !isCount(time_ms) ||
    time_ms > MAX_TIME_MS ||
    !isAbsentOr(isText, of) ||
    !isAbsentOr(isOutcome, outcome)
  ) {
    return undefined;
  }
  if (!isAbsentOr(isText, answer) || ![begins, calls_from].every((one) => isAbsentOr(isCount, one))) {
    return undefined;
  }
  return {
    time_ms,
    ...(of !== undefined && { of }),
    ...(outcome !== undefined && { outcome }),
    ...(answer !== undefined && { answer }),
    ...(isCount(begins) && { begins }),
    ...(isCount(calls_from) && { calls_from }),
  };
}

function isAbsentOr<Of>(is: (input: unknown) => input is Of, input: unknown): input is Of | undefined {
  return input === undefined || is(input);
}

function isCount(input: unknown): input is number {
  return Number.isSafeInteger(input) && Number(input) >= 0;
}

function isText(input: unknown): input is string {
  return typeof input === 'string';
}

function isOutcome(input: unknown): input is CallOutcome {
  return OUTCOMES.some((outcome) => outcome === input);
}
