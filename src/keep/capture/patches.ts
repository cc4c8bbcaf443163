/**
 * Holds the differences between the local files and the store that are not committed yet, in blocks of 4 KiB.
 *
 * A file may be compared several times before its cut is valid, and a large cut sends data ahead of its
 * commit. The replicas must still end with exactly the bytes of the last comparison.
 *
 * Normally `compare` receives a changed block once, `take` returns it as a record, and `committed` follows.
 * But suppose that a block changes from A to B, B is sent ahead, and the program restores A. The store shows
 * A until the commit, so the block seems unchanged. Unless A is sent too, the commit writes B. A block
 * therefore has these states:
 *
 * - Not pending: it equals the store's block, or was not compared.
 * - Unsent: a copy from its last comparison waits for `take`.
 * - Spooled: it was sent, and overwrites committed bytes, so the store applies it only at the commit. Another
 *   comparison makes it unsent as well. A block beyond the committed size is not spooled: the store writes it
 *   on arrival.
 *
 * Invariants:
 *
 * - Each comparison of a block replaces the previous result. The caller must therefore pass a pending block
 *   to `compare` even if it equals the store's.
 * - A spooled block that is compared again is sent whole, because the store's bytes are not its base.
 * - Any other block is reduced to its changed ranges only if the store has it as it was logged
 *   (logged-blocks.ts).
 * - No block is unsent after a commit.
 */
import { BLOCK_BYTES } from '../../common/block-checksum.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { MAX_DATA_BYTES, type DataRecord } from '../store/records.js';
import { LoggedBlocks } from './logged-blocks.js';

/** The changed ranges of one block, relative to its start, and its new contents. */
interface Patch {
  readonly block: Buffer;
  readonly ranges: readonly (readonly [start: number, end: number])[];
}

/** Ranges separated by fewer equal bytes are merged, because each costs a record header. */
const MIN_GAP_BYTES = 32;
const WORD_BYTES = 4;

/**
 * A file that gains this many blocks at once is probably an upload, whose blocks are not worth remembering.
 */
const BULK_BLOCKS = 128;

export class Patches {
  readonly #unsent = new Map<number, Map<number, Patch>>();
  /** The offsets of the blocks that were sent but take effect only with the commit, by inode. */
  readonly #spooled = new Map<number, Set<number>>();
  readonly #logged = new LoggedBlocks();
  /** The unused memory for blocks. */
  #slab: Buffer = Buffer.alloc(0);
  /** The memory that the unsent blocks occupy. */
  bytes = 0;
  /** Counts the comparisons of a block whose result may differ from the previous one. */
  revision = 0;

  /** Whether the store lacks the result of an earlier comparison of this block. */
  isPending(id: number, offset: number): boolean {
    return this.#unsent.get(id)?.has(offset) === true || this.#spooled.get(id)?.has(offset) === true;
  }

