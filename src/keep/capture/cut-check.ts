/**
 * Asserts that a cut contains every difference that its comparisons have found.
 *
 * On its way to the log, a difference is reduced to byte ranges, joined with others, perhaps staged, and
 * perhaps rewritten as a delta. This class shares none of that code. It notes the CRC of each block that
 * differs from the store. Before records leave the capture, it applies them to the store's blocks as a
 * replica will, and requires those CRCs. A false assertion rejects the cut, which withholds the response and
 * ends the epoch.
 */
import { crc32 } from 'node:zlib';
import { BLOCK_BYTES } from '../../common/block-checksum.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { expandDelta } from '../store/delta.js';
import type { ChangeRecord, DataRecord } from '../store/records.js';
import type { Store } from '../store/store.js';

/** The results of one cut's comparisons of a file. */
interface Findings {
  /** The size of the file at its last comparison. */
  size: number;
  /** The blocks that the next records must produce, by offset. */
  readonly expected: Map<number, { readonly length: number; readonly crc: number }>;
  /**
   * The offsets of the overwritten blocks that were staged. The store shows their old bytes until the commit.
   */
  readonly spooled: Set<number>;
}

/** Represents the unknown bytes of a spooled block, all of which the records must replace. */
const UNKNOWN_BYTE = 0xa5;

const scratch = Buffer.allocUnsafeSlow(BLOCK_BYTES);

export class CutCheck {
  readonly #store: Store;
  readonly #files = new Map<number, Findings>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** A comparison of a file of `size` bytes begins. */
  noteFile(id: number, size: number): void {
    const file = this.#files.get(id);
    if (file === undefined) this.#files.set(id, { size, expected: new Map(), spooled: new Set() });
    else file.size = size;
  }

  /**
   * The file has `local` at `offset`, where the store has `stored`. This replaces earlier findings for that
   * range.
   */
  notePiece(id: number, offset: number, local: Buffer, stored: Buffer, is_equal: boolean): void {
    const file = this.#files.get(id);
    assertInvariant(file !== undefined, 'a piece belongs to a file that is being compared');
    if (is_equal && file.expected.size + file.spooled.size === 0) return;
    for (let start = 0; start < local.length; start += BLOCK_BYTES) {
      const end = Math.min(start + BLOCK_BYTES, local.length);
      const is_different = !is_equal && local.compare(stored, start, end, start, end) !== 0;
      if (is_different || file.spooled.has(offset + start)) {
        file.expected.set(offset + start, { length: end - start, crc: crc32(local.subarray(start, end)) });
      } else file.expected.delete(offset + start);
    }
  }

  /** The file was deleted. */
  forget(id: number): void {
    this.#files.delete(id);
  }

  /** Call with the records that are sent ahead of the commit. */
  verifyStaged(records: readonly ChangeRecord[]): void {
    this.#verifyBlocks(records);
    for (const [id, { expected, spooled }] of this.#files) {
      const committed_size = this.#store.table.get(id)?.size ?? 0;
      for (const offset of expected.keys()) if (offset < committed_size) spooled.add(offset);
      expected.clear();
    }
  }

  /** Call with the last records of a cut, even if there are none. */
  verifyCommit(records: readonly ChangeRecord[]): void {
    this.#verifyBlocks(records);
    const sizes = new Map<number, number>();
    for (const record of records) if (record.kind === 'inode') sizes.set(record.id, record.size);
    for (const [id, { size, expected, spooled }] of this.#files) {
      // The store ignores the data of a file without an inode record.
      const is_written = expected.size + spooled.size > 0;
      assertInvariant(sizes.has(id) || !is_written, 'a cut has the inode of each written file', { id });
      const logged_size = sizes.get(id) ?? this.#store.table.get(id)?.size;
      assertInvariant(logged_size === size, 'a cut gives each file the size that was compared', { id, size });
    }
    this.#files.clear();
  }

  #verifyBlocks(records: readonly ChangeRecord[]): void {
    const writes = this.#writesByBlock(records);
    for (const [id, { size, expected, spooled }] of this.#files) {
      for (const [offset, { length, crc }] of expected) {
        // A later comparison has found the file truncated.
        if (offset + length > size) continue;
        const block = scratch.subarray(0, length);
        if (spooled.has(offset)) block.fill(UNKNOWN_BYTE);
        else this.#store.contents.read(id, block, offset);
        for (const write of writes.get(id)?.get(offset) ?? []) {
          write.bytes.copy(block, Math.max(0, write.offset - offset), Math.max(0, offset - write.offset));
        }
        assertInvariant(crc32(block) === crc, 'a cut contains every difference that was found', {
          id,
          offset,
        });
      }
    }
  }

  /** Returns the writes that touch each block, in their order, by inode and by the offset of the block. */
  #writesByBlock(records: readonly ChangeRecord[]): Map<number, Map<number, DataRecord[]>> {
    const files = new Map<number, Map<number, DataRecord[]>>();
    for (const record of records) {
      const write = record.kind === 'delta' ? expandDelta(record, this.#store) : record;
      if (write.kind !== 'data') continue;
      const blocks = files.get(write.id) ?? new Map<number, DataRecord[]>();
      files.set(write.id, blocks);
      const end = write.offset + write.bytes.length;
      for (let offset = write.offset - (write.offset % BLOCK_BYTES); offset < end; offset += BLOCK_BYTES) {
        const earlier = blocks.get(offset);
        if (earlier === undefined) blocks.set(offset, [write]);
        else earlier.push(write);
      }
    }
    return files;
  }
}
