import { crc32 } from 'node:zlib';
import { formatAddress, type Address } from '../core/types/address.js';
import type { AgentIndex } from '../core/types/ids.js';
import { MAX_MESSAGE_BYTES } from '../core/types/limits.js';
import { sizeOf, writeTo, type Encoded } from '../wire/bytes/message-writer.js';

/**
 * Encoding of the journal, without I/O (spec.md, "Durability"). A segment contains
 *
 *     <crc> paxosd-journal 1 segment <number> group <first sequence> of <host:port> journal <id>
 *     <crc> group <sequence> <bytes> <records>
 *     <crc> <verdict> <message>
 *     …
 *
 * followed by zeros to its end. A checksum is the CRC-32 of the rest of its line, as eight hexadecimal
 * digits.
 */
export const FORMAT_VERSION = 1;

/**
 * The founding members and the owner of this journal, needed to convert between agent indices and addresses.
 */
export interface Members {
  readonly agents: readonly Address[];
  readonly self: AgentIndex;
}

/** Identifies the journal that a segment belongs to. */
export interface Stamp {
  readonly node: Address;
  /** A random id, generated when the journal was initialised. */
  readonly journal: string;
}

/** Eight digits and a space before the text of each line, and a newline after it. */
export const LINE_OVERHEAD_BYTES = 10;
export const CHECKSUM_BYTES = 9;
export const NEWLINE = 0x0a;

/** Digits of a sequence number: enough for 30,000 years of 1,000 groups a second. */
const SEQUENCE_DIGITS = 15;
const BYTES_DIGITS = 8;
const RECORDS_DIGITS = 6;

/** The group header has a fixed width, so that rewriting it for a torn group does not move the records. */
export const GROUP_HEADER_BYTES =
  LINE_OVERHEAD_BYTES + 'group '.length + SEQUENCE_DIGITS + 1 + BYTES_DIGITS + 1 + RECORDS_DIGITS;

/**
 * The longest segment header, for the longest host name. It is smaller than a sector, so it is written
 * atomically.
 */
export const MAX_SEGMENT_HEADER_BYTES = 400;

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;

/** Record bytes per group. Bounds the memory of recovery and the duration of one write. */
export const MAX_GROUP_BYTES = 1024 * 1024;

/** The longest record line. Such a record may exceed MAX_GROUP_BYTES and then forms a group of its own. */
export const MAX_RECORD_BYTES = LINE_OVERHEAD_BYTES + 'accepted '.length + MAX_MESSAGE_BYTES;

function checksum(text: string): string {
  return crc32(text).toString(16).padStart(8, '0');
}

function digits(n: number, width: number): string {
  return String(n).padStart(width, '0');
}

/** Builds a complete line, with checksum and newline. */
export function lineOf(text: string): Buffer {
  return Buffer.from(`${checksum(text)} ${text}\n`);
}

/** Like `lineOf`, for a text in pieces, some of which are already encoded. */
export function lineOfPieces(pieces: readonly Uint8Array[]): Buffer {
  const line = Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), ...pieces, Buffer.of(NEWLINE)]);
  writeChecksum(line, 0, line.length - 1);
  return line;
}

const SPACE = 0x20;
const HEX_DIGITS = Buffer.from('0123456789abcdef');

/** Writes the checksum and its space at `start`, for the text from `start` + CHECKSUM_BYTES to `end`. */
function writeChecksum(bytes: Buffer, start: number, end: number): void {
  let rest = crc32(bytes.subarray(start + CHECKSUM_BYTES, end));
  for (let i = CHECKSUM_BYTES - 2; i >= 0; i--) {
    bytes[start + i] = HEX_DIGITS[rest & 15] ?? 0;
    rest >>>= 4;
  }
  bytes[start + CHECKSUM_BYTES - 1] = SPACE;
}

function hasChecksum(bytes: Buffer, start: number, end: number): boolean {
  if (bytes[start + CHECKSUM_BYTES - 1] !== SPACE) return false;
  let rest = crc32(bytes.subarray(start + CHECKSUM_BYTES, end));
  for (let i = CHECKSUM_BYTES - 2; i >= 0; i--) {
    if (bytes[start + i] !== HEX_DIGITS[rest & 15]) return false;
    rest >>>= 4;
  }
  return true;
}

/** The text of a line; undefined unless the bytes are one line with a valid checksum. */
export function textOfLine(bytes: Buffer): string | undefined {
  const end = bytes.length;
  return isLine(bytes, 0, end) ? bytes.toString('utf8', CHECKSUM_BYTES, end - 1) : undefined;
}

