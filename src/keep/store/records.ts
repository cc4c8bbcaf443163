/**
 * The records that describe changes to a directory, and their encoding as chunks
 * (docs/design/capture.md). A chunk has one byte for its encoding, and a body that may be deflated. Each
 * record in the body has a kind, fixed fields, and a payload with its length. Names and link targets are byte
 * strings in `latin1`, because Linux does not require them to be UTF-8.
 *
 * This is a stored format. Whether a chunk is well-formed depends only on its bytes, so all replicas reject
 * the same chunks.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { hasCode } from '../../common/errors.js';
import { ChangesetError } from '../common/errors.js';
import { ownerOf, type Owner } from './owner.js';

export type ChangeRecord = DataRecord | DeltaRecord | InodeRecord | NameRecord | SettingsRecord;

export interface DataRecord {
  readonly kind: 'data';
  readonly id: number;
  readonly offset: number;
  readonly bytes: Buffer;
}

/** Format 5: a write whose `bytes` describe the data (delta.ts). */
export interface DeltaRecord extends Omit<DataRecord, 'kind'> {
  readonly kind: 'delta';
}

export const FILE_TYPES = ['file', 'directory', 'symlink'] as const;
export type FileType = (typeof FILE_TYPES)[number];

/** `size` and `mtime_ms` are 0 except for a file, and `target` is empty except for a symbolic link. */
export interface Attributes {
  readonly type: FileType;
  readonly mode: number;
  readonly size: number;
  readonly mtime_ms: number;
  readonly target: string;
  /** From format 6 on. Only with an owner can the mode of a directory have all `DIRECTORY_BITS`. */
  readonly owner?: Owner | undefined;
}

export interface InodeRecord extends Attributes {
  readonly kind: 'inode';
  readonly id: number;
}

export interface NameRecord {
  readonly kind: 'name';
  readonly parent: number;
  readonly name: string;
  /** 0 removes the name. */
  readonly id: number;
}

export interface SettingsRecord {
  readonly kind: 'settings';
  readonly ignore: readonly string[];
}

/** The maximum chunk size: 900 KB in base64, which fits into a log value. */
export const MAX_CHUNK_BYTES = 675_000;
/** Half of what ext4 supports, so that no valid record can fail on a replica with EFBIG. */
export const MAX_FILE_BYTES = 2 ** 43;
export const MAX_DATA_BYTES = 256 * 1024;
export const PERMISSION_BITS = 0o777;
/**
 * The permissions with the setgid and sticky bits. Setuid, and setgid on a file, would let members create
 * privileged programs.
 */
export const DIRECTORY_BITS = 0o3777;
export const MAX_NAME_BYTES = 255;
const MAX_TARGET_BYTES = 4_095;
/** The year 2446, where the timestamps of ext4 end. */
export const MAX_MTIME_MS = 15_000_000_000_000;

/** An `owned-inode` is an `InodeRecord` with an owner. */
const KINDS = ['data', 'inode', 'name', 'settings', 'delta', 'owned-inode'] as const;
const NUMBER_BYTES = 6;
const LENGTH_BYTES = 3;
/** An upper bound on the fixed fields of a record, without an owner. */
const HEADER_BYTES = 32;
const ID_BYTES = 4;

/** The first byte of a chunk. */
const ENCODING = { plain: 0, deflated: 1 } as const;
const MAX_BODY_BYTES = MAX_CHUNK_BYTES - 1;
/** Compressing less than this costs more time than it saves. */
const MIN_DEFLATED_BYTES = 4_096;
/** A large body is compressed only if a sample shrinks, because most uploads are compressed already. */
const SAMPLE_BYTES = 16_384;
const MAX_SAMPLE_RATIO = 0.9;

const CORRUPT_DEFLATE_CODES = ['Z_DATA_ERROR', 'Z_BUF_ERROR', 'ERR_BUFFER_TOO_LARGE'];

/** Shared by all encoders. Each chunk is built in it without yielding. */
const body = Buffer.allocUnsafeSlow(MAX_BODY_BYTES);

