import type { Address } from '../../core/types/address.js';
import type { Fields } from '../../core/types/field.js';
import { MESSAGE_NAMES, MESSAGES, MessageType } from '../../core/types/message.js';
import { openingOf } from '../codec/encode.js';

/**
 * The fixed byte layout of a typical message with a value: the literal bytes between its numbers and the
 * value. `raw-reader.ts` and `message-writer.ts` use it to read and write messages without decoding the
 * value. A template requires a request number and non-zero values for its other fields. Any other form is
 * left to the codec.
 */
export interface MessageTemplate<Type extends MessageType = MessageType> {
  readonly type: Type;
  readonly from: Address | undefined;
  /** The bytes before the first number, which is the session id or, without one, the request number. */
  readonly opening: Buffer;
  readonly has_id: boolean;
  /** Where `entry` occurs: in `request` and at the top level, at the top level only, or not at all. */
  readonly entry: 'twice' | 'once' | 'never';
  readonly has_round: boolean;
  /** The label of the numeric field after the value. Like the round, the field is omitted if zero. */
  readonly last: Buffer | undefined;
  readonly end: Buffer;
  /** The ending of a read; absent if the type has no reads. */
  readonly end_of_read?: Buffer;
}

export const NUMBER = Buffer.from(',"no":');
export const INSIDE = Buffer.from(',"entry":');
export const OUTSIDE = Buffer.from('},"entry":');
export const ROUND = Buffer.from(',"round":');
export const VALUE = Buffer.from(',"value":');

/**
 * Returns the template that matches `encodeMessage` for a type with a value and an entry, prefixed with
 * `before`. `first` is the first field of its request, which is `no` without a session.
 */
export function templateOf<Type extends MessageType>(
  type: Type,
  from: Address,
  before = '',
  first: 'id' | 'no' = 'id',
): MessageTemplate<Type> {
  const fields: Fields = MESSAGES[MESSAGE_NAMES[type] ?? 'Empty'];
  // A message with an optional field does not match the template.
  const last = Object.keys(fields).findLast((name) => !('optional' in (fields[name] ?? {}))) ?? '';
  return {
    type,
    from,
    opening: Buffer.from(`${before}${openingOf(type, from)}"${first}":`),
    has_id: first === 'id',
    entry: 'twice',
    has_round: 'round' in fields,
    last: last === 'value' || last === '' ? undefined : Buffer.from(`,"${last}":`),
    end: Buffer.from('}'),
  };
}

export type TypeToNode = typeof MessageType.ClientRequest | typeof MessageType.AppResponse;

/** Returns the template of a message from a client or application, which has no sender fields. */
function templateToNode(
  type: TypeToNode,
  first: 'id' | 'no',
  entry: 'once' | 'never',
): MessageTemplate<TypeToNode> {
  return {
    type,
    from: undefined,
    opening: Buffer.from(`{"type":${type},"request":{"${first}":`),
    has_id: first === 'id',
    entry,
    has_round: false,
    last: undefined,
    // A value inside `request` is its last field.
    end: Buffer.from(entry === 'never' ? '}}' : '}'),
    end_of_read: Buffer.from(entry === 'never' ? '},"read":true}' : ',"read":true}'),
  };
}

export const TEMPLATES_TO_NODE: readonly MessageTemplate<TypeToNode>[] = [
  templateToNode(MessageType.ClientRequest, 'no', 'never'),
  templateToNode(MessageType.ClientRequest, 'id', 'never'),
  templateToNode(MessageType.AppResponse, 'id', 'once'),
  templateToNode(MessageType.AppResponse, 'no', 'once'),
];
