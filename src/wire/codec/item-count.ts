/**
 * Counts the items of a message before it is parsed. A megabyte of tiny objects takes about a hundred times as long
 * to parse as a string of that length.
 */
import { closingQuote } from './nesting.js';

/** A client's message has fewer than twenty items. The rest is room for extensions. */
export const MAX_CLIENT_ITEMS = 4096;

/** Whether the objects and arrays in `text` have more than `max_items` members. An empty one counts as one. */
export function hasMoreItems(text: string, max_items: number): boolean {
  if (text.length <= max_items) return false;
  let items = 0;
  for (let i = 0; i < text.length && items <= max_items; i++) {
    const character = text[i];
    if (character === ',' || character === '{' || character === '[') items++;
    else if (character === '"') i = closingQuote(text, i);
    // JSON.parse rejects an unterminated string.
    if (i < 0) return false;
  }
  return items > max_items;
}
