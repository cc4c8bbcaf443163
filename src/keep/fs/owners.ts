/**
 * Translates between the owners in the store and those of the local files (D20).
 *
 * Owners are replicated as numbers, because the names of a container's users mean nothing on its host. But
 * Debian gives a service's user another number on each machine. The top directory shows that: if it belongs
 * to user 998 in the store and to user 997 here, the two numbers are *exchanged* in both directions, so the
 * program finds its own files. Groups are treated likewise. A directory may also belong to the person who has
 * created it, so these are never exchanged:
 *
 * - root;
 * - a system user and an ordinary one;
 * - any users in a container, where the image gives them the same numbers everywhere.
 *
 * Only root can give a file away. Where an owner cannot be applied, the local one shows nothing about the
 * replicated file, and the capture retains the recorded owner.
 */
import type { BigIntStats } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { IS_SELF_CONTAINED } from '../../common/utilities.js';
import { ROOT, type InodeTable } from '../store/inode-table.js';
import { isKnownOwner, ownerOf, type Owner } from '../store/owner.js';
import { lstat, shown } from './paths.js';

/**
 * Root may lack CAP_CHOWN, the number may be outside its user namespace, or the file system may have no
 * owners.
 */
const REFUSALS = ['EPERM', 'EINVAL', 'ENOTSUP', 'ENOSYS'];

/** Distributions give the numbers from here on to people, and the lower ones to services. */
const FIRST_ORDINARY_ID = 1_000;

export function ownerIn({ uid, gid }: BigIntStats): Owner {
  return ownerOf(Number(uid), Number(gid));
}

export class Owners {
  readonly #table: InodeTable;
  readonly #top_path: string | undefined;
  readonly #log: Log | undefined;
  readonly is_root = process.geteuid?.() === 0;
  /**
   * The owner of the top directory in the store and here. Fixed at the first use, so that a later `chown` is
   * replicated.
   */
  #tops: { readonly stored: Owner; readonly local: Owner } | 'no exchange' | undefined;
  /** The inodes whose owner root could not apply. */
  readonly #refused = new Set<number>();
  /** Up to two of the recorded owners below the top directory. */
  readonly #seen = new Set<Owner>();
  /** The directories whose setgid or sticky bit could not be applied. */
  readonly refused_bits = new Set<number>();

  /** `top_path` is a byte path. It is undefined if the directory does not exist yet. */
  constructor(table: InodeTable, top_path: string | undefined, log?: Log) {
    this.#log = log;
    this.#table = table;
    this.#top_path = top_path;
  }

  /**
   * Whether the local file of an inode has the recorded owner, and any other one is a change by the program.
   */
  isApplied(id: number): boolean {
    return this.is_root && !this.#refused.has(id);
  }

  /**
   * Whether the program could miss its files here, because they have several owners that were not all
   * applied.
   */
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
    const path = this.#top_path;
    if (!isKnownOwner(stored) || path === undefined || IS_SELF_CONTAINED) return 'no exchange';
    const stats = lstat(path);
    if (stats === undefined) return 'no exchange';
    const local = ownerIn(stats);
    if (this.is_root && (areExchanged(stored.uid, local.uid) || areExchanged(stored.gid, local.gid))) {
      const text =
        `${shown(path)} belongs to ${local.uid}:${local.gid} here and to ${stored.uid}:${stored.gid} ` +
        'in the cluster, so this node exchanges those numbers for all files. If the program ' +
        'has the same numbers on every machine, stop this node and give the directory to root';
      this.#log?.('info', 'keep-attributes', text);
    }
    return { stored, local };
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

function areExchanged(a: number, b: number): boolean {
  const is_same_kind = a < FIRST_ORDINARY_ID === b < FIRST_ORDINARY_ID;
  return a !== b && a !== 0 && b !== 0 && is_same_kind;
}

function exchanged(number: number, a: number, b: number): number {
  if (!areExchanged(a, b)) return number;
  if (number === a) return b;
  return number === b ? a : number;
}
