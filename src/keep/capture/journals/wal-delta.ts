/**
 * Encodes the new frames of one WAL as differences from the previous version of each page. The result is
 * exact whatever the file contains: a wrong assumption about its format only makes the delta longer. A page
 * is copied only if it still has the CRC with which it was logged, and the result is compared with the
 * program's file, so damage to the primary's store is never part of a delta.
 *
 * SQLite writes a whole page to the WAL even if a few bytes have changed, so a delta is usually much smaller.
 */
import { crc32 } from 'node:zlib';
import { FRAME, FRAME_HEADER_BYTES, WAL_HEADER_BYTES } from '../../sqlite/wal-frames.js';
import { DeltaWriter, expandDelta, RESULT, type CopySource, type DeltaBase } from '../../store/delta.js';
import { MAX_DATA_BYTES, type DataRecord, type DeltaRecord } from '../../store/records.js';
import { differences } from '../patches.js';

/** The offset of the page size in the header of a WAL. */
const PAGE_SIZE_OFFSET = 8;
const MIN_PAGE_BYTES = 512;
const MAX_PAGE_BYTES = 65_536;

/** The versions of this many pages are remembered, about four times the pages between two checkpoints. */
const MAX_PAGES = 4_096;

const writer = new DeltaWriter();
const image = Buffer.allocUnsafeSlow(MAX_DATA_BYTES);
const scratch = Buffer.allocUnsafeSlow(MAX_PAGE_BYTES);

/** The last version of a page that was encoded. */
interface Version {
  /** Its offset in the WAL, and the number of resets of the WAL before it. */
  readonly offset: number;
  readonly generation: number;
  readonly crc: number;
}

/** A range of the WAL as the transaction leaves it. */
interface Image {
  readonly id: number;
  readonly start: number;
  readonly bytes: Buffer;
}

export class WalDelta {
  /** In the order of their last change. */
  readonly #versions = new Map<number, Version>();
  #generation = 0;
  #page_size = 0;

  /**
   * `writes` are all changes to the WAL in a transaction without staged chunks, after which it has `size`
   * bytes. Returns undefined if they must be sent as they are. `isInFile`: whether the program's WAL has
   * these bytes.
   */
  encode(
    base: DeltaBase,
    writes: readonly DataRecord[],
    size: number,
    database: number,
    isInFile: (bytes: Buffer, offset: number) => boolean,
  ): DeltaRecord | undefined {
    const result = this.#imageOf(base, writes, size);
    if (result === undefined) return undefined;
    const { id, start, bytes } = result;
    const page_size = this.#page_size;
    let done = 0;
    const first = (start === 0 ? WAL_HEADER_BYTES : 0) + FRAME_HEADER_BYTES;
    for (let at = first; at + page_size <= bytes.length; at += FRAME_HEADER_BYTES + page_size) {
      const number = bytes.readUInt32BE(at - FRAME_HEADER_BYTES + FRAME.page);
      const page = bytes.subarray(at, at + page_size);
      const previous = this.#previous(base, result, at, number, database);
      this.#remember(number, { offset: start + at, generation: this.#generation, crc: crc32(page) });
      if (previous === undefined) continue;
      writer.literal(bytes, done, at);
      writer.copy(at, page_size, previous.source);
      for (const [from, to] of differences(previous.page, page)) writer.literal(bytes, at + from, at + to);
      done = at + page_size;
    }
    writer.literal(bytes, done, bytes.length);
    const delta = writer.finish(id, start, bytes);
    // A delta that no replica can expand would stop them all.
    if (done === 0 || delta.bytes.length > MAX_DATA_BYTES || !yields(delta, base, bytes)) return undefined;
    // The bytes around the writes come from the store.
    return isInFile(bytes, start) ? delta : undefined;
  }

  /** Returns the whole frames that contain the writes, with the WAL's header if that has changed. */
  #imageOf({ contents }: DeltaBase, writes: readonly DataRecord[], size: number): Image | undefined {
    const { id } = writes[0] as DataRecord;
    const read = (buffer: Buffer, start: number): Buffer => {
      contents.read(id, buffer, start);
      for (const { offset, bytes } of writes) {
        if (offset < start + buffer.length && offset + bytes.length > start) {
          bytes.copy(buffer, Math.max(0, offset - start), Math.max(0, start - offset));
        }
      }
      return buffer;
    };
    let low = Infinity;
    let high = 0;
    for (const { offset, bytes } of writes) {
      low = Math.min(low, offset);
      high = Math.max(high, offset + bytes.length);
    }
    const is_reset = low < WAL_HEADER_BYTES;
    if (is_reset) this.#generation++;
    if (is_reset || this.#page_size === 0) {
      this.#page_size = read(scratch.subarray(0, 4), PAGE_SIZE_OFFSET).readUInt32BE();
    }
    const page_size = this.#page_size;
    if (page_size < MIN_PAGE_BYTES || page_size > MAX_PAGE_BYTES || page_size % MIN_PAGE_BYTES !== 0) {
      return undefined;
    }
    const frame_bytes = FRAME_HEADER_BYTES + page_size;
    const frames = (offset: number): number => (offset - WAL_HEADER_BYTES) / frame_bytes;
    const start = is_reset ? 0 : WAL_HEADER_BYTES + Math.floor(frames(low)) * frame_bytes;
    const end = Math.min(size, WAL_HEADER_BYTES + Math.ceil(frames(high)) * frame_bytes);
    if (end < high || end - start > MAX_DATA_BYTES) return undefined;
    return { id, start, bytes: read(image.subarray(0, end - start), start) };
  }

  /** Finds the previous version of the page that is at `at` in the result. */
  #previous(
    { table, contents }: DeltaBase,
    { id, start, bytes }: Image,
    at: number,
    number: number,
    database: number,
  ): { readonly source: CopySource; readonly page: Buffer } | undefined {
    const version = this.#versions.get(number);
    const page_size = this.#page_size;
    if (version === undefined || number === 0) return undefined;
    const is_in_wal = version.generation === this.#generation;
    const own = version.offset - start;
    if (is_in_wal && own >= 0 && own + page_size <= at) {
      return { source: { id: RESULT, offset: own }, page: bytes.subarray(own, own + page_size) };
    }
    // After a reset the page is in the database, or still in the WAL if this transaction contains the
    // checkpoint.
    const sources = [
      { id: database, offset: (number - 1) * page_size },
      { id, offset: version.offset },
    ];
    const page = scratch.subarray(0, page_size);
    for (const source of sources.slice(is_in_wal ? 1 : 0)) {
      const is_stored = source.offset + page_size <= (table.get(source.id)?.size ?? 0);
      if (!is_stored) continue;
      const crc = crc32(contents.read(source.id, page, source.offset));
      if (crc === version.crc) return { source, page };
    }
    return undefined;
  }

  #remember(number: number, version: Version): void {
    const versions = this.#versions;
    versions.delete(number);
    versions.set(number, version);
    if (versions.size > MAX_PAGES) versions.delete(versions.keys().next().value as number);
  }
}

function yields(delta: DeltaRecord, base: DeltaBase, result: Buffer): boolean {
  try {
    return expandDelta(delta, base).bytes.equals(result);
  } catch {
    return false;
  }
}
