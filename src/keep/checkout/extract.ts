/**
 * Writes the committed files of a store into an empty directory, once, as for a restore or the check of a
 * backup. Unlike the checkout, it has no existing files to consider and follows no later commits.
 *
 * Staged bytes are never extracted. A file is hard-linked instead of copied only if no store or snapshot that
 * remains shares it, so a later write to the result cannot damage either.
 */
import { closeSync, lchownSync, linkSync, mkdirSync, openSync, statSync, symlinkSync } from 'node:fs';
import { pathExists } from '../../common/file-io.js';
import type { Work } from '../common/work.js';
import { tryLink } from '../store/copy.js';
import { ROOT } from '../store/inode-table.js';
import type { Store } from '../store/store.js';
import { copyFromStore, isIntactCopy, setAttributes } from './file-writer.js';
import type { Owners } from '../fs/owners.js';
import { lstat, raw, shown, toBytePath } from '../fs/paths.js';
import { dropSuperJournal, interruptedJournals } from './super-journals.js';

export interface ExtractOptions {
  /** Set if the store is deleted afterwards. Its files are then linked instead of copied. */
  readonly is_store_temporary?: boolean;
  /** Set if the snapshot from which it was loaded is deleted too. */
  readonly is_snapshot_temporary?: boolean;
  readonly onProgress?: (done_bytes: number, total_bytes: number) => void;
}

/**
 * Writes the committed tree into the empty directory at the byte path `top`, verifying each file. Returns the
 * modes that the directories still need, by their path below `top` and with children first. Until then the
 * tree can be moved and deleted.
 */
export function* writeTree(
  store: Store,
  top: string,
  owners: Owners,
  options: ExtractOptions = {},
): Work<[path: string, mode: number][]> {
  let done_bytes = 0;
  const interrupted = interruptedJournals(store);
  const directories = new Map([[ROOT, top]]);
  /** A path that was already written, for each file that has several. */
  const linked = new Map<number, string>();
  for (const [parent, parent_path] of directories) {
    for (const [name, id] of store.table.get(parent)?.entries ?? []) {
      const inode = store.table.get(id);
      const path = `${parent_path}/${name}`;
      const first = linked.get(id);
      if (inode === undefined) continue;
      if (inode.links > 1) linked.set(id, path);
      if (first !== undefined) linkSync(raw(first), raw(path));
      else if (inode.type === 'symlink') symlinkSync(raw(inode.target), raw(path));
      else if (inode.type === 'directory') {
        mkdirSync(raw(path), 0o700);
        directories.set(id, path);
      } else {
        const fd = yield* extractFile(store, id, raw(path), options);
        try {
          if (interrupted.has(id)) dropSuperJournal(path);
          setAttributes(fd, id, inode, owners);
        } finally {
          closeSync(fd);
        }
        done_bytes += inode.size;
        options.onProgress?.(done_bytes, store.bytes);
      }
      if (inode.type !== 'file') setOwner(path, id, owners);
      yield;
    }
  }
  return [...directories]
    .reverse()
    .map(([id, path]) => [path.slice(top.length), store.table.get(id)?.mode ?? 0o700]);
}

/** Gives the directory or link at the byte path `path` the owner of inode `id`, if this process can. */
export function setOwner(path: string, id: number, owners: Owners): void {
  const stats = lstat(path);
  if (stats !== undefined) owners.apply(id, stats, (uid, gid) => lchownSync(raw(path), uid, gid));
}

/**
 * Writes each committed file into the empty directory `top`, verifying it. The files are named by inode and
 * accessible to this user, whatever their paths and modes in the tree, and SQLite finds their journals.
 * Returns the path in the tree of each file, by its path in `top`.
 */
export function* writeFlat(
  store: Store,
  top: string,
  options: ExtractOptions = {},
): Work<Map<string, string>> {
  const files = new Map<string, string>();
  const interrupted = interruptedJournals(store);
  const directories = new Map([[ROOT, '']]);
  for (const [parent, parent_path] of directories) {
    for (const [name, id] of store.table.get(parent)?.entries ?? []) {
      const type = store.table.get(id)?.type;
      const path = `${top}/${id}`;
      if (type === 'directory') directories.set(id, `${parent_path}${name}/`);
      if (type !== 'file' || files.has(path)) continue;
      files.set(path, shown(parent_path + name));
      const [, database = '', suffix] = /^(.+)(-wal|-journal)$/s.exec(name) ?? [];
      const owner = store.table.child(parent, database);
      closeSync(yield* extractFile(store, id, path, options));
      if (interrupted.has(id)) dropSuperJournal(toBytePath(path));
      // A database with several names may have a journal under each.
      const journal = `${top}/${owner}${suffix}`;
      if (owner !== undefined && !pathExists(journal)) linkSync(path, journal);
      yield;
    }
  }
  return files;
}

/** Creates `path` with the verified, committed contents of a file. Returns a descriptor of it. */
export function* extractFile(
  store: Store,
  id: number,
  path: string | Buffer,
  options: ExtractOptions,
): Work<number> {
  if (mayLink(store, id, options)) {
    yield* store.contents.verify(id);
    if (tryLink(store.contents.path(id), path)) return openSync(path, 'r');
  }
  const fd = openSync(path, 'wx', 0o600);
  try {
    const checksum = yield* copyFromStore(store, id, fd, 0, store.table.get(id)?.size ?? 0);
    const is_intact = yield* isIntactCopy(store, id, checksum);
    if (!is_intact) throw store.contents.damaged(id, 'its checksum is wrong');
    return fd;
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

/**
 * A write to the extracted file must not change a snapshot that remains. Staged bytes make a file too long.
 */
function mayLink({ contents, table }: Store, id: number, options: ExtractOptions): boolean {
  const size = contents.sizeOf(id);
  if (options.is_store_temporary !== true || size === 0 || size !== table.get(id)?.size) return false;
  const stats = statSync(contents.path(id));
  return stats.size === size && (options.is_snapshot_temporary === true || stats.nlink === 1);
}
