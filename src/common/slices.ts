import { setImmediate as nextTurn } from 'node:timers/promises';

/** The number of small items, such as alarms, that are processed in one step. That takes a few milliseconds. */
export const SLICE_ITEMS = 4096;

/** Visits the items, and yields to the event loop after every `slice` of them. */
export async function forEachInSlices<Item>(
  items: Iterable<Item>,
  visit: (item: Item) => void,
  slice = SLICE_ITEMS,
): Promise<void> {
  let count = 0;
  for (const item of items) {
    visit(item);
    count++;
    if (count % slice === 0) await nextTurn();
  }
}
