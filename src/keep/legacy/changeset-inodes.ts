/**
 * Releases up to 0.4.0 replicate `--keep FILE` as changesets, which have pages but no names or attributes.
 * The store converts such a database without receiving it again, in three stages:
 *
 * 1. In an epoch of changesets, its contents are stored under a reserved inode number, and the table is
 *    empty.
 * 2. When an upgraded primary starts an epoch, the table gets an inode for it, without a name or a root.
 * 3. The first commit of that primary adds the root and the name. From then on it is an ordinary file.
 */
import type { Work } from '../common/work.js';
import type { Contents } from '../store/contents.js';
import { databaseInode, FIRST_FREE_INODE, type InodeTable } from '../store/inode-table.js';

/** The parts of `Store` that are needed here. That class imports this file. */
interface StoreParts {
  readonly table: InodeTable;
  readonly contents: Contents;
}

/** Adds an inode without a name for each of the first `count` databases. Returns their total size. */
export function addUnconvertedInodes({ table, contents }: StoreParts, count: number): number {
  let bytes = 0;
  for (let number = 0; number < count; number++) {
    const id = databaseInode(number);
    const content = contents.get(id);
    const size = content?.size ?? 0;
    // The snapshots of changesets have no versions, so until now these differ between replicas.
    if (content !== undefined) content.version = contents.entry;
    table.set(id, { type: 'file', mode: 0o600, size, mtime_ms: 0, target: '' });
    bytes += size;
  }
  return bytes;
}

/** Returns the inode of a database in stage 2, unless it is empty. Changesets replicate no journals. */
export function unconvertedInode(table: InodeTable, number: number, suffix: string): number | undefined {
  const id = databaseInode(number);
  return suffix === '' && (table.get(id)?.size ?? 0) > 0 ? id : undefined;
}

/**
 * Verifies a database in stage 1, and returns the path of its file. Returns undefined for any other database.
 */
export function* verifiedChangesetDatabase(
  { table, contents }: StoreParts,
  number: number,
): Work<string | undefined> {
  const id = databaseInode(number);
  if (table.size > 0 || contents.sizeOf(id) === 0) return undefined;
  yield* contents.verify(id);
  return contents.path(id);
}

/**
 * Whether a snapshot may share the file of an inode. A write replaces a shared file with a copy, but
 * `ChangesetReplica` retains the descriptors of its databases, so these are not shared before stage 3.
 */
export function isShareable(id: number, has_root: boolean): boolean {
  return has_root || id >= FIRST_FREE_INODE;
}
