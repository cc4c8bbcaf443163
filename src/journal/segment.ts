import { join } from 'node:path';
import { corruption, JournalError, RESTORE_ADVICE } from './journal-error.js';
import { hasCode } from '../common/errors.js';
import { unreadable, writeFully, type Storage, type StorageFile } from './storage.js';

/** The paths in a data directory, and the creation of segment files (spec.md, "Durability"). */

/**
 * Large enough that switching segments is rare, and small enough that preallocation does not occupy the disk
 * for long.
 */
export const SEGMENT_BYTES = 16 * 1024 * 1024;

/** The minimum, for tests. The longest segment header and a few groups fit. */
export const MIN_SEGMENT_BYTES = 1024;

/** Offsets in a segment are stored as 32-bit numbers. */
export const MAX_SEGMENT_BYTES = 2 ** 30;

export const identityPath = (directory: string): string => join(directory, 'identity.json');
/** See `MemberMetadata`. */
export const memberMetadataPath = (directory: string): string => join(directory, 'members.json');
/** See `ResponseDigests`. */
export const answersPath = (directory: string): string => join(directory, 'answers');
/** See `ApplicationMetadata`. */
export const applicationMetadataPath = (directory: string): string => join(directory, 'application.json');
export const lockPath = (directory: string): string => join(directory, 'lock');
/** Exists after a failed write or flush, so that the next start does not trust the page cache. */
export const failureMarkerPath = (directory: string): string => join(directory, 'failed');
export const journalPath = (directory: string): string => join(directory, 'journal');
/** See `Base`. Exists only if the journal was compacted. */
export const basePath = (directory: string): string => join(journalPath(directory), 'base');

export function segmentPath(directory: string, number: number): string {
  return join(journalPath(directory), `${String(number).padStart(10, '0')}.log`);
}

const SEGMENT_NAME = /^(\d{10})\.log$/;
const UNFINISHED_NAME = /^\d{10}\.log\.new$/;
/** The name of a segment while it is being created. */
export const unfinishedPath = (path: string): string => `${path}.new`;

export interface Listing {
  /** The last segment. Segments are numbered consecutively. */
  readonly last: number;
  /** Files whose creation or removal was interrupted by a crash. */
  readonly leftovers: readonly string[];
}

/** Lists the segments of an initialised directory, starting at `first`. Rejects if any is missing. */
export async function listSegments(storage: Storage, directory: string, first: number): Promise<Listing> {
  const path = journalPath(directory);
  const names = await storage.list(path).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) {
      throw new JournalError('missing', `${path} is missing. ${RESTORE_ADVICE}`, path);
    }
    throw unreadable(path, error);
  });
  const all = names.flatMap((name) => SEGMENT_NAME.exec(name)?.[1] ?? []).map(Number);
  all.sort((a, b) => a - b);
  const numbers = all.filter((number) => number >= first);
  if (numbers.length === 0) {
    throw new JournalError('missing', `${path} contains no segment. ${RESTORE_ADVICE}`, path);
  }
  const gap = numbers.findIndex((number, index) => number !== first + index);
  if (gap >= 0) {
    const missing = segmentPath(directory, first + gap);
    const message = `${missing} is missing, although later segments exist. ${RESTORE_ADVICE}`;
    throw new JournalError('missing', message, missing);
  }
  const unfinished = names.filter((name) => UNFINISHED_NAME.test(name)).map((name) => join(path, name));
  const compacted = all.filter((number) => number < first).map((number) => segmentPath(directory, number));
  return { last: first + numbers.length - 1, leftovers: [...unfinished, ...compacted] };
}

/** Size of one write while a segment is zero-filled. */
const FILL_BYTES = 1024 * 1024;

/**
 * The minimum size of one write while the disk is shared with group commits. A flush that follows such a
 * write is no slower.
 */
const GENTLE_FILL_BYTES = 256 * 1024;

/** Paces zero-filling while the disk is in use. Each chunk is flushed separately. */
export interface FillPace {
  /** The offset that filling should have reached by now. */
  due(): number;
  /** Awaited between two chunks if filling is on schedule. */
  rest(): Promise<void> | undefined;
}

const NO_BYTES = Buffer.alloc(0);

/** The initial bytes of a new segment, in order. */
export type Contents = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/**
 * Creates a segment with `contents` followed by zeros up to `bytes`. The file is renamed into place,
 * replacing any existing one, only once it is durable, and the name is durable when this resolves. A crash
 * therefore leaves the complete new file or the old one, never a partial segment under its final name.
 */
export async function createSegment(
  storage: Storage,
  directory: string,
  number: number,
  bytes: number,
  contents: Contents = [],
  pace?: FillPace,
): Promise<void> {
  const path = segmentPath(directory, number);
  const temporary = unfinishedPath(path);
  await removeIfExists(storage, temporary);
  const file = await storage.open(temporary, 'create');
  try {
    await fill(file, bytes, contents, pace);
  } catch (error) {
    // On a full disk, the partial file would occupy the remaining space.
    await removeIfExists(storage, temporary).catch(() => undefined);
    throw error;
  }
  await storage.rename(temporary, path);
  await storage.syncDirectory(journalPath(directory));
}

/** Writes `contents` and zeros up to `bytes`, then flushes and closes the file. */
async function fill(
  file: StorageFile,
  bytes: number,
  contents: Contents,
  pace: FillPace | undefined,
): Promise<void> {
  try {
    let at = 0;
    for await (const part of contents) {
      await writeFully(file, part, at);
      at += part.length;
    }
    let zeros = NO_BYTES;
    while (at < bytes) {
      const part_bytes = Math.min(
        bytes - at,
        pace ? Math.max(GENTLE_FILL_BYTES, pace.due() - at) : FILL_BYTES,
      );
      if (part_bytes > zeros.length) zeros = Buffer.alloc(part_bytes);
      await writeFully(file, zeros.subarray(0, part_bytes), at);
      at += part_bytes;
      if (!pace || at >= bytes) continue;
      await file.datasync();
      if (at >= pace.due()) await pace.rest();
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

export async function removeIfExists(storage: Storage, path: string): Promise<void> {
  await storage.remove(path).catch((error: unknown) => {
    if (!hasCode(error, 'ENOENT')) throw error;
  });
}

/** The error for an empty segment, which is damage because a segment is complete before it gets its name. */
export function emptied(path: string): JournalError {
  return corruption(path, 0, 'the file is empty, which a crash cannot cause');
}
