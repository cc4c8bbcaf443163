import type { Address } from '../../core/types/address.js';
import { NO_REQUEST, type Request } from '../../core/types/decree.js';
import type { Field, Fields } from '../../core/types/field.js';
import { clientId, NO_ROUND, requestNumber } from '../../core/types/ids.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, type Message } from '../../core/types/message.js';
import { NOTHING } from '../../core/types/leadership-check.js';

/**
 * From a validated message of the wire to the flat, complete one of the core (spec.md, "Encoding"). Every object is
 * built afresh, field by field as they are described: nothing that was parsed goes any further, whatever keys it has.
 */

/**
 * What JSON.parse gave, once a validator has passed it. Only the fields of its own type have been checked: under the
 * name of any other there may be anything, and nobody may look.
 */
export type WireObject = Readonly<Record<string, unknown>>;

/** The number of a field; absent is 0, and so is −0. */
function numberOf(said: unknown): number {
  return said === undefined ? 0 : (said as number) + 0;
}

/**
 * Why the two places of a field contradict each other, or undefined. `entry` stands at the top level, in `request`, or
 * in both; an absent one is unspecified, so the two that are there must be equal. A client's value may stand in both as
 * well, but there an empty one doesn't object: encoders that spell zero values out would send it.
 */
export function contradiction(type: MessageType, wire: WireObject): string | undefined {
  const fields: Fields = MESSAGES[MESSAGE_NAMES[type] ?? 'Empty'];
  // Where nobody speaks of an entry it is an unknown field.
  if (fields.entry === undefined) return undefined;
  const inside = wire.request as WireObject | undefined;
  const [outer_entry, inner_entry] = [wire.entry, inside?.entry] as (number | undefined)[];
  if (outer_entry !== undefined && inner_entry !== undefined && outer_entry !== inner_entry) {
    return `entry is ${outer_entry} but request.entry is ${inner_entry}: where both stand they must be equal`;
  }
  const [entry, preceding] = [numberOf(outer_entry ?? inner_entry), numberOf(wire.preceding)];
  if (type === MessageType.Accepted && preceding > entry) {
    return `preceding is ${preceding}, and there are only ${entry} entries before this one`;
  }
  if (type !== MessageType.ClientRequest) return undefined;
  const [outer, inner] = [wire.value ?? '', inside?.value ?? ''];
  if (outer !== '' && inner !== '' && outer !== inner) {
    return 'value and request.value differ: a client sends request.value only';
  }
  return undefined;
}

type Reader = (wire: WireObject) => Message;

/** Made of the descriptions, as what writes messages: to look fields up by their names takes longer the more fields a type has. */
const READERS: readonly Reader[] = MESSAGE_NAMES.map((name, type) => {
  const fields = Object.entries<Field>(MESSAGES[name]);
  const lines = fields.map(([field, description], i) => readerOf(type as MessageType, field, description, i));
  const body = `return (wire) => { const inside = wire.request, m = { type: ${type} }; let said; ${lines.join(' ')} return m; }`;
  // Only names and kinds of the description go into it, and nothing that ever came from outside.
  // oxlint-disable-next-line typescript/no-implied-eval, typescript/no-unsafe-call
  return new Function('held', 'fields', body)(
    held,
    fields.map(([, field]) => field),
  ) as Reader;
});

/** The statements that read the field number `i`. */
function readerOf(type: MessageType, name: string, field: Field, i: number): string {
  let said = `wire.${name}`;
  if (name === 'entry') said = '(wire.entry ?? inside?.entry)';
  else if (name === 'value' && type === MessageType.ClientRequest) said = '(inside?.value || wire.value)';
  const plain: Partial<Record<Field['kind'], string>> = { number: '(said ?? 0) + 0', flag: 'said ?? false' };
  const isText = !['request', 'object', 'list'].includes(field.kind);
  const read = plain[field.kind] ?? (isText ? "said ?? ''" : `held(fields[${i}], said)`);
  // Who says its zero value says nothing.
  const there = field.kind === 'list' ? 'said?.length' : 'said';
  return `said = ${said}; ${'optional' in field ? `if (${there}) ` : ''}m.${name} = ${read};`;
}

/** The flat message of type `type`, from what that type's validator has passed and `contradiction` finds in order. */
export function flatten(type: MessageType, wire: WireObject): Message {
  const read = READERS[type];
  if (read === undefined) throw new Error(`there is no message of type ${type}`);
  return read(wire);
}

function says(said: unknown): boolean {
  return Boolean(said) && !(Array.isArray(said) && said.length === 0);
}

/** What a field holds, if need be its zero value. */
function held(field: Field, said: unknown): unknown {
  switch (field.kind) {
    case 'number':
      return numberOf(said);
    case 'flag':
      return said ?? false;
    case 'request':
      return requestOf(said as WireObject | undefined);
    case 'object':
      return objectOf(field.fields, said as WireObject);
    case 'list':
      return ((said ?? []) as WireObject[]).map((one) => objectOf(field.fields, one));
    default:
      return said ?? '';
  }
}

function requestOf(said: WireObject | undefined): Request {
  if (said === undefined) return NO_REQUEST;
  const { id, no, noset } = said;
  return { id: clientId(numberOf(id)), no: requestNumber(numberOf(no)), noset: noset === true };
}

function objectOf(fields: Fields, said: WireObject): object {
  // One shape only, so that nobody reads a value out of it.
  if ('round' in fields && said.round === NO_ROUND) return NOTHING;
  const there = Object.entries(fields).filter(([name, field]) => says(said[name]) || !('optional' in field));
  return Object.fromEntries(there.map(([name, field]) => [name, held(field, said[name])]));
}

/** The sender, if it names itself: half an address is none. */
export function senderOf({ fromaddress, fromport }: WireObject): Address | undefined {
  if (!fromaddress || !fromport) return undefined;
  return { address: fromaddress as string, port: fromport as string };
}

/**
 * What can be read of `request` in a message that was refused, so that the Error can name it (spec.md, "Errors").
 * Takes anything that JSON.parse gives.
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
