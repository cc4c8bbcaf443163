import type { Certainty } from 'paxosd/client';
import { json, type Answer } from '../routes.js';

/** The outcome of a request, before it is written as JSON or text; or a stream, which is written already. */
export type Outcome = Answered | Refused | { readonly stream: Answer };

export interface Answered {
  readonly value: string;
  /** Absent where nothing was asked of the log. */
  readonly entry?: number;
  /** By what the same request is asked again: `SESSION:NUMBER`. */
  readonly key?: string | undefined;
}

export interface Refused {
  readonly status: number;
  /** One of spec.md, "Errors", of the clients' own, or of `OWN_CODES`. */
  readonly code: string;
  readonly text: string;
  readonly certainty: Certainty;
  readonly key?: string | undefined;
  readonly headers?: Answer['headers'];
}

/** Codes that only HTTP has. All of them are definite but `other-application`, which a put may draw that was logged. */
export const OWN_CODES = [
  'no-such-key',
  'other-application',
  'wrong-method',
  'wrong-type',
  'too-slow',
] as const;

/** Where the code says more than the certainty does. */
const STATUS: Readonly<Record<string, number>> = {
  malformed: 400,
  'not-allowed': 403,
  'number-reused': 409,
  // Programs would send it again after 503, and end the application once more.
  skipped: 409,
  'no-such-session': 409,
  'session-expired': 409,
  'session-lost': 409,
  'line-too-long': 413,
  'value-too-large': 413,
};

/** Programs such as curl ask again by themselves after these. */
const PASSING: ReadonlySet<number> = new Set([503, 504]);

/**
 * The HTTP status of an error. Programs try again after 503 and 504, whatever they send. So an unknown outcome gets one of
 * these only if the request came with a key, and asking again is safe.
 */
export function statusOf(code: string, certainty: Certainty, has_key: boolean): number {
  const known = Object.hasOwn(STATUS, code) ? STATUS[code] : undefined;
  if (known !== undefined) return known;
  if (certainty === 'definite') return 503;
  if (certainty === 'executed') return 410;
  return has_key ? 504 : 409;
}

/** A refusal that nothing has come of. */
export function refused(status: number, code: string, text: string, headers?: Answer['headers']): Refused {
  return { status, code, text, certainty: 'definite', ...(headers && { headers }) };
}

/**
 * Writes an outcome as JSON, or as text if the client wants that: then the body is the value, to the byte, and the headers say
 * the rest.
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

/** Whether somebody asks for text, and not for JSON too. */
export function wantsText(accept: string | undefined): boolean {
  return accept !== undefined && /\btext\/plain\b/i.test(accept) && !/\bjson\b/i.test(accept);
}
