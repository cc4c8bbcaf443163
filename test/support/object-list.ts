import { OBJECT_LIST_MAGIC } from '../../src/snapshots/objects.js';

/** The beginning of a snapshot file that refers to `names`. */
export function formatObjectList(names: readonly string[]): string {
  return `${OBJECT_LIST_MAGIC}${names.map((name) => `${name}\n`).join('')}\n`;
}
