/**
 * The committed names and attributes of a replicated directory, in memory. As in a file system, a directory
 * maps names to inode numbers, so a rename or a hard link moves no contents.
 *
 * The checkout builds paths from this table, so it must always be a tree: a directory has at most one name
 * and is not its own ancestor (D9). Files may have several names. `commit` checks a whole transaction before
 * it changes anything, and then deletes the inodes that have no name.
 */
import { MAX_FILES } from '../common/log-entries.js';
import { invalid, type Attributes, type InodeRecord, type NameRecord } from './records.js';

export const ROOT = 1;

/** The inodes that follow the root are reserved for the databases of legacy/changeset-inodes.ts. */
export function databaseInode(file: number): number {
  return ROOT + 1 + file;
}

export const FIRST_FREE_INODE = databaseInode(MAX_FILES);

export interface Inode extends Attributes {
  /** The log entry that last changed the contents. */
  version: number;
  /** The checksum of the contents at their last commit or load, if it is known. See `Store.checksumOf`. */
  checksum?: bigint | undefined;
  /** The number of names. */
  links: number;
  /** For a directory: its entries, and the directory that contains it (0 if none). */
  readonly entries: Map<string, number> | undefined;
  parent: number;
}

export class InodeTable {
  readonly #inodes = new Map<number, Inode>();
  /** Inode numbers are never reused. */
  next_id = FIRST_FREE_INODE;

  get size(): number {
    return this.#inodes.size;
  }

  get(id: number): Inode | undefined {
    return this.#inodes.get(id);
  }

  child(parent: number, name: string): number | undefined {
    return this.#inodes.get(parent)?.entries?.get(name);
  }

  all(): MapIterator<[number, Inode]> {
    return this.#inodes.entries();
  }

  clear(): void {
    this.#inodes.clear();
  }

  /** Creates or updates an inode without checks. */
  set(id: number, { type, mode, size, mtime_ms, target, owner }: Attributes): Inode {
    const { version = 0, links = 0, parent = 0, entries } = this.#inodes.get(id) ?? {};
    const children = type === 'directory' ? (entries ?? new Map<string, number>()) : undefined;
    const inode = { type, mode, size, mtime_ms, target, owner, version, links, entries: children, parent };
    this.#inodes.set(id, inode);
    this.next_id = Math.max(this.next_id, id + 1);
    return inode;
  }

  /** Sets or removes a name without checks. Returns the inode that it referred to before, or 0. */
  link({ parent, name, id }: Omit<NameRecord, 'kind'>): number {
    const entries = this.#inodes.get(parent)?.entries;
    const before = entries?.get(name) ?? 0;
    const old = this.#inodes.get(before);
    const next = this.#inodes.get(id);
    if (old !== undefined) {
      old.links--;
      if (old.links === 0) old.parent = 0;
    }
    if (next === undefined) entries?.delete(name);
    else {
      entries?.set(name, id);
      next.links++;
      next.parent = parent;
    }
    return before;
  }

  /**
   * Applies a commit and returns the inodes that it made unreachable, which are deleted. Throws a
   * ChangesetError, with the table unchanged, if the result would not be a tree.
   */
  commit(inodes: ReadonlyMap<number, InodeRecord>, names: readonly NameRecord[]): number[] {
    this.#check(inodes, names);
    const is_first = !this.#inodes.has(ROOT);
    for (const [id, record] of inodes) this.set(id, record);
    // All names are removed first, so that a directory that moves never has two.
    const unlinked = names.map((record) => this.link({ ...record, id: 0 }));
    for (const record of names) this.link(record);
    return this.#collect([...unlinked, ...(is_first ? this.#inodes : inodes).keys()]);
  }

  #check(inodes: ReadonlyMap<number, InodeRecord>, names: readonly NameRecord[]): void {
    const typeOf = (id: number): string | undefined => (inodes.get(id) ?? this.#inodes.get(id))?.type;
    if (typeOf(ROOT) !== 'directory') throw invalid('the root is not a directory');
    for (const [id, { type }] of inodes) {
      if (type !== (this.#inodes.get(id)?.type ?? type)) throw invalid('an inode changes its type');
    }
    /** The directories whose parent changes. */
    const parents = new Map<number, number>();
    const seen = new Set<string>();
    for (const { parent, name } of names) {
      if (typeOf(parent) !== 'directory') throw invalid('a parent is not a directory');
      const key = `${parent}/${name}`;
      if (seen.has(key)) throw invalid('a name is set twice');
      seen.add(key);
      const before = this.child(parent, name) ?? 0;
      if (typeOf(before) === 'directory') parents.set(before, 0);
    }
    const parentOf = (id: number): number => parents.get(id) ?? this.#inodes.get(id)?.parent ?? 0;
    for (const { parent, id } of names) {
      if (id !== 0 && typeOf(id) === undefined) throw invalid('a name refers to a missing inode');
      if (typeOf(id) !== 'directory') continue;
      if (id === ROOT || parentOf(id) !== 0) throw invalid('a directory has two names');
      parents.set(id, parent);
    }
    requireNoCycle(parents.keys(), parentOf);
  }

  /**
   * Deletes the candidates that have no name, and the descendants that thereby lose their last. Returns them
   * all.
   */
  #collect(candidates: number[]): number[] {
    const removed: number[] = [];
    for (let id = candidates.pop(); id !== undefined; id = candidates.pop()) {
      const inode = this.#inodes.get(id);
      if (inode === undefined || inode.links > 0 || id === ROOT) continue;
      for (const name of inode.entries?.keys() ?? []) candidates.push(this.link({ parent: id, name, id: 0 }));
      this.#inodes.delete(id);
      removed.push(id);
    }
    return removed;
  }
}

function requireNoCycle(moved: Iterable<number>, parentOf: (id: number) => number): void {
  /** For each directory, the directory from which it was first reached. */
  const visited = new Map<number, number>();
  for (const start of moved) {
    if (visited.has(start)) continue;
    let id = start;
    for (; id !== 0 && !visited.has(id); id = parentOf(id)) visited.set(id, start);
    if (visited.get(id) === start) throw invalid('a directory is its own ancestor');
  }
}
