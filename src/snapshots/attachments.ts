import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describeError, hasCode } from '../common/errors.js';
import { noteBulkBuffer } from '../common/heap.js';
import { allowsAttachments } from '../core/types/configuration.js';
import { textOf, type Value } from '../core/types/value.js';
import { JournalError } from '../journal/journal-error.js';
import { unreadable, unwritable, writeFully, type Storage } from '../journal/storage.js';

/**
 * An attachment is an immutable file that is part of a log value (spec.md, "Attachments"). Its name is
 * `SIZE.CRC32.RANDOM`, which base64url content never matches. A file has this name only when it is complete
 * and flushed; before that it has one of the suffixes below.
 */
const NAME_PATTERN = '[1-9]\\d{0,7}\\.[0-9a-f]{8}\\.[0-9a-f]{24}';
const NAME = new RegExp(`^${NAME_PATTERN}$`);
const RANDOM_BYTES = 12;

/** A value names an attachment in the last string of a short JSON object. */
const IN_VALUE = new RegExp(`^\\{[\\w",:]{1,80}:"(${NAME_PATTERN})"\\}$`);

/** No value that matches IN_VALUE is longer, even as raw JSON text with escaped quotes. */
const MAX_VALUE_LENGTH = 256;

/** Readers hold an attachment in memory. */
export const MAX_ATTACHMENT_BYTES = 16 * 1024 * 1024;

/** Written by the primary's replica and not flushed. The node flushes it when a value names it. */
export const DRAFT_SUFFIX = '.draft';

/** Being written by `writeAttachment`. */
export const PARTIAL_SUFFIX = '.part';

export function attachmentsPath(data_dir: string): string {
  return join(data_dir, 'attachments');
}

export function attachmentBytes(name: string): number {
  return Number.parseInt(name, 10);
}

export function isAttachmentName(text: string): boolean {
  return text.length < MAX_VALUE_LENGTH && NAME.test(text) && attachmentBytes(text) <= MAX_ATTACHMENT_BYTES;
}

/**
 * The attachment that a value names in a log that has reached `format`. Only the log of a `--keep` cluster
 * has a format that allows attachments, so the values of an application are never inspected.
 */
export function attachmentOf(value: Value, format: number): string | undefined {
  if (!allowsAttachments(format) || value.length > MAX_VALUE_LENGTH) return undefined;
  const name = IN_VALUE.exec(textOf(value))?.[1];
  return name !== undefined && isAttachmentName(name) ? name : undefined;
}

/** The key of a chunk's content is within this many characters from the start of its value. */
const CHUNK_HEADER_LENGTH = 80;

/**
 * Whether a value is a `part`: a chunk that a later entry of its transaction commits. This runs for every
 * record, so it decodes only the start of a raw value, in which the quotes are escaped.
 */
export function isStagedChunk(value: Value): boolean {
  if (typeof value === 'string') return value.slice(0, CHUNK_HEADER_LENGTH).includes('"part":');
  const { bytes, start, length } = value;
  const header = Buffer.from(bytes.buffer, bytes.byteOffset + start, Math.min(length, CHUNK_HEADER_LENGTH));
  return header.includes('"part\\":');
}

function prefixOf(size: number, checksum: number): string {
  return `${size}.${checksum.toString(16).padStart(8, '0')}.`;
}

export function hasChecksum(name: string, checksum: number): boolean {
  return name.startsWith(prefixOf(attachmentBytes(name), checksum));
}

export function newAttachmentName(
  bytes: Uint8Array,
  random = randomBytes(RANDOM_BYTES).toString('hex'),
): string {
  const name = prefixOf(bytes.length, crc32(bytes)) + random;
  if (isAttachmentName(name)) return name;
  throw new RangeError(`an attachment has 1 to ${MAX_ATTACHMENT_BYTES} bytes, not ${bytes.length}`);
}

