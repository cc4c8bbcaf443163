/**
 * Checks at each cut that the program's paths still lead to the watched files (D14).
 *
 * A watch follows its inode. If the directory is replaced, or a file system is mounted inside it, the program
 * writes to other inodes, and no event reports that. The capture would find no change and release responses
 * for unreplicated writes, so `verify` must throw for as long as either is the case.
 */
import { closeSync, openSync, readFileSync, statSync } from 'node:fs';
import { libc } from '../../common/linux.js';
import { KeepError, OR_IGNORE } from '../common/errors.js';
import { mountPointsIn } from '../sqlite/paths.js';
import { raw, shown, unlessGone } from '../fs/paths.js';
import type { Tree } from '../fs/tree.js';

const MOUNTINFO = '/proc/self/mountinfo';
const POLLPRI = 2;

export class Location {
  readonly #tree: Tree;
  /** The byte paths of the directory, as configured and with links resolved. */
  readonly #paths: ReadonlySet<string>;
  /** A `struct pollfd`. The kernel reports each change of the mount table once. */
  readonly #mounts = Int32Array.of(openSync(MOUNTINFO, 'r'), POLLPRI);
  #is_verified = false;

  constructor(tree: Tree, configured_path: string) {
    this.#tree = tree;
    this.#paths = new Set([configured_path, tree.path]);
  }

  /** Throws a KeepError, which ends the epoch if the directory was replaced. */
  verify(): void {
    const path = this.findReplaced();
    if (path !== undefined) {
      throw new KeepError('replaced', `cannot replicate ${shown(path)}: it was moved, deleted or replaced`);
    }
    if (libc.poll(this.#mounts, 1, 0) > 0) this.#is_verified = false;
    if (this.#is_verified) return;
    for (const mount of mountPointsIn(readFileSync(MOUNTINFO, 'latin1'))) {
      const text = this.whyMounted(mount);
      if (text !== undefined) throw new KeepError('unsupported', text);
    }
    this.#is_verified = true;
  }

  /** Returns a byte path that no longer leads to the watched files. */
  protected findReplaced(): string | undefined {
    const tree = this.#tree;
    for (const path of this.#paths) {
      const stats = unlessGone(() => statSync(raw(path), { bigint: true }));
      if (stats?.dev !== tree.device || !tree.root.is(stats)) return path;
    }
    return undefined;
  }

  /** Describes a mount point that hides replicated files. */
  protected whyMounted(mount: string): string | undefined {
    if (!this.#isReplicated(mount)) return undefined;
    return `${shown(mount)} is a mount point inside ${shown(this.#tree.path)}. Unmount it, ${OR_IGNORE}`;
  }

  #isReplicated(path: string): boolean {
    const tree = this.#tree;
    if (!path.startsWith(`${tree.path}/`)) return false;
    const names = path.slice(tree.path.length + 1).split('/');
    return !names.some((_, i) => tree.isIgnored([tree.path, ...names.slice(0, i + 1)].join('/')));
  }

  close(): void {
    closeSync(this.#mounts[0] as number);
  }
}