/** Encodes records as chunks in base64url. Each chunk can be decoded alone. */
export function* encodeRecords(records: Iterable<ChangeRecord>): Generator<string> {
  let at = 0;
  for (const record of records) {
    const payload = payloadOf(record);
    if (at + headerBytes(record) + payload.length > MAX_BODY_BYTES) {
      yield toChunk(body.subarray(0, at));
      at = 0;
    }
    at = writeRecord(body, at, record, payload);
  }
  if (at > 0) yield toChunk(body.subarray(0, at));
}

/** An upper bound on the length of a record in the body of a chunk. */
export function encodedBytes(record: ChangeRecord): number {
  return headerBytes(record) + payloadOf(record).length;
}

/**
 * This decides where a chunk ends, and a snapshot without owners must have the same bytes as in earlier
 * releases.
 */
function headerBytes(record: ChangeRecord): number {
  return hasOwner(record) ? HEADER_BYTES + 2 * ID_BYTES : HEADER_BYTES;
}

function hasOwner(record: ChangeRecord): record is InodeRecord & { readonly owner: Owner } {
  return record.kind === 'inode' && record.owner !== undefined;
}

/** Reused while bodies are large, and collected afterwards. */
let scratch: WeakRef<Buffer> | undefined;

/** Encodes records as one uncompressed body of any size. The result is valid until the next call. */
export function encodeBody(records: readonly ChangeRecord[]): Buffer {
  const max_bytes = records.reduce((sum, record) => sum + encodedBytes(record), 0);
  let bytes = scratch?.deref();
  if (bytes === undefined || bytes.length < max_bytes) {
    bytes = Buffer.allocUnsafeSlow(max_bytes);
    scratch = new WeakRef(bytes);
  }
  let end = 0;
  for (const record of records) end = writeRecord(bytes, end, record);
  return bytes.subarray(0, end);
}

/** Adds a record to the body of a chunk, and returns the end of it. */
function writeRecord(to: Buffer, start: number, record: ChangeRecord, payload = payloadOf(record)): number {
  const at = to.writeUIntLE(payload.length, writeFields(to, record, start), LENGTH_BYTES);
  return at + payload.copy(to, at);
}

function payloadOf(record: ChangeRecord): Buffer {
  if (record.kind === 'data' || record.kind === 'delta') return record.bytes;
  if (record.kind === 'settings') return Buffer.from(record.ignore.join('\0'));
  return Buffer.from(record.kind === 'name' ? record.name : record.target, 'latin1');
}

function writeFields(to: Buffer, record: ChangeRecord, start: number): number {
  let at = to.writeUInt8(KINDS.indexOf(hasOwner(record) ? 'owned-inode' : record.kind), start);
  if (record.kind === 'settings') return at;
  at = to.writeUIntLE(record.id, at, NUMBER_BYTES);
  if (record.kind === 'data' || record.kind === 'delta') {
    return to.writeUIntLE(record.offset, at, NUMBER_BYTES);
  }
  if (record.kind === 'name') return to.writeUIntLE(record.parent, at, NUMBER_BYTES);
  if (hasOwner(record)) at = to.writeUInt32LE(record.owner.gid, to.writeUInt32LE(record.owner.uid, at));
  at = to.writeUInt16LE(record.mode, to.writeUInt8(FILE_TYPES.indexOf(record.type), at));
  return to.writeDoubleLE(record.mtime_ms, to.writeUIntLE(record.size, at, NUMBER_BYTES));
}

function toChunk(bytes: Buffer): string {
  const deflate = (input: Buffer): Buffer => deflateRawSync(input, { level: 1 });
  const middle = bytes.length >>> 1;
  const is_worthwhile =
    bytes.length < 4 * SAMPLE_BYTES
      ? bytes.length >= MIN_DEFLATED_BYTES
      : deflate(bytes.subarray(middle, middle + SAMPLE_BYTES)).length < SAMPLE_BYTES * MAX_SAMPLE_RATIO;
  const shorter = is_worthwhile ? deflate(bytes) : bytes;
  const parts =
    shorter.length < bytes.length
      ? [Buffer.of(ENCODING.deflated), shorter]
      : [Buffer.of(ENCODING.plain), bytes];
  return Buffer.concat(parts).toString('base64url');
}

/** Decodes one chunk. Throws a ChangesetError unless every record is well-formed. */
export function decodeRecords(chunk: string): ChangeRecord[] {
  return decodeBody(bodyOf(Buffer.from(chunk, 'base64url')));
}