/** Throws a `corrupt` JournalError unless `bytes` are the contents of `name`. `source` is for the message. */
export function verifyAttachment(name: string, bytes: Uint8Array, source: string): void {
  noteBulkBuffer(bytes.length);
  if (name.startsWith(prefixOf(bytes.length, crc32(bytes)))) return;
  const text = `The attachment ${source} is damaged: its size or checksum differs from its name. ${REPAIR_ADVICE}`;
  throw new JournalError('corrupt', text, source);
}

const REPAIR_ADVICE =
  'Start the node, which fetches it from another member, or use another copy of the data.';

function readFailure(path: string, error: unknown): JournalError {
  if (error instanceof JournalError) return error;
  if (!hasCode(error, 'ENOENT')) return unreadable(path, error);
  const text = `The attachment ${path} is missing: ${describeError(error)}. ${REPAIR_ADVICE}`;
  return new JournalError('missing', text, path);
}

/** Writes a draft and returns the name that a value may contain. */
export function writeDraft(data_dir: string, bytes: Uint8Array): string {
  const name = newAttachmentName(bytes);
  const path = join(attachmentsPath(data_dir), name + DRAFT_SUFFIX);
  try {
    mkdirSync(attachmentsPath(data_dir), { recursive: true, mode: 0o750 });
    writeFileSync(path, bytes, { mode: 0o640, flag: 'wx' });
  } catch (error) {
    rmSync(path, { force: true });
    throw error;
  }
  return name;
}

/** Returns the verified contents. Throws a JournalError: `missing`, `corrupt` or `unreadable`. */
export function readAttachmentSync(data_dir: string, name: string): Buffer {
  const path = join(attachmentsPath(data_dir), name);
  try {
    const bytes = readFileSync(path);
    verifyAttachment(name, bytes, path);
    return bytes;
  } catch (error) {
    throw readFailure(path, error);
  }
}

/** The asynchronous form of `readAttachmentSync`. */
export async function readAttachment(
  storage: Storage,
  data_dir: string,
  name: string,
  suffix = '',
): Promise<Buffer> {
  const path = join(attachmentsPath(data_dir), name + suffix);
  try {
    const file = await storage.open(path, 'read');
    const buffer = Buffer.allocUnsafe(Math.min(file.size, attachmentBytes(name) + 1));
    const length = await file.read(buffer, 0).finally(() => file.close());
    const bytes = buffer.subarray(0, length);
    verifyAttachment(name, bytes, path);
    return bytes;
  } catch (error) {
    throw readFailure(path, error);
  }
}

/** Creates the directory of attachments durably, unless it exists. */
export async function makeAttachmentsDirectory(storage: Storage, data_dir: string): Promise<void> {
  await storage.makeDirectory(attachmentsPath(data_dir)).catch((error: unknown) => {
    if (!hasCode(error, 'EEXIST')) throw unwritable(attachmentsPath(data_dir), error);
  });
  await storage.syncDirectory(data_dir);
}

/**
 * Verifies and stores an attachment, replacing any file of that name. It is durable when this resolves.
 * Requires `makeAttachmentsDirectory`, and no concurrent call for the same name.
 */
export async function writeAttachment(
  storage: Storage,
  data_dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  verifyAttachment(name, bytes, name);
  await writeVerifiedAttachment(storage, data_dir, name, bytes);
}

/** Like `writeAttachment`, for bytes that have just passed `verifyAttachment`. */
export async function writeVerifiedAttachment(
  storage: Storage,
  data_dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  const path = join(attachmentsPath(data_dir), name);
  const partial = path + PARTIAL_SUFFIX;
  const discard = (): Promise<void> => storage.remove(partial).catch(() => undefined);
  try {
    await discard();
    const file = await storage.open(partial, 'create');
    try {
      await writeFully(file, bytes, 0);
      await file.datasync();
    } finally {
      await file.close();
    }
    await storage.rename(partial, path);
    await storage.syncDirectory(attachmentsPath(data_dir));
  } catch (error) {
    await discard();
    throw unwritable(path, error);
  }
}
