import { createRequire } from 'node:module';
import type { ErrorObject, ValidateFunction } from 'ajv';
import { MESSAGE_NAMES, type MessageType } from '../../core/types/message.js';
import type { WireObject } from './normalise.js';

/**
 * The JSON Schemas of `schema/`, made into functions when the program was built (scripts/compile-schemas.js). They say what
 * `src/core/types/message.ts` does, as a test holds them to it and writes them (test/schema/agreement.test.ts): a message
 * that one of them lets through holds in every field of its type what is described there.
 */
export type Validator = ValidateFunction<WireObject>;

type Checks = Readonly<Record<keyof typeof MessageType | 'Message', Validator>>;

// What a command loads that reads no message is as little as can be. It is loaded once, whoever asks.
const require = createRequire(import.meta.url);
const checks = (): Checks => require('#checks') as Checks;

/** What checks `type` and the sender's address, whatever the type. */
export function envelopeValidator(): Validator {
  return checks().Message;
}

/** What checks the messages of a type. */
export function validatorOf(type: MessageType): Validator {
  return checks()[MESSAGE_NAMES[type] ?? 'Message'];
}

export type { ErrorObject };
