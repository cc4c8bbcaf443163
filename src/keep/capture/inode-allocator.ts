/**
 * Chooses the store's inode for each file that the scanner finds for the first time. Normally that is a new
 * number. If the store already has a version of the file, its inode is reused, so that only the differences
 * are sent. No two files of the tree ever get the same inode.
 */
import { inodeOfDatabase, SUFFIXES } from '../store/database-layout.js';
import type { FileType } from '../store/records.js';
import type { Store } from '../store/store.js';
import type { Link, Tree } from '../fs/tree.js';

export class InodeAllocator {
  readonly #tree: Tree;
  readonly #store: Store;
  /** The byte paths of the databases that the store has from `--keep FILE`, in order. */
  readonly #databases: readonly string[];
  #next_id: number;

  constructor(tree: Tree, store: Store, databases: readonly string[]) {
    this.#tree = tree;
    this.#store = store;
    this.#databases = databases;
    this.#next_id = store.table.next_id;
  }

  /** Returns an unused inode number. */
  allocate(): number {
    const id = this.#next_id;
    this.#next_id++;
    return id;
  }

  /**
   * `is_replacing`: whether the local files replace the store's, instead of having been checked out from it.
   */
  idFor(link: Link, path: string, type: FileType, is_replacing: boolean): number {
    const replaced = is_replacing ? this.#replacedAt(link, type) : undefined;
    if (replaced !== undefined) return replaced;
    const may_be_migrated = type === 'file' && (is_replacing || !this.#store.has_root);
    const database = may_be_migrated ? this.#databaseAt(path) : undefined;
    return database ?? this.allocate();
  }

  /** A file that replaces the store's takes its inode, so that only the differences are sent. */
  #replacedAt({ directory, name }: Link, type: FileType): number | undefined {
    const { table } = this.#store;
    const id = table.child(directory.id, name);
    if (id === undefined) return undefined;
    return table.get(id)?.type === type && this.#tree.byId(id) === undefined ? id : undefined;
  }

  /** A database of `--keep FILE` retains its inode, so that a migration does not send it again. */
  #databaseAt(path: string): number | undefined {
    const [id] = this.#databases.flatMap((database, number) =>
      SUFFIXES.flatMap((end) =>
        path === database + end ? (inodeOfDatabase(this.#store, number, end) ?? []) : [],
      ),
    );
    return id !== undefined && this.#tree.byId(id) === undefined ? id : undefined;
  }
}
