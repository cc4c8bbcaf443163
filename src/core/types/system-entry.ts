import { NO_REQUEST, type Decree } from './decree.js';
import { NO_CLIENT } from './ids.js';
import { textOf } from './value.js';

/** What became of something that an application had called. */
export const OUTCOMES = ['done', 'refused', 'unknown'] as const;

export type CallOutcome = (typeof OUTCOMES)[number];

/**
 * What agents log on behalf of an application: the time, and what the application says to itself (spec.md, "Time"). Such an entry
 * belongs to no session and has no number, so that no client can write one, and agents that don't know it pass it over.
 */
export interface SystemEntry {
  /** When the entry was logged, in milliseconds since 1970, UTC. */
  readonly time_ms: number;
  /** The name of the wish that this is about: the entry whose answer had it, and 16 digits of a hash. */
  readonly of?: string;
  /** Of a call; absent where its time, or an alarm's, has come. */
  readonly outcome?: CallOutcome;
  /** Of a call: what it answered. */
  readonly answer?: string;
  /** Of a call that may be made once only: the round of the leader that is about to make it. */
  readonly begins?: number;
  /** Of the first one: clients were answered the entries below this before their application could call anybody. */
  readonly calls_from?: number;
}

/** The last moment that a calendar knows. */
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

/** What a decree says of the time; undefined for any other. */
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
  )
    return undefined;
  if (!isAbsentOr(isText, answer) || ![begins, calls_from].every((one) => isAbsentOr(isCount, one)))
    return undefined;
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
