/**
 * Formats a message as a node sends it (spec.md, "Encoding"). The encoder in `src/wire` compiles its writers
 * with `new Function`, which the page's Content Security Policy forbids, so this module interprets the same
 * field descriptions. A test compares the two.
 */
import type { Address } from '../../src/core/types/address.js';
import type { Request } from '../../src/core/types/decree.js';
import type { Field, Fields } from '../../src/core/types/field.js';
import { MESSAGE_NAMES, MESSAGES, type Message } from '../../src/core/types/message.js';

type Values = Readonly<Record<string, unknown>>;

/** `from` is the sender's address, which clients omit. */
export function wireJson(message: Message, from: Address | undefined, indent = 0): string {
  const { type } = message;
  const fields: Fields = MESSAGES[MESSAGE_NAMES[type] ?? 'Empty'];
  const sender = { fromaddress: from?.address, fromport: from?.port };
  return JSON.stringify({ type, ...sender, ...objectOf(fields, { ...message }) }, undefined, indent);
}

function objectOf(fields: Fields, values: Values): Values {
  const is_value_in_request = fields.request?.kind === 'request' && fields.request.value;
  const written = Object.entries(fields).filter(([name]) => name !== 'value' || !is_value_in_request);
  return withoutZeros(
    Object.fromEntries(written.map(([name, field]) => [name, fieldOf(name, field, values)])),
  );
}

function fieldOf(name: string, field: Field, values: Values): unknown {
  const held = values[name];
  if (held === undefined) return undefined;
  switch (field.kind) {
    case 'request': {
      const { id, no, noset } = held as Request;
      const entry = field.entry && values['entry'];
      const request = withoutZeros({ id, no, entry, noset, value: field.value && values['value'] });
      return field.required || Object.keys(request).length > 0 ? request : undefined;
    }
    case 'object':
      return objectOf(field.fields, held as Values);
    case 'list': {
      const items = (held as readonly Values[]).map((item) => objectOf(field.fields, item));
      return items.length > 0 ? items : undefined;
    }
    default:
      return held;
  }
}

function withoutZeros(values: Values): Values {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => Boolean(value)));
}