  /** Whether `isPending` is true for any block of the file. */
  hasPending(id: number): boolean {
    return (this.#unsent.get(id)?.size ?? 0) > 0 || this.#spooled.has(id);
  }

  /** Returns the first offset from `offset` on for which `isPending` is true, or Infinity. */
  nextPending(id: number, offset: number): number {
    let next = Infinity;
    for (const offsets of [this.#unsent.get(id)?.keys(), this.#spooled.get(id)]) {
      for (const one of offsets ?? []) if (one >= offset) next = Math.min(next, one);
    }
    return next;
  }

  /**
   * Records how the block at `offset` differs from the store's, which is `stored` and undefined beyond its
   * end.
   */
  compare(id: number, offset: number, block: Buffer, stored: Buffer | undefined): void {
    const patches = this.#unsent.get(id) ?? new Map<number, Patch>();
    const previous = patches.get(offset);
    if (previous?.block.equals(block) === true) return;
    const is_spooled = this.#spooled.get(id)?.has(offset) === true;
    const is_stored = !is_spooled && block.equals(stored ?? ZEROS.subarray(0, block.length));
    if (is_stored && previous === undefined) return;
    this.revision++;
    patches.delete(offset);
    if (previous !== undefined) this.bytes -= BLOCK_BYTES;
    if (is_stored) return;
    const has_base = !is_spooled && stored !== undefined && this.#logged.has(id, offset, stored);
    const ranges = has_base ? differences(stored, block) : [[0, block.length] as const];
    patches.set(offset, { block: this.#copy(block), ranges });
    this.#unsent.set(id, patches);
    this.bytes += BLOCK_BYTES;
  }

  /** Consecutive blocks are adjacent in memory, so that they are joined without another copy. */
  #copy(block: Buffer): Buffer {
    if (this.#slab.length < block.length) this.#slab = Buffer.allocUnsafeSlow(MAX_DATA_BYTES);
    const copy = this.#slab.subarray(0, block.length);
    this.#slab = this.#slab.subarray(block.length);
    copy.set(block);
    return copy;
  }

  drop(id: number): void {
    this.bytes -= (this.#unsent.get(id)?.size ?? 0) * BLOCK_BYTES;
    this.#unsent.delete(id);
  }

  /** Returns the unsent data. `committedSize` is the size below which the store spools a write. */
  take(committedSize: (id: number) => number): DataRecord[] {
    const records: DataRecord[] = [];
    for (const [id, patches] of this.#unsent) {
      const committed = committedSize(id);
      for (const offset of patches.keys()) {
        if (offset < committed) {
          this.#spooled.set(id, (this.#spooled.get(id) ?? new Set<number>()).add(offset));
        }
      }
      for (const [offset, { block }] of patches) {
        if (offset < committed || patches.size < BULK_BLOCKS) this.#logged.add(id, offset, block);
      }
      for (const { offset, memory, start, length } of runsOf(patches)) {
        records.push({ kind: 'data', id, offset, bytes: Buffer.from(memory, start, length) });
      }
    }
    this.#unsent.clear();
    this.bytes = 0;
    return records;
  }

  committed(): void {
    assertInvariant(this.#unsent.size === 0, 'a commit has taken all differences');
    this.#spooled.clear();
  }
}

const ZEROS = Buffer.alloc(BLOCK_BYTES);

interface Run {
  readonly offset: number;
  readonly memory: ArrayBufferLike;
  readonly start: number;
  length: number;
}

/** Joins the ranges that are adjacent in the file and in memory. No run is longer than a slab. */
function runsOf(patches: ReadonlyMap<number, Patch>): Run[] {
  const runs: Run[] = [];
  for (const [at, { block, ranges }] of patches) {
    for (const [from, end] of ranges) {
      const last = runs.at(-1);
      const offset = at + from;
      const start = block.byteOffset + from;
      const is_adjacent =
        last?.memory === block.buffer &&
        last.offset + last.length === offset &&
        last.start + last.length === start;
      if (is_adjacent) last.length += end - from;
      else runs.push({ offset, memory: block.buffer, start, length: end - from });
    }
  }
  return runs;
}

/** Returns the ranges in which two buffers differ. Both must start on a word boundary. */
export function differences(before: Buffer, after: Buffer): [number, number][] {
  const words = Math.floor(after.length / WORD_BYTES);
  const a = new Int32Array(before.buffer, before.byteOffset, words);
  const b = new Int32Array(after.buffer, after.byteOffset, words);
  const ranges: [number, number][] = [];
  const add = (start: number, end: number): void => {
    const last = ranges.at(-1);
    if (last !== undefined && start - last[1] < MIN_GAP_BYTES) last[1] = end;
    else ranges.push([start, end]);
  };
  for (let i = 0; i < words; i++) {
    const first = i;
    while (i < words && a[i] !== b[i]) i++;
    if (i > first) add(first * WORD_BYTES, i * WORD_BYTES);
  }
  for (let i = words * WORD_BYTES; i < after.length; i++) if (before[i] !== after[i]) add(i, i + 1);
  return ranges;
}
