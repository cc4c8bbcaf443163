import type { Certainty } from 'paxosd/client';
import { json, type Answer } from '../routes.js';

/** The outcome of a request before it is formatted as JSON or text, or an already formatted stream. */
export type Outcome = Answered | Refused | { readonly stream: Answer };

export interface Answered {
  readonly value: string;
  /** Absent if the request did not involve the log. */
  readonly entry?: number;
  /** The idempotency key for a retry: the client's own, or `SESSION:NUMBER`. */
  readonly key?: string | undefined;
}

export interface Refused {
  readonly status: number;
  /**
   * A code from spec.md, "Errors", from the client library, or one specific to HTTP (docs/openapi.json). The
   * latter are definite except `other-application`, which a put can return after it was logged.
   */
  readonly code: string;
  readonly text: string;
  readonly certainty: Certainty;
  readonly key?: string | undefined;
  readonly headers?: Answer['headers'];
}

/** Statuses for codes that are more specific than their certainty. */
const STATUS: Readonly<Record<string, number>> = {
  malformed: 400,
  'not-allowed': 403,
  'number-reused': 409,
  // Not 503, because clients would retry and crash the application again.
  skipped: 409,
  'no-such-session': 409,
  'session-expired': 409,
  'session-lost': 409,
  'line-too-long': 413,
  'value-too-large': 413,
};

/** Clients such as curl retry automatically after these statuses. */
const PASSING: ReadonlySet<number> = new Set([503, 504]);

/**
 * Returns the HTTP status of an error. Clients retry any request after 503 and 504, so an unknown outcome
 * gets one of these only if an idempotency key makes the retry safe.
 */
export function statusOf(code: string, certainty: Certainty, has_key: boolean): number {
  const known = Object.hasOwn(STATUS, code) ? STATUS[code] : undefined;
  if (known !== undefined) return known;
  if (certainty === 'definite') return 503;
  if (certainty === 'executed') return 410;
  return has_key ? 504 : 409;
}

/** Creates a definite refusal: the request had no effect. */
export function refused(status: number, code: string, text: string, headers?: Answer['headers']): Refused {
  return { status, code, text, certainty: 'definite', ...(headers && { headers }) };
}

/**
 * Formats an outcome as JSON or as text. In text form the body is exactly the value, and the metadata is in
 * the headers.
 */
export function write(outcome: Outcome, as_text: boolean): Answer {
  if ('stream' in outcome) return outcome.stream;
  const key: Answer['headers'] = outcome.key === undefined ? {} : { 'idempotency-key': outcome.key };
  const in_json = outcome.key === undefined ? {} : { idempotency_key: outcome.key };
  const text = (code: number, body: string, headers: Answer['headers']): Answer => ({
    code,
    type: 'text/plain; charset=utf-8',
    body,
    ...(headers && { headers }),
  });
  if ('status' in outcome) {
    const { status, code, certainty } = outcome;
    const error = outcome.text === '' ? code : `${code}: ${outcome.text}`;
    const later: Answer['headers'] = PASSING.has(status) ? { 'retry-after': '1' } : {};
    const headers = { ...outcome.headers, ...later, ...key, 'paxosd-certainty': certainty };
    if (as_text) return text(status, `${error}\n`, headers);
    return json(status, { error, code, certainty, ...in_json }, headers);
  }
  const { value, entry } = outcome;
  const at: Answer['headers'] = entry === undefined ? {} : { 'paxosd-entry': String(entry) };
  const headers = { ...key, ...at };
  if (as_text) return text(200, value, headers);
  return json(200, { value, ...(entry !== undefined && { entry }), ...in_json }, headers);
}

/** Whether the client accepts text but not JSON. */
export function wantsText(accept: string | undefined): boolean {
  return accept !== undefined && /\btext\/plain\b/i.test(accept) && !/\bjson\b/i.test(accept);
}
