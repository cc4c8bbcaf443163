import { createRequire } from 'node:module';
import type { ErrorObject, ValidateFunction } from 'ajv';
import { MESSAGE_NAMES, type MessageType } from '../../core/types/message.js';
import type { WireObject } from './normalise.js';

/**
 * The JSON Schemas of `schema/`, compiled at build time (scripts/compile-schemas.js).
 * test/project/schema/agreement.test.ts keeps them consistent with `src/core/types/message.ts`, so every field of a
 * validated message has its described type.
 */
export type Validator = ValidateFunction<WireObject>;

type Checks = Readonly<Record<keyof typeof MessageType | 'Message', Validator>>;

// Loaded on first use and cached, so that commands which decode no messages start quickly.
const require = createRequire(import.meta.url);
const checks = (): Checks => require('#checks') as Checks;

/** Returns the validator for `type` and the sender's address, which all messages share. */
export function envelopeValidator(): Validator {
  return checks().Message;
}

/** Returns the validator for messages of `type`. */
export function validatorOf(type: MessageType): Validator {
  return checks()[MESSAGE_NAMES[type] ?? 'Message'];
}

export type { ErrorObject };
