/**
 * Turns the findings of a valid cut into records for the log. Applied to the store, the records must give it
 * the names, attributes and contents that the cut has read. A name or attribute that has returned to its
 * stored value needs no record.
 */
import type { Attributes, ChangeRecord, DataRecord } from '../store/records.js';
import type { Store } from '../store/store.js';
import { contains } from '../fs/compare.js';
import type { AttemptContext } from './attempt.js';
import type { OwnerRecorder } from './owner-recorder.js';

/**
 * Yields the inodes and names that differ from the store's. A written file needs an inode record even if its
 * attributes are unchanged, because the store otherwise ignores its data. Consume this before `Patches.take`.
 */
export function* metadataRecords(
  { tree, scanner, patches }: AttemptContext,
  { table }: Store,
  owners: OwnerRecorder,
): Generator<ChangeRecord> {
  for (const [file, local] of scanner.attributes) {
    if (!tree.has(file)) continue;
    const attributes = owners.convert(file, local);
    const is_changed = patches.hasPending(file.id) || !areEqual(attributes, table.get(file.id));
    if (is_changed) yield { kind: 'inode', id: file.id, ...attributes };
  }
  for (const [directory, names] of scanner.names) {
    for (const name of names) {
      // A deleted directory has no entries. Its names still matter for a directory that was moved out of it.
      const id = directory.entries?.get(name)?.id ?? 0;
      if (id !== (table.child(directory.id, name) ?? 0)) {
        yield { kind: 'name', parent: directory.id, name, id };
      }
    }
  }
}

/** Replaces the writes to each WAL by a delta where possible. The other writes are returned as they are. */
export function withDeltas(
  { tree, scanner, databases }: AttemptContext,
  store: Store,
  writes: readonly DataRecord[],
): ChangeRecord[] {
  const deltas: ChangeRecord[] = [];
  let remaining = writes;
  for (const [file, { size }] of scanner.attributes) {
    const database = databases.of(file);
    if (database?.wal !== file) continue;
    const own = remaining.filter(({ id }) => id === file.id);
    if (own.length === 0) continue;
    const isInFile = (bytes: Buffer, offset: number): boolean =>
      contains(tree.pathOf(file) ?? '', bytes, offset);
    const delta = database.delta.encode(store, own, size, database.main.id, isInFile);
    if (delta === undefined) continue;
    deltas.push(delta);
    remaining = remaining.filter(({ id }) => id !== file.id);
  }
  return deltas.concat(remaining);
}

function areEqual(a: Attributes, b: Attributes | undefined): boolean {
  if (a.mode !== b?.mode || a.owner !== b.owner) return false;
  return a.size === b.size && a.mtime_ms === b.mtime_ms && a.target === b.target;
}
