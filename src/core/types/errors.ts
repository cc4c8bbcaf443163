/**
 * Every error that a client can receive, with its certainty (spec.md, "Errors").
 * - `definite`: the request was not executed and never will be.
 * - `unknown`: it may have been executed; retry with the same id and number.
 * - `executed`: it was executed, but its response cannot be delivered.
 */
export const ERROR_CODES = {
  malformed: 'definite',
  'line-too-long': 'definite',
  'not-allowed': 'definite',
  'not-connected': 'definite',
  'foreign-id': 'definite',
  'value-too-large': 'definite',
  'number-reused': 'definite',
  'too-many-requests': 'definite',
  'too-many-connections': 'definite',
  overloaded: 'definite',
  'no-leader': 'definite',
  'no-such-session': 'definite',
  idle: 'definite',
  'change-refused': 'definite',
  skipped: 'definite',
  'session-expired': 'unknown',
  'session-taken-over': 'unknown',
  'leadership-lost': 'unknown',
  timeout: 'unknown',
  'app-left': 'unknown',
  'not-known-chosen': 'unknown',
  compacted: 'unknown',
  stopping: 'unknown',
  'answer-too-large': 'executed',
  'answer-forgotten': 'executed',
} as const;

/** The part of an Error's text before the colon. */
export type ErrorCode = keyof typeof ERROR_CODES;
/** Whether a failed request was executed. See `ERROR_CODES`. */
export type Certainty = (typeof ERROR_CODES)[ErrorCode];

/** Formats the `error` field as `code: text`. */
export function errorText(code: ErrorCode, text: string): string {
  return `${code}: ${text}`;
}
