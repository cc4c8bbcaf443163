/**
 * Checks at run time that the narrowed comparisons of SQLite databases (D7, D16) have missed no write (D17).
 *
 * `verify` compares such a database in full, in the background. The program keeps writing, so a difference
 * from the store usually is a write that the next cut will replicate. It therefore only makes the block a
 * suspect. Any comparison that includes the block clears it. If none has by the end of a later cut, and the
 * store still lacks the bytes that were seen, the capture has missed a write. Neither the program nor the
 * cuts have to pause for this.
 *
 * Invariants:
 *
 * - Nothing here changes the differences of a cut. A false alarm therefore costs only speed.
 * - A database is unverified from a narrowed comparison until a full one, or a later pass that leaves no
 *   suspect.
 */
import { closeSync, fstatSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { BLOCK_BYTES } from '../../common/block-checksum.js';
import type { Work } from '../common/work.js';
import { openFile, readAt } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { PIECE_BYTES } from '../store/contents.js';
import type { Store } from '../store/store.js';
import type { Extent } from './journals/wal-tracker.js';

/**
 * A write is visible before its event is queued. A cut must begin this much later to count as having missed
 * it.
 */
const EVENT_DELAY_MS = 1_000;
/** Limits the memory per database. A pass ends at this number, and is repeated. */
const MAX_SUSPECTS = 4_096;

/** A block of a database as `verify` has seen it. */
interface Suspect {
  readonly length: number;
  readonly crc: number;
  readonly seen_ms: number;
}

export class Verifier {
  readonly #tree: Tree;
  readonly #store: Store;
  /** The databases that need another pass. */
  readonly #unverified = new Set<LocalFile>();
  /** The suspects by offset, for each database that `isNarrowed`. */
  readonly #suspects = new Map<LocalFile, Map<number, Suspect>>();

  constructor(tree: Tree, store: Store) {
    this.#tree = tree;
    this.#store = store;
  }

  /** Whether the last comparison of a file was narrowed, and no later pass has found it equal. */
  isNarrowed(file: LocalFile): boolean {
    return this.#suspects.has(file);
  }

  /** A comparison of a part of a database has finished. */
  noteNarrowed(file: LocalFile, { ranges, from }: Extent): void {
    const suspects = this.#suspects.get(file) ?? new Map<number, Suspect>();
    this.#suspects.set(file, suspects);
    this.#unverified.add(file);
    if (suspects.size === 0) return;
    for (const offset of suspects.keys()) if (offset + BLOCK_BYTES > from) suspects.delete(offset);
    for (const [start, end] of ranges) {
      for (let offset = start - (start % BLOCK_BYTES); offset < end; offset += BLOCK_BYTES) {
        suspects.delete(offset);
      }
    }
  }

  /** The file was compared in full, or deleted. */
  forget(file: LocalFile): void {
    this.#unverified.delete(file);
    this.#suspects.delete(file);
  }

  /** Makes one pass over each unverified database. */
  *verify(): Work {
    for (const file of Array.from(this.#unverified)) {
      let is_equal = false;
      this.#unverified.delete(file);
      try {
        is_equal = yield* this.#findSuspects(file);
      } finally {
        if (!is_equal && this.#suspects.has(file)) this.#unverified.add(file);
      }
      if (!this.#unverified.has(file)) this.forget(file);
    }
  }

  /** Returns whether it has reached the end of the file without a remaining suspect. */
  *#findSuspects(file: LocalFile): Work<boolean> {
    const suspects = this.#suspects.get(file);
    const path = this.#tree.pathOf(file);
    if (suspects === undefined || path === undefined) return false;
    const fd = openFile(path);
    if (fd === undefined) return false;
    try {
      if (!file.is(fstatSync(fd, { bigint: true }))) return false;
      const local_piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
      const stored_piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
      for (let offset = 0; this.#suspects.get(file) === suspects; offset += PIECE_BYTES) {
        const length = Math.min(PIECE_BYTES, this.#storedSize(file) - offset);
        if (length <= 0) return suspects.size === 0;
        if (suspects.size >= MAX_SUSPECTS) return false;
        const local = readAt(fd, local_piece.subarray(0, length), offset);
        const stored = this.#store.contents.read(file.id, stored_piece.subarray(0, length), offset);
        if (!local.equals(stored)) addSuspects(suspects, offset, local, stored);
        yield;
      }
      return false;
    } finally {
      closeSync(fd);
    }
  }

  #storedSize({ id }: LocalFile): number {
    return this.#store.table.get(id)?.size ?? 0;
  }

  /**
   * Returns the databases with a missed write. The store must have applied a complete cut that was requested
   * at `cut_ms`, by `performance.now`.
   */
  findMissed(cut_ms: number): LocalFile[] {
    const missed = new Set<LocalFile>();
    for (const [file, suspects] of this.#suspects) {
      for (const [offset, { length, crc, seen_ms }] of suspects) {
        if (seen_ms + EVENT_DELAY_MS > cut_ms) break;
        suspects.delete(offset);
        // The block may have been compared or truncated before it was seen, by a cut that the store had yet
        // to apply.
        if (offset + length > this.#storedSize(file)) continue;
        if (crc32(this.#store.contents.read(file.id, Buffer.alloc(length), offset)) !== crc) missed.add(file);
      }
    }
    return [...missed];
  }

  /** Ends a pass that is in progress. */
  close(): void {
    this.#suspects.clear();
  }
}

/** An earlier suspect is retained, so the map stays in the order of `seen_ms`. */
function addSuspects(suspects: Map<number, Suspect>, offset: number, local: Buffer, stored: Buffer): void {
  for (let at = 0; at < local.length; at += BLOCK_BYTES) {
    const block = local.subarray(at, at + BLOCK_BYTES);
    if (suspects.has(offset + at) || block.equals(stored.subarray(at, at + BLOCK_BYTES))) continue;
    suspects.set(offset + at, { length: block.length, crc: crc32(block), seen_ms: performance.now() });
  }
}