/** Whether [`start`, `end`) is one line with a valid checksum. */
export function isLine(bytes: Buffer, start: number, end: number): boolean {
  if (end > bytes.length || end - start < LINE_OVERHEAD_BYTES || bytes[end - 1] !== NEWLINE) return false;
  return hasChecksum(bytes, start, end - 1);
}

/** The header line of segment `number`, whose first group will be `first`. */
export function segmentHeader(stamp: Stamp, number: number, first: number): Buffer {
  const place = `segment ${digits(number, 10)} group ${digits(first, SEQUENCE_DIGITS)}`;
  const owner = `of ${formatAddress(stamp.node)} journal ${stamp.journal}`;
  return lineOf(`paxosd-journal ${FORMAT_VERSION} ${place} ${owner}`);
}

const SEGMENT_HEADER = /^paxosd-journal (\d+) segment (\d+) group (\d+) of (\S+) journal (\S+)$/;

/** How the start of a segment differs from the expected header. */
export type HeaderDifference =
  /** The header is invalid and may have been torn. */
  | { readonly kind: 'damaged' }
  /** The header belongs to this journal, but groups before its first one are missing. */
  | { readonly kind: 'groups-missing'; readonly first: number }
  | { readonly kind: 'foreign'; readonly reason: string };

export function differenceOfHeader(
  bytes: Buffer,
  stamp: Stamp,
  number: number,
  first: number,
): HeaderDifference {
  const end = bytes.indexOf(NEWLINE);
  const text = end < 0 ? undefined : textOfLine(bytes.subarray(0, end + 1));
  if (text === undefined) return { kind: 'damaged' };
  const parts = SEGMENT_HEADER.exec(text);
  const reason = parts ? reasonOfDifference(parts, stamp, number) : 'it has no segment header';
  if (reason !== undefined) return { kind: 'foreign', reason };
  const found = Number(parts?.[3]);
  if (found > first) return { kind: 'groups-missing', first: found };
  return { kind: 'foreign', reason: `it begins with group ${found}, and group ${first} was expected` };
}

function reasonOfDifference(parts: RegExpExecArray, stamp: Stamp, number: number): string | undefined {
  const [, version, segment, , node, journal] = parts;
  if (Number(version) !== FORMAT_VERSION) {
    return `it has format ${String(version)}, but this release supports format ${FORMAT_VERSION}`;
  }
  if (node !== formatAddress(stamp.node)) return `it belongs to the node ${String(node)}`;
  if (journal !== stamp.journal) return 'it belongs to another journal of this node, initialised separately';
  return Number(segment) === number ? undefined : `it is segment ${Number(segment)}`;
}

export interface GroupHeader {
  readonly sequence: number;
  /** Total length of the record lines that follow. */
  readonly bytes: number;
  readonly records: number;
}

export function groupHeader(header: GroupHeader): Buffer {
  const sequence = digits(header.sequence, SEQUENCE_DIGITS);
  const bytes = digits(header.bytes, BYTES_DIGITS);
  return lineOf(`group ${sequence} ${bytes} ${digits(header.records, RECORDS_DIGITS)}`);
}

const GROUP_HEADER = /^group (\d{15}) (\d{8}) (\d{6})$/;

/** The text after the checksum in every group header, used to search for headers. */
export const GROUP_MARK = ' group ';
export const GROUP_MARK_AT = CHECKSUM_BYTES - 1;

/** Parses the group header at the start of `bytes`; undefined if it is invalid. */
export function parseGroupHeader(bytes: Buffer): GroupHeader | undefined {
  if (bytes.length < GROUP_HEADER_BYTES) return undefined;
  const text = textOfLine(bytes.subarray(0, GROUP_HEADER_BYTES));
  const parts = text === undefined ? null : GROUP_HEADER.exec(text);
  if (!parts) return undefined;
  const header = { sequence: Number(parts[1]), bytes: Number(parts[2]), records: Number(parts[3]) };
  const most_bytes = header.records === 1 ? MAX_RECORD_BYTES : MAX_GROUP_BYTES;
  return header.bytes <= most_bytes && header.records > 0 ? header : undefined;
}

/** A range within the record bytes of a group. */
export interface GroupRange {
  readonly start: number;
  readonly end: number;
}

/** A record line with a valid checksum. */
export class RecordLine implements GroupRange {
  constructor(
    /** The group without its header. Must not be modified. */
    readonly bytes: Buffer,
    readonly start: number,
    readonly end: number,
  ) {}

