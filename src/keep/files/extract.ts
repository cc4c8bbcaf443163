import { chmodSync, closeSync, linkSync, mkdirSync, openSync, symlinkSync } from 'node:fs';
import type { Work } from '../common/work.js';
import { ROOT } from '../store/inode-table.js';
import type { Store } from '../store/store.js';
import { copyFromStore, setAttributes } from './file-writer.js';
import { raw } from './paths.js';

/** Writes the committed tree into the empty directory at the byte path `top`, verifying each file. */
export function* writeTree(store: Store, top: string): Work {
  const directories = new Map([[ROOT, top]]);
  /** The first name of each file that has several. */
  const linked = new Map<number, string>();
  for (const [parent, parent_path] of directories) {
    for (const [name, id] of store.table.get(parent)?.entries ?? []) {
      const [inode, path, first] = [store.table.get(id), `${parent_path}/${name}`, linked.get(id)];
      if (inode === undefined) continue;
      if (inode.links > 1) linked.set(id, path);
      if (first !== undefined) linkSync(raw(first), raw(path));
      else if (inode.type === 'symlink') symlinkSync(raw(inode.target), raw(path));
      else if (inode.type === 'directory') {
        mkdirSync(raw(path), 0o700);
        directories.set(id, path);
      } else {
        const fd = openSync(raw(path), 'wx', 0o600);
        try {
          yield* copyFromStore(store, id, fd, 0);
          setAttributes(fd, inode);
        } finally {
          closeSync(fd);
        }
      }
      yield;
    }
  }
  for (const [id, path] of [...directories].reverse())
    chmodSync(raw(path), store.table.get(id)?.mode ?? 0o700);
}
