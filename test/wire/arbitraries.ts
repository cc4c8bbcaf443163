import * as fc from 'fast-check';
import type { Address } from '../../src/core/types/address.js';
import { NO_REQUEST, type Request } from '../../src/core/types/decree.js';
import type { Field, Fields } from '../../src/core/types/field.js';
import { clientId, NO_ROUND, requestNumber, round } from '../../src/core/types/ids.js';
import { MAX_ROUND } from '../../src/core/types/limits.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, type Message } from '../../src/core/types/message.js';
import { textOf } from '../../src/core/types/value.js';

/** Generators of messages of every type, for property tests. */

const counter = fc.oneof(fc.constantFrom(0, 1, Number.MAX_SAFE_INTEGER), fc.maxSafeNat());
const aRound = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: MAX_ROUND - 1 })).map(round);

/** Any sequence of UTF-16 code units, including lone surrogates, controls, separators and byte order marks. */
export const anyString = fc.oneof(
  fc.constant(''),
  fc
    .array(fc.integer({ min: 0, max: 0xffff }), { maxLength: 30 })
    .map((units) => String.fromCharCode(...units)),
  fc.string({ unit: 'binary' }),
  fc.constantFrom(
    '\u0000',
    '\u2028\u2029',
    '\ufeff',
    '😀',
    '\ud800',
    '\udc00\ud800',
    '"\\/',
    '\u001b[31m',
    'é漢',
  ),
);

/** Values of which half contain escapes and message fragments, as the values of JSON applications do. */
export const valueLike = fc.oneof(
  fc
    .array(
      fc.constantFrom(
        ...['a', ' ', '"', '\\', '\n', '\t', '\b', '}', '/', '~', '"}\n'],
        ...['},"entry":7', '","committed":7'],
      ),
    )
    .map((parts) => parts.join('')),
  anyString,
);

/** Up to three edits of a text: the positions, the inserted strings, and whether they replace a character. */
export const edits = fc.record({
  pieces: fc.array(
    fc.tuple(
      fc.nat(),
      fc.constantFrom('', '0', '1', '9', '"', '\\', ',', '}', '{', ' ', '\n', 'u', 'n', '-', 'é', '\u0000'),
    ),
    { minLength: 1, maxLength: 3 },
  ),
  replaces: fc.boolean(),
});

export function edited(
  text: string,
  { pieces, replaces }: { pieces: [number, string][]; replaces: boolean },
): string {
  for (const [position, piece] of pieces) {
    const at = position % (text.length + 1);
    text = text.slice(0, at) + piece + text.slice(replaces ? at + 1 : at);
  }
  // The round trip through UTF-8 replaces lone surrogates.
  return Buffer.from(text).toString();
}

export const anAddress: fc.Arbitrary<Address> = fc.record({
  address: fc
    .tuple(...Array.from({ length: 4 }, () => fc.integer({ min: 0, max: 255 })))
    .map((o) => o.join('.')),
  port: fc.integer({ min: 1, max: 65_535 }).map(String),
});

const aRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.constant(NO_REQUEST),
  fc.record({ id: counter.map(clientId), no: counter.map(requestNumber), noset: fc.boolean() }),
);

/** Generates any valid value of a field. */
function anyFieldValue(field: Field): fc.Arbitrary<unknown> {
  switch (field.kind) {
    case 'number':
      return field.most === Number.MAX_SAFE_INTEGER ? counter : fc.oneof(fc.constant(field.least), aRound);
    case 'flag':
      return fc.boolean();
    case 'text':
    case 'value':
      return anyString;
    case 'address':
      return fc.oneof(
        fc.constant(''),
        anAddress.map(({ address }) => address),
      );
    case 'host':
      return fc.oneof(
        fc.constantFrom('', 'db-1.example', '2001:db8::1'),
        anAddress.map(({ address }) => address),
      );
    case 'port':
      return fc.oneof(
        fc.constant(''),
        anAddress.map(({ port }) => port),
      );
    case 'request':
      return aRequest;
    case 'list':
      return fc.array(anyRecord(field.fields), { maxLength: 3 });
    case 'object':
      return anyRecord(field.fields).map((content) =>
        content.round === NO_ROUND ? { round: NO_ROUND, value: '', request: NO_REQUEST } : content,
      );
  }
}

/** Whether the value differs from its type's zero value. */
function isNonZero(content: unknown): boolean {
  return Array.isArray(content) ? content.length > 0 : Boolean(content);
}

function anyRecord(fields: Fields): fc.Arbitrary<Record<string, unknown>> {
  const content = Object.entries(fields).map(([name, field]) => {
    const any = anyFieldValue(field);
    return [name, 'optional' in field ? any.filter(isNonZero) : any] as const;
  });
  const requiredKeys = Object.keys(fields).filter((name) => !('optional' in (fields[name] ?? {})));
  return fc.record(Object.fromEntries(content), { requiredKeys, noNullPrototype: true });
}

/** One generator per message type, indexed by type number. */
export const messagesByType: readonly fc.Arbitrary<Message>[] = MESSAGE_NAMES.map((name) =>
  anyRecord(MESSAGES[name]).map((content) => {
    const message = { type: MessageType[name], ...content } as Message;
    if (message.type !== MessageType.Accepted) return message;
    return { ...message, preceding: Math.min(message.preceding, message.entry) };
  }),
);

export const anyMessage: fc.Arbitrary<Message> = fc.oneof(...messagesByType);

/** Returns the message with its value decoded to a string. */
export function parsed<M extends Message>(message: M): M {
  return 'value' in message ? { ...message, value: textOf(message.value) } : message;
}
