import type { Address } from '../../core/types/address.js';
import { NO_REQUEST, type Request } from '../../core/types/decree.js';
import type { ErrorCode } from '../../core/types/errors.js';
import { MAX_LARGE_VALUE_COST } from '../../core/types/limits.js';
import { MESSAGE_NAMES, MessageType, type Message } from '../../core/types/message.js';
import { costOf, fitsLog } from '../../core/types/value.js';
import { findMisspeltType, findNearMiss } from './near-miss.js';
import { MAX_NESTING, nestsTooDeep } from './nesting.js';
import { contradiction, flatten, readableRequest, senderOf, type WireObject } from './normalise.js';
import { explainSyntax, explainViolation, quoteInput } from './refusal.js';
import { envelopeValidator, validatorOf } from './validators.js';

export { encodeMessage } from './encode.js';

/**
 * A message or a decoding error. On error, `request` holds the parsable part, so that the sender can
 * correlate the Error.
 */
export type Decoded =
  | { readonly ok: true; readonly message: Message; readonly from: Address | undefined }
  | { readonly ok: false; readonly code: ErrorCode; readonly text: string; readonly request: Request };

function refuse(code: ErrorCode, text: string, request: Request = NO_REQUEST): Decoded {
  return { ok: false, code, text, request };
}

/**
 * Decodes one JSON message (spec.md, "Encoding") from a range of `text`. Never throws: invalid input yields
 * an error that names the field and the reason.
 */
export function decodeMessage(text: string, start = 0, end = text.length): Decoded {
  const source = text.slice(start, end);
  if (nestsTooDeep(source)) return refuse('malformed', `nested more than ${MAX_NESTING} levels deep`);
  let parsed: unknown;
  try {
    parsed = JSON.parse(source);
  } catch (error) {
    return refuse('malformed', explainSyntax(error, source));
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    return refuse('malformed', `a message must be a JSON object, got ${quoteInput(parsed)}`);
  }
  return decodeObject(parsed);
}

function decodeObject(parsed: object): Decoded {
  const type = typeOf(parsed);
  const validate = type === undefined ? envelopeValidator() : validatorOf(type);
  if (!validate(parsed) || type === undefined) {
    const [error] = validate.errors ?? [];
    const name = type === undefined ? 'message' : (MESSAGE_NAMES[type] ?? 'message');
    const why = error === undefined ? 'not a message' : explainViolation(error, name);
    return refuse('malformed', why, readableRequest(parsed));
  }
  return decodeValid(type, parsed);
}

/** Returns the object's message type, where absent means 0; undefined if it is invalid. */
function typeOf(parsed: { readonly type?: unknown }): MessageType | undefined {
  const { type } = parsed;
  if (type === undefined) return MessageType.Empty;
  const known =
    typeof type === 'number' && Number.isInteger(type) && type >= 0 && type < MESSAGE_NAMES.length;
  return known ? ((type + 0) as MessageType) : undefined;
}

/**
 * Checks the rules that a schema cannot express: fields with several locations, a misspelt value, and the
 * maximum value size.
 */
function decodeValid(type: MessageType, wire: WireObject): Decoded {
  const contradicting = contradiction(type, wire);
  if (contradicting !== undefined) return refuse('malformed', contradicting, readableRequest(wire));
  const message = flatten(type, wire);
  const near_miss = nearMissOf(message, wire);
  if (near_miss !== undefined) return refuse('malformed', near_miss, readableRequest(wire));
  if (message.type === MessageType.ClientRequest && !fitsLog(message.value)) {
    const cost = costOf(message.value);
    const text = `request.value takes ${cost} bytes as JSON with worst-case escaping; the limit is ${MAX_LARGE_VALUE_COST}`;
    return refuse('value-too-large', text, message.request);
  }
  return { ok: true, message, from: senderOf(wire) };
}

function nearMissOf(message: Message, wire: WireObject): string | undefined {
  if (wire.type === undefined) return findMisspeltType(wire);
  return lacksValue(message) ? findNearMiss(message.type, wire) : undefined;
}

/** Whether a client or an application has sent no value where one would be used. A query has none. */
function lacksValue(message: Message): boolean {
  if (message.type === MessageType.AppResponse) return message.value === '';
  return message.type === MessageType.ClientRequest && !message.request.noset && message.value === '';
}
