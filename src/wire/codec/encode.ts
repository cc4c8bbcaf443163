import type { Address } from '../../core/types/address.js';
import type { Request } from '../../core/types/decree.js';
import type { Field, Fields } from '../../core/types/field.js';
import {
  isPeerMessage,
  MESSAGE_NAMES,
  MESSAGES,
  MessageType,
  type Message,
} from '../../core/types/message.js';

/**
 * Encodes messages as JSON and omits zero values (spec.md, "Encoding"). Each type's writer is generated from
 * its description as an expression that names every field, because dynamic field lookup takes twice as long.
 * Every piece below starts with a comma or is empty.
 */

type Writer = (message: Message) => string;

const WRITERS: readonly Writer[] = MESSAGE_NAMES.map((type) => {
  const fields: Fields = MESSAGES[type];
  // The generated code contains only names and kinds from the description, never external input.
  // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call
  return new Function('text', 'request', 'object', `return (m) => ${pieces(fields)}`)(
    JSON.stringify,
    requestPieces,
    object,
  ) as Writer;
});

/** Returns the expression that encodes these fields of an object named `m`. */
function pieces(fields: Fields): string {
  const is_inside = fields.request?.kind === 'request' && fields.request.value;
  const written = Object.entries(fields).filter(([name]) => name !== 'value' || !is_inside);
  return ["''", ...written.map(([name, field]) => piece(name, field))].join(' + ');
}

function piece(name: string, field: Field): string {
  const held = `m.${name}`;
  const label = `',"${name}":'`;
  switch (field.kind) {
    case 'number':
      return `(${held} ? ${label} + ${held} : '')`;
    case 'flag':
      return `(${held} ? ${label} + true : '')`;
    case 'request': {
      const inside = `request(${held}, ${field.entry ? 'm.entry' : 0}, ${field.value ? 'm.value' : "''"})`;
      return field.required
        ? `${label} + object(${inside})`
        : `((r) => r && ${label} + object(r))(${inside})`;
    }
    case 'object':
      return `(${held} === undefined ? '' : ${label} + object(((m) => ${pieces(field.fields)})(${held})))`;
    case 'list':
      return `(${held}?.length ? ${label} + '[' + ${held}.map((m) => object(${pieces(field.fields)})).join() + ']' : '')`;
    default:
      return `(${held} ? ${label} + text(${held}) : '')`;
  }
}

function requestPieces({ id, no, noset }: Request, entry: number, value: string): string {
  // Fast path for a request in a session, the most common case.
  if (id !== 0 && no !== 0 && entry !== 0 && !noset && value === '') {
    return `,"id":${id},"no":${no},"entry":${entry}`;
  }
  return (
    (id === 0 ? '' : `,"id":${id}`) +
    (no === 0 ? '' : `,"no":${no}`) +
    (entry === 0 ? '' : `,"entry":${entry}`) +
    (noset ? ',"noset":true' : '') +
    (value === '' ? '' : `,"value":${JSON.stringify(value)}`)
  );
}

/** Wraps pieces in braces and drops the leading comma. */
function object(inside: string): string {
  return inside === '' ? '{}' : `{${inside.slice(1)}}`;
}

function senderPieces({ address, port }: Address): string {
  return `,"fromaddress":"${address}","fromport":"${port}"`;
}

/** Returns the prefix of a message from `from`, up to the first field of `request`. */
export function openingOf(type: MessageType, from: Address): string {
  return `{"type":${type}${senderPieces(from)},"request":{`;
}

/**
 * One message as one line of JSON, without the newline. `from` is the sender's own address: agents put it
 * into every message, clients may leave it out.
 */
export function encodeMessage(message: Message, from: Address | undefined): string {
  if (from === undefined && isPeerMessage(message)) {
    throw new Error(`${MESSAGE_NAMES[message.type] ?? 'a message'} between agents must name its sender`);
  }
  const { type } = message;
  const inside = (from === undefined ? '' : senderPieces(from)) + (WRITERS[type]?.(message) ?? '');
  return type === MessageType.Empty ? object(inside) : `{"type":${type}${inside}}`;
}
