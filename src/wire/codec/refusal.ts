import { describeError } from '../../common/errors.js';
import { containsSecret } from '../../common/secrets.js';
import type { ErrorObject } from './validators.js';

/**
 * Error texts for rejected input (spec.md, "Errors"): the field, the expected form and the actual value. They
 * are sent to the client and logged, so input is never echoed raw. Long values are truncated, and everything
 * except printable ASCII is escaped to prevent terminal injection. Input that contains a key or token is not
 * echoed at all.
 */

/** Maximum length of an echoed value, enough to recognize it. */
const MAX_QUOTED_LENGTH = 40;

/** Maximum length of an echoed JSON parser message. */
const MAX_EXPLANATION_LENGTH = 120;

/** Escapes everything except printable ASCII as \uXXXX. */
function printable(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Returns a short, safely printable form of an input value. */
export function quoteInput(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'an array';
  if (typeof value === 'object') return 'an object';
  if (typeof value !== 'string') return `${value as number | boolean}`;
  if (containsSecret(value)) return 'a string that contains a secret';
  if (value.length <= MAX_QUOTED_LENGTH) return printable(JSON.stringify(value));
  const start = JSON.stringify(value.slice(0, MAX_QUOTED_LENGTH)).slice(0, -1);
  return `${printable(start)}…" (${value.length} characters)`;
}

/** Describes an error from JSON.parse. */
export function explainSyntax(error: unknown, source: string): string {
  if (containsSecret(source)) return 'not JSON; the input contains a secret and is not shown';
  const text = describeError(error);
  const rest = text.length > MAX_EXPLANATION_LENGTH ? '…' : '';
  return `not JSON: ${printable(text.slice(0, MAX_EXPLANATION_LENGTH))}${rest}`;
}

interface Constraint {
  readonly type: 'integer' | 'boolean' | 'object' | 'array' | 'string';
  readonly title?: string;
  readonly minimum?: number;
  readonly maximum?: number;
}

/** Describes the values that a schema permits. */
function describeConstraint({ type, title, minimum, maximum }: Constraint): string {
  switch (type) {
    case 'integer':
      return `an integer from ${minimum ?? 0} to ${maximum ?? Number.MAX_SAFE_INTEGER}`;
    case 'boolean':
      return 'true or false';
    case 'object':
      return 'an object';
    case 'array':
      return 'a list';
    case 'string':
      return title ?? 'a string';
  }
}

/** Converts `/request/no` to `request.no`. The protocol's field names need no unescaping. */
function fieldOf(instancePath: string): string {
  return instancePath.slice(1).replaceAll('/', '.');
}

/** Describes a validation error in a message of the type `name`. */
export function explainViolation(error: ErrorObject, name: string): string {
  const field = fieldOf(error.instancePath);
  if (error.keyword === 'required') {
    const { missingProperty } = error.params as { missingProperty: string };
    const missing = field === '' ? missingProperty : `${field}.${missingProperty}`;
    return `${missing} is missing: every ${name} carries it`;
  }
  return `${field} must be ${describeConstraint(error.parentSchema as Constraint)}, got ${quoteInput(error.data)}`;
}