/** The records refer to the memory of `bytes`. */
export function decodeBody(bytes: Buffer): ChangeRecord[] {
  const reader = new FieldReader(bytes);
  const records: ChangeRecord[] = [];
  while (!reader.is_done) records.push(readRecord(reader));
  return records;
}

export function invalid(reason: string): ChangesetError {
  return new ChangesetError(`cannot apply the change to the replica: ${reason}.`);
}

function bodyOf(chunk: Buffer): Buffer {
  if (chunk[0] === ENCODING.plain) return chunk.subarray(1);
  if (chunk[0] !== ENCODING.deflated) throw invalid('its encoding is unknown');
  try {
    return inflateRawSync(chunk.subarray(1), { maxOutputLength: MAX_BODY_BYTES });
  } catch (error) {
    // Every replica must reject the same chunks, and a lack of memory concerns only this one.
    if (!CORRUPT_DEFLATE_CODES.some((code) => hasCode(error, code))) throw error;
    throw invalid('its compressed data is corrupt');
  }
}

function readRecord(reader: FieldReader): ChangeRecord {
  const kind = KINDS[reader.number(1)];
  if (kind === undefined) throw invalid('a record type is unknown');
  if (kind === 'settings') return { kind, ignore: reader.payload().toString().split('\0').filter(Boolean) };
  const id = reader.number(NUMBER_BYTES);
  if (kind === 'name') {
    const parent = reader.number(NUMBER_BYTES);
    const name = reader.payload().toString('latin1');
    if (!isName(name)) throw invalid(`${JSON.stringify(name)} is not a file name`);
    return { kind, id, parent, name };
  }
  if (id === 0) throw invalid('a record has no inode');
  if (kind === 'inode') return { kind, id, ...readAttributes(reader, PERMISSION_BITS) };
  if (kind === 'owned-inode') {
    const owner = ownerOf(reader.number(ID_BYTES), reader.number(ID_BYTES));
    return { kind: 'inode', id, ...readAttributes(reader, DIRECTORY_BITS), owner };
  }
  const offset = reader.number(NUMBER_BYTES);
  const bytes = reader.payload();
  if (bytes.length > MAX_DATA_BYTES || offset + bytes.length > MAX_FILE_BYTES) {
    throw invalid('a write is too large');
  }
  return { kind, id, offset, bytes };
}

/**
 * The checkout joins names into paths, so a name must be one component that cannot leave its directory (D9).
 */
function isName(name: string): boolean {
  return (
    name.length <= MAX_NAME_BYTES && !/^\.{0,2}$/.test(name) && !name.includes('/') && !name.includes('\0')
  );
}

function readAttributes(reader: FieldReader, directory_bits: number): Attributes {
  const type = FILE_TYPES[reader.number(1)];
  const mode = reader.number(2);
  const size = reader.number(NUMBER_BYTES);
  const mtime_ms = reader.take(8).readDoubleLE();
  const target = reader.payload().toString('latin1');
  const is_target_valid =
    (type === 'symlink') === (target !== '') && target.length <= MAX_TARGET_BYTES && !target.includes('\0');
  const max_mode = type === 'directory' ? directory_bits : PERMISSION_BITS;
  const is_in_range = mode <= max_mode && mtime_ms >= 0 && mtime_ms <= MAX_MTIME_MS;
  const max_size = type === 'file' ? MAX_FILE_BYTES : 0;
  if (type === undefined || !is_target_valid || !is_in_range || size > max_size) {
    throw invalid('an inode has invalid attributes');
  }
  return { type, mode, size, mtime_ms, target };
}

class FieldReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get is_done(): boolean {
    return this.#at === this.#bytes.length;
  }

  take(length: number): Buffer {
    if (this.#at + length > this.#bytes.length) throw invalid('a record is truncated');
    const start = this.#at;
    this.#at += length;
    return this.#bytes.subarray(start, this.#at);
  }

  number(length: number): number {
    const value = this.take(length).readUIntLE(0, length);
    // A number of six bytes is a double, which V8 would allocate separately for each field of each inode.
    return value < 2 ** 31 ? value | 0 : value;
  }

  payload(): Buffer {
    return this.take(this.number(LENGTH_BYTES));
  }
}
