import type { Address } from '../../core/types/address.js';
import { NO_REQUEST, type Request } from '../../core/types/decree.js';
import type { Field, Fields } from '../../core/types/field.js';
import { clientId, NO_ROUND, requestNumber } from '../../core/types/ids.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, type Message } from '../../core/types/message.js';
import { NOTHING } from '../../core/types/leadership-check.js';

/**
 * Converts a validated wire message to the core's normalized form (spec.md, "Encoding"). Every object is
 * rebuilt from the described fields, so no parsed object or unknown key reaches the core.
 */

/**
 * A validated result of JSON.parse. Only the fields of its own type are validated; other keys may hold
 * anything and must not be read.
 */
export type WireObject = Readonly<Record<string, unknown>>;

/** Returns a numeric field's value. An absent field and −0 become 0. */
function numberOf(raw: unknown): number {
  return raw === undefined ? 0 : (raw as number) + 0;
}

/**
 * Returns a description if the two locations of a field disagree. `entry` may be at the top level, in
 * `request` or both, and two present copies must be equal. A client's value may be in `request.value`,
 * `request.val` and `value`, but an empty copy is ignored, because encoders that write zero values send one.
 */
export function contradiction(type: MessageType, wire: WireObject): string | undefined {
  const fields: Fields = MESSAGES[MESSAGE_NAMES[type] ?? 'Empty'];
  // In a type without `entry`, it is an unknown field.
  if (fields.entry === undefined) return undefined;
  const inside = wire.request as WireObject | undefined;
  const [outer_entry, inner_entry] = [wire.entry, inside?.entry] as (number | undefined)[];
  if (outer_entry !== undefined && inner_entry !== undefined && outer_entry !== inner_entry) {
    return `entry is ${outer_entry} but request.entry is ${inner_entry}; they must be equal`;
  }
  const entry = numberOf(outer_entry ?? inner_entry);
  const preceding = numberOf(wire.preceding);
  if (type === MessageType.Accepted && preceding > entry) {
    return `preceding is ${preceding}, but there are only ${entry} entries before this one`;
  }
  if (type !== MessageType.ClientRequest) return undefined;
  return (
    difference('value', wire.value, 'request.value', inside?.value) ??
    difference('request.val', inside?.val, 'request.value', inside?.value) ??
    difference('value', wire.value, 'request.val', inside?.val)
  );
}

function difference(name: string, value: unknown, other_name: string, other: unknown): string | undefined {
  if (!value || !other || value === other) return undefined;
  return `${name} and ${other_name} differ; send only ${other_name}`;
}

type Reader = (wire: WireObject) => Message;

/**
 * Generated from the descriptions, like the writers, because dynamic field lookup slows down as a type gains
 * fields.
 */
const READERS: readonly Reader[] = MESSAGE_NAMES.map((name, type) => {
  const fields = Object.entries<Field>(MESSAGES[name]);
  const lines = fields.map(([field, description], i) => readerOf(type as MessageType, field, description, i));
  const body = `return (wire) => { const inside = wire.request, m = { type: ${type} }; let raw; ${lines.join(' ')} return m; }`;
  // The generated code contains only names and kinds from the description, never external input.
  // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call
  return new Function('held', 'fields', body)(
    held,
    fields.map(([, field]) => field),
  ) as Reader;
});

/** Returns the statements that read field number `i`. */
function readerOf(type: MessageType, name: string, field: Field, i: number): string {
  let raw = `wire.${name}`;
  if (name === 'entry') raw = '(wire.entry ?? inside?.entry)';
  if (name === 'value' && type === MessageType.ClientRequest) {
    raw = '(inside?.value || inside?.val || wire.value)';
  }
  const plain: Partial<Record<Field['kind'], string>> = { number: '(raw ?? 0) + 0', flag: 'raw ?? false' };
  const is_text = !['request', 'object', 'list'].includes(field.kind);
  const read = plain[field.kind] ?? (is_text ? "raw ?? ''" : `held(fields[${i}], raw)`);
  // An optional field with its zero value is treated as absent.
  const there = field.kind === 'list' ? 'raw?.length' : 'raw';
  return `raw = ${raw}; ${'optional' in field ? `if (${there}) ` : ''}m.${name} = ${read};`;
}

/** Normalizes a message that has passed its validator and `contradiction`. */
export function flatten(type: MessageType, wire: WireObject): Message {
  const read = READERS[type];
  if (read === undefined) throw new Error(`there is no message of type ${type}`);
  return read(wire);
}

function isPresent(raw: unknown): boolean {
  return Boolean(raw) && !(Array.isArray(raw) && raw.length === 0);
}

/** Returns a field's value, or its zero value if it is absent. */
function held(field: Field, raw: unknown): unknown {
  switch (field.kind) {
    case 'number':
      return numberOf(raw);
    case 'flag':
      return raw ?? false;
    case 'request':
      return requestOf(raw as WireObject | undefined);
    case 'object':
      return objectOf(field.fields, raw as WireObject);
    case 'list':
      return ((raw ?? []) as WireObject[]).map((one) => objectOf(field.fields, one));
    default:
      return raw ?? '';
  }
}

function requestOf(raw: WireObject | undefined): Request {
  if (raw === undefined) return NO_REQUEST;
  const { id, no, noset } = raw;
  return { id: clientId(numberOf(id)), no: requestNumber(numberOf(no)), noset: noset === true };
}

function objectOf(fields: Fields, raw: WireObject): object {
  // Use one canonical object for round −1, so that no caller can read a value from it.
  if ('round' in fields && raw.round === NO_ROUND) return NOTHING;
  const object: Record<string, unknown> = {};
  for (const name in fields) {
    const field = fields[name] as Field;
    const value = raw[name];
    if (isPresent(value) || !('optional' in field)) object[name] = held(field, value);
  }
  return object;
}

/** Returns the sender, if the message has both its address and its port. */
export function senderOf({ fromaddress, fromport }: WireObject): Address | undefined {
  if (!fromaddress || !fromport) return undefined;
  return { address: fromaddress as string, port: fromport as string };
}

/**
 * Extracts `request` from a rejected message as far as possible, so that the Error can name it (spec.md,
 * "Errors"). Accepts any result of JSON.parse.
 */
export function readableRequest(parsed: unknown): Request {
  const request = own(parsed, 'request');
  const id = own(request, 'id') ?? 0;
  const no = own(request, 'no') ?? 0;
  if (!isCounter(id) || !isCounter(no)) return NO_REQUEST;
  return { id: clientId(id + 0), no: requestNumber(no + 0), noset: own(request, 'noset') === true };
}

function own(parsed: unknown, name: string): unknown {
  if (typeof parsed !== 'object' || parsed === null || !Object.hasOwn(parsed, name)) return undefined;
  return (parsed as WireObject)[name];
}

function isCounter(n: unknown): n is number {
  return typeof n === 'number' && Number.isSafeInteger(n) && n >= 0;
}
