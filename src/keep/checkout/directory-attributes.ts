/**
 * Gives the directories of a replica their owners and modes. A setgid or sticky bit may be refused, as under
 * systemd's `RestrictSUIDSGID=`. The directory is then usable without it, so that causes only a note.
 */
import { chmodSync, lchownSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Owners } from '../fs/owners.js';
import { lstat, raw, shown } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { DIRECTORY_BITS, PERMISSION_BITS } from '../store/records.js';
import type { Store } from '../store/store.js';

export interface DirectoryAttributesOptions {
  readonly tree: Tree;
  readonly store: Store;
  readonly owners: Owners;
  readonly log: Log;
}

export class DirectoryAttributes {
  readonly #options: DirectoryAttributesOptions;

  constructor(options: DirectoryAttributesOptions) {
    this.#options = options;
  }

  /** `mode` is the replicated one, possibly with added permissions. */
  set(directory: LocalFile, mode: number): void {
    const { tree, store, owners } = this.#options;
    const found = tree.locate(directory);
    if (found === undefined) return;
    const { path, stats } = found;
    // An earlier format has no setgid and sticky bits, so the local ones stay. Setting refused ones would
    // never end.
    const has_bits =
      store.table.get(directory.id)?.owner !== undefined && !owners.refused_bits.has(directory.id);
    const compared = has_bits ? DIRECTORY_BITS : PERMISSION_BITS;
    if ((Number(stats.mode) & compared) !== (mode & compared)) this.#setMode(directory, path, mode);
    owners.apply(directory.id, stats, (uid, gid) => lchownSync(raw(path), uid, gid));
  }

  #setMode(directory: LocalFile, path: string, mode: number): void {
    const { tree, owners, log } = this.#options;
    try {
      chmodDirectory(path, mode);
    } catch (error) {
      // The top of a volume often belongs to root.
      if (directory === tree.root && hasCode(error, 'EPERM')) return;
      throw error;
    }
    // Linux drops the setgid bit without an error if the caller is not in the directory's group.
    const special_bits = mode & ~PERMISSION_BITS;
    if (special_bits === 0 || (Number(lstat(path)?.mode ?? mode) & special_bits) === special_bits) return;
    if (owners.refused_bits.size === 0) {
      const text =
        `cannot set the setgid or sticky bit of ${shown(path)}, so this node's copy lacks it. ` +
        'If the program needs it, remove RestrictSUIDSGID= from the unit, ' +
        "or add the node's user to the directory's group";
      log('info', 'keep-attributes', text);
    }
    owners.refused_bits.add(directory.id);
  }
}

/** Sets the mode at the byte path `path`, without its setgid and sticky bits if those are refused. */
export function chmodDirectory(path: string, mode: number): void {
  try {
    chmodSync(raw(path), mode);
  } catch (error) {
    if (mode <= PERMISSION_BITS || !hasCode(error, 'EPERM')) throw error;
    chmodSync(raw(path), mode & PERMISSION_BITS);
  }
}
