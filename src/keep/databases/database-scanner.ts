/**
 * The scanner of `--keep FILE`. It knows the possible names of the databases and their journals, and examines
 * only those, so no other file is replicated. A name stays in `dirty_names` until it has been examined
 * without an error.
 */
import { closeSync, constants } from 'node:fs';
import type { Work } from '../common/work.js';
import type { DatabaseTree } from './database-tree.js';
import { accessing, openFile } from '../fs/paths.js';
import { awaitRenames, Scanner, type ScannerOptions } from '../capture/scanner.js';

const ROOT_ATTRIBUTES = { type: 'directory', mode: 0o700, size: 0, mtime_ms: 0, target: '' } as const;

export class DatabaseScanner extends Scanner {
  readonly #tree: DatabaseTree;

  constructor(options: ScannerOptions & { readonly tree: DatabaseTree }) {
    super(options);
    this.#tree = options.tree;
  }

  override *scan(): Work {
    const tree = this.#tree;
    const { root } = tree;
    if (tree.unlisted.has(root)) {
      tree.list();
      this.attributes.set(root, ROOT_ATTRIBUTES);
    }
    const names = tree.dirty_names.get(root) ?? new Map<string, boolean>();
    for (const [name, has_event] of names) {
      const path = tree.paths.get(name) ?? '';
      const stats = accessing(path, () => tree.examine(name));
      if (stats === undefined) this.setName(root, name, undefined);
      else this.noteFile({ directory: root, name }, path, stats, has_event);
      names.delete(name);
    }
    // A missing file may be in the middle of a rename, whose event must arrive before it counts as deleted.
    if (this.directories_with_lost_names.has(root)) {
      for (const path of tree.directories.keys()) awaitRenamesIn(path);
    }
    this.directories_with_lost_names.delete(root);
    tree.dirty_names.delete(root);
    yield;
  }
}

function awaitRenamesIn(path: string): void {
  const fd = accessing(path, () => openFile(path, constants.O_RDONLY | constants.O_DIRECTORY));
  if (fd === undefined) return;
  try {
    awaitRenames(fd);
  } finally {
    closeSync(fd);
  }
}
