import { MessageType, type Message } from '../../../src/core/types/message.js';
import { InputReader } from '../../../src/wire/bytes/raw-reader.js';
import { decodeMessage, encodeMessage, type Decoded } from '../../../src/wire/codec/codec.js';
import { MAX_NESTING } from '../../../src/wire/codec/nesting.js';
import { Finding, type Outcome } from './target.js';

/** An error text may contain only printable ASCII and the ellipsis of a truncation. */
const PRINTABLE = /^[\x20-\x7e…]+$/;

/** Longer error texts would themselves burden the log. */
const MAX_REFUSAL_LENGTH = 400;

const ZEROS: Readonly<Record<string, unknown>> = { string: '', boolean: false };

type Fields = Readonly<Record<string, unknown>>;

function must(holds: boolean, kind: string, detail: () => string): asserts holds {
  if (!holds) throw new Finding(kind, detail());
}

/** Returns the nesting depth of a parsed value, without recursion. */
function depthOf(value: unknown): number {
  let depth = 0;
  let level: unknown[] = [value];
  while ((level = level.filter((one) => typeof one === 'object' && one !== null)).length > 0) {
    depth++;
    level = level.flatMap((one): unknown[] => Object.values(one as Fields));
  }
  return depth;
}

function own(parsed: unknown, name: string): unknown {
  if (typeof parsed !== 'object' || parsed === null || !Object.hasOwn(parsed, name)) return undefined;
  return (parsed as Fields)[name];
}

/** Returns the expected value of a field, derived only from JSON.parse and the specification. */
function expected(parsed: unknown, message: Message, name: string): unknown {
  const request = own(parsed, 'request');
  switch (name) {
    case 'type':
      return own(parsed, 'type') ?? 0;
    case 'entry':
      return own(parsed, 'entry') ?? own(request, 'entry') ?? 0;
    case 'request':
      return requestOf(request);
    case 'roundvalue':
      return roundValueOf(own(parsed, 'roundvalue'));
    case 'value': {
      const inside = message.type === MessageType.ClientRequest ? ['value', 'val'] : [];
      const copies = [...inside.map((field) => own(request, field)), own(parsed, 'value')];
      return copies.find((copy) => copy !== undefined && copy !== '') ?? '';
    }
    default:
      return plainOf(parsed, message, name);
  }
}

/** Returns the field from the input, or the zero value of its type. Recurses into objects and arrays. */
function plainOf(input: unknown, is: unknown, name: string): unknown {
  const [inner, found] = [own(input, name), own(is, name)];
  if (Array.isArray(found)) return found.map((_one, i) => plainOf(inner, found, String(i)));
  if (typeof found === 'object' && found !== null) {
    return Object.fromEntries(Object.keys(found).map((field) => [field, plainOf(inner, found, field)]));
  }
  return inner ?? ZEROS[typeof found] ?? 0;
}

function requestOf(request: unknown): object {
  const [id, no, noset] = ['id', 'no', 'noset'].map((name) => own(request, name));
  return { id: id ?? 0, no: no ?? 0, noset: noset ?? false };
}

function roundValueOf(parsed: unknown): object {
  const round = own(parsed, 'round') ?? 0;
  if (round === -1) return { round, value: '', request: requestOf(undefined) };
  return { round, value: own(parsed, 'value') ?? '', request: requestOf(own(parsed, 'request')) };
}

/** Serializes for comparison: −0 equals 0, and strings keep their code units. */
function textOf(value: unknown): string {
  return JSON.stringify(value);
}

function parse(text: string): { readonly value: unknown } | undefined {
  try {
    return { value: JSON.parse(text) as unknown };
  } catch {
    return undefined;
  }
}

/**
 * Checks the decoder against JSON.parse. Invalid JSON, non-objects and excessive nesting must be rejected. An accepted
 * message must match the text in every field and survive a round trip.
 */
export function checkText(text: string): Outcome {
  const decoded = decodeMessage(text);
  const bytes = Buffer.from(text);
  const late = new InputReader().read(bytes, 0, bytes.length);
  const is_same = late === undefined || (decoded.ok && textOf(late) === textOf(decoded.message));
  must(is_same, 'the fast path disagrees with the codec', () => textOf([text, decoded, late]));
  if (!decoded.ok) return checkRefusal(decoded);
  const parsed = parse(text);
  must(parsed !== undefined, 'invalid JSON is accepted', () => textOf(text));
  const { value } = parsed;
  const is_object = typeof value === 'object' && value !== null && !Array.isArray(value);
  must(is_object, 'a non-object is accepted', () => textOf(text));
  must(depthOf(value) <= MAX_NESTING, 'excessive nesting is accepted', () => textOf(text));
  const { message, from } = decoded;
  for (const [name, is] of Object.entries(message as unknown as Fields)) {
    const should_be = expected(value, message, name);
    must(textOf(is) === textOf(should_be), `${name} is decoded incorrectly`, () =>
      textOf({ text, is, should_be }),
    );
  }
  const again = decodeMessage(encodeMessage(message, from));
  must(textOf(again) === textOf(decoded), 'the round trip changes the message', () =>
    textOf({ text, again }),
  );
  return {
    codes: ['accepted'],
    signature: `${message.type} ${Object.keys(value).sort().join()}`,
    isAccepted: true,
  };
}

function checkRefusal({ code, text }: Extract<Decoded, { ok: false }>): Outcome {
  const is_plain = PRINTABLE.test(text) && text.length <= MAX_REFUSAL_LENGTH;
  must(is_plain, 'an error text is unprintable or too long', () => textOf(text));
  return {
    codes: [code],
    signature: `${code} ${text.replace(/"(?:[^"\\]|\\.)*"|-?\d+/g, '#').slice(0, 80)}`,
    isAccepted: false,
  };
}
