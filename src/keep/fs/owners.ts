/**
 * Translates between the owners in the store and those of the local files (D20).
 *
 * Owners are replicated as numbers, because the names of a container's users mean nothing on its host. But Debian gives
 * a service's user another number on each machine. The top directory shows that: if it belongs to user 998 in the store
 * and to user 997 here, the two numbers are *exchanged* in both directions, so the program finds its own files. Root is
 * never exchanged, and groups are treated likewise.
 *
 * Only root can give a file away. Where an owner cannot be applied, the local one shows nothing about the replicated
 * file, and the capture retains the recorded owner.
 */
import type { BigIntStats } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { ROOT, type InodeTable } from '../store/inode-table.js';
import { isKnownOwner, ownerOf, type Owner } from '../store/owner.js';
import { lstat } from './paths.js';

/** Root may lack CAP_CHOWN, the number may be outside its user namespace, or the file system may have no owners. */
const REFUSALS = ['EPERM', 'EINVAL', 'ENOTSUP', 'ENOSYS'];

export function ownerIn({ uid, gid }: BigIntStats): Owner {
  return ownerOf(Number(uid), Number(gid));
}

export class Owners {
  readonly #table: InodeTable;
  readonly #top_path: string | undefined;
  readonly is_root = process.geteuid?.() === 0;
  /** The owner of the top directory in the store and here. Fixed at the first use, so that a later `chown` is replicated. */
  #tops: { readonly stored: Owner; readonly local: Owner } | 'no exchange' | undefined;
  /** The inodes whose owner root could not apply. */
  readonly #refused = new Set<number>();
  /** Up to two of the recorded owners below the top directory. */
  readonly #seen = new Set<Owner>();
  /** The directories whose setgid or sticky bit could not be applied. */
  readonly refused_bits = new Set<number>();

  /** `top_path` is a byte path. It is undefined if the directory does not exist yet. */
  constructor(table: InodeTable, top_path: string | undefined) {
    this.#table = table;
    this.#top_path = top_path;
  }

  /** Whether the local file of an inode has the recorded owner, and any other one is a change by the program. */
  isApplied(id: number): boolean {
    return this.is_root && !this.#refused.has(id);
  }

  /** Whether the program could miss its files here, because they have several owners that were not all applied. */
  get is_flattened(): boolean {
    return this.#seen.size > 1 && (!this.is_root || this.#refused.size > 0);
  }

  /** Converts a recorded owner to the local one, or the reverse. */
  exchange(owner: Owner): Owner {
    this.#tops ??= this.#findTops();
    if (this.#tops === 'no exchange') return owner;
    const { stored, local } = this.#tops;
    return ownerOf(exchanged(owner.uid, stored.uid, local.uid), exchanged(owner.gid, stored.gid, local.gid));
  }

  #findTops(): { stored: Owner; local: Owner } | 'no exchange' {
    const stored = this.#table.get(ROOT)?.owner;
    const stats = isKnownOwner(stored) && this.#top_path !== undefined ? lstat(this.#top_path) : undefined;
    return stored === undefined || stats === undefined ? 'no exchange' : { stored, local: ownerIn(stats) };
  }

  /** Returns the owner that a local file of inode `id` must still get, or undefined if it needs no change. */
  missing(id: number, stats: BigIntStats): Owner | undefined {
    const recorded = this.#table.get(id)?.owner;
    if (!isKnownOwner(recorded)) return undefined;
    if (id !== ROOT && this.#seen.size < 2) this.#seen.add(recorded);
    const owner = this.exchange(recorded);
    return this.isApplied(id) && owner !== ownerIn(stats) ? owner : undefined;
  }

  /** Gives a local file its owner with `chown`, which must follow no link. */
  apply(id: number, stats: BigIntStats, chown: (uid: number, gid: number) => void): void {
    const owner = this.missing(id, stats);
    if (owner === undefined) return;
    try {
      chown(owner.uid, owner.gid);
    } catch (error) {
      if (!REFUSALS.some((code) => hasCode(error, code))) throw error;
      this.#refused.add(id);
    }
  }
}

function exchanged(number: number, a: number, b: number): number {
  if (a === 0 || b === 0) return number;
  if (number === a) return b;
  return number === b ? a : number;
}
