/**
 * Lets a cut enter a directory that the node's user owns, but whose mode denies access, as after `chmod 000`.
 * A grant temporarily adds the owner's read and search permissions.
 *
 * Neither the program nor the replicas should see that mode. The caller therefore grants only while the
 * program is stopped, and `revoke` restores the mode both on disk and in the attributes that will be logged.
 */
import { chmodSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { DIRECTORY_BITS, type Attributes } from '../store/records.js';
import { identityOf, isGone, lstat, raw } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';

const OWNER_READ_SEARCH = 0o500;
const MODE_BITS = 0o7777;

interface Grant {
  readonly path: string;
  readonly identity: string;
  /** The mode that the program has set. */
  readonly mode: number;
}

export class DirectoryAccess {
  readonly #tree: Tree;
  /** Parents precede their children. */
  readonly #grants: Grant[] = [];

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Returns the first directory on the way to `target`, or `target` itself, that needs and can get a grant.
   */
  missingGrant(target: string): Grant | undefined {
    let path = this.#tree.path;
    for (const name of [...target.slice(path.length + 1).split('/'), '']) {
      const stats = lstat(path);
      if (stats?.isDirectory() !== true) return undefined;
      const mode = Number(stats.mode) & MODE_BITS;
      if (Number(stats.uid) === process.geteuid?.() && (mode & OWNER_READ_SEARCH) !== OWNER_READ_SEARCH) {
        return { path, identity: identityOf(stats), mode };
      }
      path += `/${name}`;
    }
    return undefined;
  }

  grant(grant: Grant): void {
    chmodSync(raw(grant.path), grant.mode | OWNER_READ_SEARCH);
    this.#grants.push(grant);
  }

  /**
   * Restores the modes, in the directory and in the `attributes` that a scan has collected. Returns the
   * files.
   */
  revoke(attributes: Map<LocalFile, Attributes>): LocalFile[] {
    const files: LocalFile[] = [];
    while (this.#grants.length > 0) {
      const { path, identity, mode } = this.#grants.pop() as Grant;
      try {
        const stats = lstat(path);
        if (stats === undefined || identityOf(stats) !== identity) continue;
        if ((Number(stats.mode) & MODE_BITS) !== (mode | OWNER_READ_SEARCH)) continue;
        chmodSync(raw(path), mode);
        const file = this.#tree.byStats(stats);
        const scanned = file && attributes.get(file);
        if (file === undefined || scanned === undefined) continue;
        attributes.set(file, { ...scanned, mode: mode & DIRECTORY_BITS });
        files.push(file);
      } catch (error) {
        // If another process has changed a parent, the event for that causes another scan.
        if (!isGone(error) && !hasCode(error, 'EACCES')) throw error;
      }
    }
    return files;
  }

  /** Like `revoke`, after a valid attempt. The events of the restored modes must not cause another cut. */
  revokeUnnoticed(attributes: Map<LocalFile, Attributes>): void {
    const tree = this.#tree;
    const files = this.revoke(attributes);
    if (files.length > 0) tree.watches.drain();
    if (!tree.has_overflowed) for (const file of files) tree.unlisted.delete(file);
  }
}
