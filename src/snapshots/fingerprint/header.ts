/** Recognizes a SQLite database by its header (sqlite.org/fileformat.html, "The Database Header"). */
import { open } from 'node:fs/promises';
import { readFully } from '../../common/file-io.js';
import type { Verdict } from './reading.js';

const MAGIC = 'SQLite format 3\0';
const HEADER_BYTES = 100;

/** Offsets in the header. */
const PAGE_SIZE = 16;
const READ_VERSION = 19;
export const RESERVED_BYTES = 20;
const CHANGE_COUNTER = 24;
const PAGE_COUNT = 28;
const PAGE_COUNT_VALID_FOR = 92;

const MAX_READ_VERSION = 2;

/** Returns the verdict if the header and the size of the file decide it, or undefined if SQLite must. */
export async function classify(path: string): Promise<Verdict | undefined> {
  await using file = await open(path);
  const header = Buffer.alloc(HEADER_BYTES);
  const length = await readFully(file.fd, header, 0);
  if (header.toString('latin1', 0, Math.min(length, MAGIC.length)) !== MAGIC) return { kind: 'opaque' };
  if (length < HEADER_BYTES) return truncated(length, HEADER_BYTES);
  const page_bytes = header.readUInt16BE(PAGE_SIZE) === 1 ? 65_536 : header.readUInt16BE(PAGE_SIZE);
  const is_page_size = page_bytes >= 512 && (page_bytes & (page_bytes - 1)) === 0;
  if (!is_page_size || header.readUInt8(READ_VERSION) > MAX_READ_VERSION) return { kind: 'opaque' };
  if (header.readUInt32BE(CHANGE_COUNTER) !== header.readUInt32BE(PAGE_COUNT_VALID_FOR)) return undefined;
  const { size } = await file.stat();
  const expected_bytes = header.readUInt32BE(PAGE_COUNT) * page_bytes;
  // SQLite itself would pad an incomplete last page with zeros.
  if (size < expected_bytes) return truncated(size, expected_bytes);
  // The application has appended other state, which a comparison of the tables would miss.
  return size % page_bytes === 0 ? undefined : { kind: 'opaque' };
}

function truncated(size: number, expected_bytes: number): Verdict {
  return { kind: 'damaged', reason: `the database is truncated to ${size} of ${expected_bytes} bytes` };
}
