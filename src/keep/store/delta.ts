/**
 * A delta describes a write by reference to bytes that the replicas already have. For example, a WAL frame
 * usually differs from the previous version of its page in a few bytes, so only those are logged.
 *
 * A delta copies only from its own result and from bytes that were committed before its transaction, which
 * are the same on every replica. The result must have the primary's CRC, so damage in a source cannot spread
 * unnoticed.
 */
import { crc32 } from 'node:zlib';
import type { Contents } from './contents.js';
import type { InodeTable } from './inode-table.js';
import { invalid, MAX_DATA_BYTES, MAX_FILE_BYTES, type DataRecord, type DeltaRecord } from './records.js';

/**
 * A delta consists of the length and the CRC-32 of the result, and operations that are executed in order.
 * Each operation has a type, and a position and a length in the result. A literal adds its bytes, and a copy
 * adds an inode and an offset.
 */
const OPERATION = { literal: 0, copy: 1 } as const;
const LENGTH_BYTES = 3;
const NUMBER_BYTES = 6;
const HEADER_BYTES = LENGTH_BYTES + 4;
const OPERATION_BYTES = 1 + 2 * LENGTH_BYTES;

/** In place of an inode, the source of a copy within the result. */
export const RESULT = 0;

/** The committed state of a store. */
export interface DeltaBase {
  readonly table: Pick<InodeTable, 'get'>;
  readonly contents: Pick<Contents, 'read' | 'damaged'>;
}

export interface CopySource {
  readonly id: number;
  readonly offset: number;
}

/** Builds one delta at a time. */
export class DeltaWriter {
  /** The operations for a range are less than twice as long as the range. */
  readonly #bytes = Buffer.allocUnsafeSlow(2 * MAX_DATA_BYTES);
  #at = HEADER_BYTES;

  #begin(type: number, at: number, length: number): number {
    const bytes = this.#bytes;
    const next = bytes.writeUIntLE(at, bytes.writeUInt8(type, this.#at), LENGTH_BYTES);
    return bytes.writeUIntLE(length, next, LENGTH_BYTES);
  }

  literal(result: Buffer, start: number, end: number): void {
    if (start === end) return;
    const at = this.#begin(OPERATION.literal, start, end - start);
    this.#at = at + result.copy(this.#bytes, at, start, end);
  }

  copy(at: number, length: number, { id, offset }: CopySource): void {
    const next = this.#bytes.writeUIntLE(id, this.#begin(OPERATION.copy, at, length), NUMBER_BYTES);
    this.#at = this.#bytes.writeUIntLE(offset, next, NUMBER_BYTES);
  }

  finish(id: number, offset: number, result: Buffer): DeltaRecord {
    this.#bytes.writeUInt32LE(crc32(result), this.#bytes.writeUIntLE(result.length, 0, LENGTH_BYTES));
    const bytes = Buffer.from(this.#bytes.subarray(0, this.#at));
    this.#at = HEADER_BYTES;
    return { kind: 'delta', id, offset, bytes };
  }
}

/**
 * Returns the write that a delta describes. Throws a ChangesetError if the delta is invalid on every replica,
 * and a DamagedReplicaError if this replica's files do not yield the result that the primary has verified.
 */
export function expandDelta({ id, offset, bytes }: DeltaRecord, { table, contents }: DeltaBase): DataRecord {
  if (bytes.length < HEADER_BYTES) throw invalid('a delta is truncated');
  const size = bytes.readUIntLE(0, LENGTH_BYTES);
  if (size > MAX_DATA_BYTES || offset + size > MAX_FILE_BYTES) throw invalid('a delta is too large');
  const result = Buffer.allocUnsafe(size).fill(0);
  for (let next = HEADER_BYTES; next < bytes.length;) {
    const start = next + OPERATION_BYTES;
    if (start > bytes.length) throw invalid('a delta is truncated');
    const type = bytes[next];
    const at = bytes.readUIntLE(next + 1, LENGTH_BYTES);
    const length = bytes.readUIntLE(next + 1 + LENGTH_BYTES, LENGTH_BYTES);
    next = start + (type === OPERATION.literal ? length : 2 * NUMBER_BYTES);
    if (next > bytes.length || at + length > size) throw invalid('a delta is out of range');
    if (type === OPERATION.literal) {
      bytes.copy(result, at, start, next);
      continue;
    }
    if (type !== OPERATION.copy) throw invalid('a delta has an unknown operation');
    const source = bytes.readUIntLE(start, NUMBER_BYTES);
    const from = bytes.readUIntLE(start + NUMBER_BYTES, NUMBER_BYTES);
    // Bytes beyond the committed size may be staged, and would depend on the order of the chunks.
    const source_size = source === RESULT ? size : (table.get(source)?.size ?? -1);
    if (from + length > source_size) {
      throw invalid('a delta copies bytes that do not exist');
    }
    if (source === RESULT) result.copyWithin(at, from, from + length);
    else contents.read(source, result.subarray(at, at + length), from);
  }
  if (crc32(result) !== bytes.readUInt32LE(LENGTH_BYTES)) {
    throw contents.damaged(id, 'it or its database does not match a delta');
  }
  return { kind: 'data', id, offset, bytes: result };
}
