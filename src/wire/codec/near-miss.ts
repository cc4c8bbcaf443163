import { MessageType } from '../../core/types/message.js';
import type { WireObject } from './normalise.js';
import { quoteInput } from './refusal.js';

/**
 * Detects a value under a misspelt name (spec.md, "Objects").
 *
 * A receiver ignores unknown fields, and an absent value is the empty string. Together, these rules would turn
 * `{"request":{"Value":"x"}}` into a write of "" that the node acknowledges. A message is therefore rejected
 * if it has no value, but has content under a name that resembles `value`. All other unknown fields are legal.
 */

/** Returns the error text for a ClientRequest or an AppResponse without a value, if it has a near miss. */
export function findNearMiss(type: MessageType, wire: WireObject): string | undefined {
  const is_request = type === MessageType.ClientRequest;
  const misplaced = is_request ? nearMissInRequest(wire) : nearMissIn(wire);
  if (misplaced === undefined) return undefined;
  const expected = is_request ? 'request.value' : 'value';
  return `${expected} is missing or empty, and ${quoteInput(misplaced)} is not a field; rename it to ${expected}`;
}

/**
 * Returns the error text for a message without `type` that has it in another case, as an encoder writes it for a
 * structure without field tags. The message would count as an Empty, which gets no response.
 */
export function findMisspeltType(wire: WireObject): string | undefined {
  const name = Object.keys(wire).find((key) => key.toLowerCase() === 'type');
  if (name === undefined) return undefined;
  return `type is missing, and ${quoteInput(name)} is not a field; write all field names in lower case`;
}

/**
 * Searches the top level and `request`. Without `request`, the name of that object may be the mistake, so
 * every other object is searched instead.
 */
function nearMissInRequest(wire: WireObject): string | undefined {
  const at_top = nearMissIn(wire);
  if (at_top !== undefined) return at_top;
  for (const parent of wire.request === undefined ? Object.keys(wire) : ['request']) {
    const object = wire[parent];
    // An encoder that writes every field of the original message structure also writes `roundvalue`.
    if (typeof object !== 'object' || object === null || parent === 'roundvalue') continue;
    const name = nearMissIn(object as WireObject);
    if (name !== undefined) return `${parent}.${name}`;
  }
  return undefined;
}

function nearMissIn(object: WireObject): string | undefined {
  return Object.keys(object).find((name) => resemblesValue(name) && !isEmpty(object[name]));
}

function isEmpty(content: unknown): boolean {
  return content === '' || content === null;
}

/** True for `Value`, `VAL`, `vaule`, `values` and `request.value`, for example. */
function resemblesValue(name: string): boolean {
  const letters = name
    .toLowerCase()
    .replaceAll(/[^a-z]/g, '')
    .replace(/^request/, '');
  return letters === 'val' || isWithinOneEdit(letters, 'value');
}

/** An edit inserts, deletes or replaces one letter, or swaps two adjacent ones. */
function isWithinOneEdit(a: string, b: string): boolean {
  let common = 0;
  while (common < a.length && a[common] === b[common]) common++;
  const rest_a = a.slice(common);
  const rest_b = b.slice(common);
  const is_swapped =
    rest_a[0] === rest_b[1] && rest_a[1] === rest_b[0] && rest_a.slice(2) === rest_b.slice(2);
  return (
    is_swapped ||
    rest_a.slice(1) === rest_b ||
    rest_a === rest_b.slice(1) ||
    rest_a.slice(1) === rest_b.slice(1)
  );
}