  /** Verdict and message, without checksum and newline. */
  get text(): string {
    return this.bytes.toString('utf8', this.start + CHECKSUM_BYTES, this.end - 1);
  }
}

export interface GroupBody {
  readonly lines: readonly RecordLine[];
  /** The first invalid record, if any. It ends at the next newline or at the end of the group. */
  readonly bad: GroupRange | undefined;
}

/**
 * Splits the record bytes of a group into lines, up to the first invalid one. `bytes` may be truncated by the
 * end of the file.
 */
export function splitGroup(bytes: Buffer, header: GroupHeader): GroupBody {
  const lines: RecordLine[] = [];
  let start = 0;
  while (start < header.bytes) {
    const newline = bytes.indexOf(NEWLINE, start);
    const end = newline < 0 ? header.bytes : newline + 1;
    if (!isLine(bytes, start, end)) return { lines, bad: { start, end } };
    lines.push(new RecordLine(bytes, start, end));
    start = end;
  }
  const bad = lines.length === header.records ? undefined : { start: 0, end: header.bytes };
  return { lines: bad ? [] : lines, bad };
}

/*
 * A crash can tear a write in two ways: everything from some point on is missing, or its entire part of some
 * sector is still zero. Anything else was damaged after it was written. No line contains a zero byte, and no
 * single bit flip turns the last byte of a line into one.
 */

/**
 * Whether everything from some point in the bad range on is zero or beyond the end of the file. `end` is the
 * expected length.
 */
export function isCutShort(bytes: Buffer, bad: GroupRange, end: number): boolean {
  let written = Math.min(bytes.length, end);
  while (written > 0 && bytes[written - 1] === 0) written--;
  return written < bad.end;
}

/** Whether the bad range's entire part of some sector is zero. `at` is the file offset of `bytes`. */
export function hasZeroSector(bytes: Buffer, at: number, bad: GroupRange): boolean {
  let from = bad.start;
  while (from < bad.end) {
    const sectorEnd = (Math.floor((at + from) / SECTOR_BYTES) + 1) * SECTOR_BYTES - at;
    const to = Math.min(sectorEnd, bad.end);
    if (isZero(bytes.subarray(from, to))) return true;
    from = to;
  }
  return false;
}

const ZEROS = Buffer.alloc(64 * 1024);

export function isZero(bytes: Buffer): boolean {
  for (let at = 0; at < bytes.length; at += ZEROS.length) {
    const chunk = bytes.subarray(at, at + ZEROS.length);
    if (!chunk.equals(ZEROS.subarray(0, chunk.length))) return false;
  }
  return true;
}

/** The prefixes of the records that contain a decree. */
export const ACCEPTED_BYTES = Buffer.from('accepted ');
export const LEARNT_BYTES = Buffer.from('learnt ');

/** The exact length of a record's line. */
export function lineBytes(record: Encoded): number {
  return LINE_OVERHEAD_BYTES + sizeOf(record);
}

/** An upper bound on `lineBytes` that needs no scan: three bytes per UTF-16 unit. */
export function mostBytes(record: Encoded): number {
  return LINE_OVERHEAD_BYTES + 3 * record.length;
}

const INITIAL_GROUP_BYTES = 16 * 1024;

/** Builds a group: record lines after space reserved for the header. */
export class GroupBuilder {
  records = 0;
  /** Header included. */
  length = GROUP_HEADER_BYTES;
  private buffer = Buffer.allocUnsafeSlow(INITIAL_GROUP_BYTES);

  /** Appends a record line and returns its offset from the start of the header. */
  append(record: Encoded): number {
    const start = this.length;
    if (start + mostBytes(record) > this.buffer.length) this.ensureCapacity(start + lineBytes(record));
    const at = start + CHECKSUM_BYTES;
    const end = writeTo(this.buffer, at, record) + 1;
    writeChecksum(this.buffer, start, end - 1);
    this.buffer[end - 1] = NEWLINE;
    this.length = end;
    this.records++;
    return start;
  }

  /** The group's bytes; valid until `clear`. */
  finish(sequence: number): Buffer {
    const header = { sequence, bytes: this.length - GROUP_HEADER_BYTES, records: this.records };
    groupHeader(header).copy(this.buffer);
    return this.buffer.subarray(0, this.length);
  }

  /** Resets the builder and keeps its buffer. */
  clear(): void {
    this.records = 0;
    this.length = GROUP_HEADER_BYTES;
  }

  private ensureCapacity(needed: number): void {
    if (needed <= this.buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.buffer.length));
    this.buffer.copy(larger, 0, 0, this.length);
    this.buffer = larger;
  }
}
