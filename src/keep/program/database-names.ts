import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** In the folder of a copy: the databases as `--keep` named them when the program ran here last. */
const NOTE = 'order.json';

/** To be called when the program is started here. */
export function noteOrder(folder: string, names: readonly string[]): void {
  if (names.length < 2) return;
  try {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, NOTE), JSON.stringify(names), { mode: 0o600 });
  } catch {
    // The disk may be full: that is no reason for the program not to run.
  }
}

/**
 * What is wrong if `--keep` names the same databases in another order than before; undefined: it doesn't. The log knows them by their
 * numbers only, so the program would find the one in the place of the other.
 */
export function orderFault(folder: string, names: readonly string[]): string | undefined {
  const note = join(folder, NOTE);
  let before: unknown;
  try {
    before = JSON.parse(readFileSync(note, 'utf8'));
  } catch {
    return undefined;
  }
  if (!Array.isArray(before) || before.join() === names.join()) return undefined;
  if (before.toSorted().join() !== names.toSorted().join()) return undefined;
  return (
    `--keep has to name the databases in the same order as before: ${before.join(', ')}. Otherwise the program finds the one in the ` +
    `place of the other. If that order was wrong, remove ${note}`
  );
}
