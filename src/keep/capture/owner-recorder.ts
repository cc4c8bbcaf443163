/**
 * Decides which owner, and which setgid and sticky bits, the primary logs for each inode (D20).
 *
 * Normally the node is root, and logs what it finds. A node that cannot apply owners has its own user on
 * every file, whatever the program needs. It retains the recorded owners, and gives a new file that of its
 * directory.
 *
 * A store from an earlier format has no owners. One cut then records those of all files, without their
 * contents. That waits until the program serves: this node's copy may have lost its owners while it was a
 * replica, and a program that cannot start with them must not pass them on to the nodes that still have the
 * right ones.
 */
import type { Owners } from '../fs/owners.js';
import type { LocalFile } from '../fs/tree.js';
import { ROOT } from '../store/inode-table.js';
import { isKnownOwner, UNKNOWN_OWNER, type Owner } from '../store/owner.js';
import { DIRECTORY_BITS, PERMISSION_BITS, type Attributes } from '../store/records.js';
import type { Store } from '../store/store.js';

export class OwnerRecorder {
  readonly #store: Store;
  readonly #owners: Owners;
  #is_active = false;
  /** Whether the cut in progress records the owners of all files. */
  is_recording_all = false;
  /** Whether the program has accepted connections in this epoch. */
  has_served = false;

  constructor(store: Store, owners: Owners) {
    this.#store = store;
    this.#owners = owners;
  }

  /** Call before each cut, when the store has applied the last one. */
  beginCut(): void {
    this.is_recording_all = false;
    if (this.#is_active) return;
    const top = this.#store.table.get(ROOT)?.owner;
    const is_recorded = this.#owners.is_root ? isKnownOwner(top) : top !== undefined;
    const needs_all = this.#store.has_root && !is_recorded;
    this.#is_active = !needs_all || this.has_served;
    this.is_recording_all = this.#is_active && needs_all;
  }

  /** Converts the attributes of a local file to those for the log. */
  convert(file: LocalFile, { owner: local, mode, ...others }: Attributes): Attributes {
    const owner = this.#ownerOf(file, local);
    if (owner === undefined) return { ...others, mode: mode & PERMISSION_BITS };
    const is_refused = this.#owners.refused_bits.has(file.id);
    const stored_mode = is_refused ? (this.#store.table.get(file.id)?.mode ?? 0) : 0;
    return { ...others, mode: mode | (stored_mode & DIRECTORY_BITS & ~PERMISSION_BITS), owner };
  }

  #ownerOf(file: LocalFile, local: Owner | undefined): Owner | undefined {
    const owners = this.#owners;
    if (this.#is_active && local !== undefined && owners.isApplied(file.id)) return owners.exchange(local);
    for (let next: LocalFile | undefined = file; next !== undefined; next = next.links[0]?.directory) {
      const recorded = this.#store.table.get(next.id)?.owner;
      if (recorded !== undefined) return recorded;
    }
    return this.#is_active ? UNKNOWN_OWNER : undefined;
  }
}
