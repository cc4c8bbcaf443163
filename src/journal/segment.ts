import { join } from 'node:path';
import { corruption, JournalError, RESTORE_ADVICE } from './journal-error.js';
import { hasCode } from '../common/errors.js';
import { unreadable, writeFully, type Storage, type StorageFile } from './storage.js';

/** Where things are in a data directory, and how a segment's file comes to be (spec.md, "Durability"). */

/** Large enough that changing it is rare, small enough that preparing it doesn't hold up the disk for long. */
export const SEGMENT_BYTES = 16 * 1024 * 1024;

/** What tests may go down to: the longest segment header and some groups fit. */
export const MIN_SEGMENT_BYTES = 1024;

/** Places in a segment are kept as numbers of 32 bits. */
export const MAX_SEGMENT_BYTES = 2 ** 30;

export const identityPath = (directory: string): string => join(directory, 'identity.json');
/** What this node remembers of the others. */
export const memberMetadataPath = (directory: string): string => join(directory, 'members.json');
/** What clients were answered, as digests. */
export const answersPath = (directory: string): string => join(directory, 'answers');
/** What one life of a node tells the next of its application. */
export const applicationMetadataPath = (directory: string): string => join(directory, 'application.json');
export const lockPath = (directory: string): string => join(directory, 'lock');
/** Tells the next start that a write or flush failed here, so that nothing cached may be trusted. */
export const failureMarkerPath = (directory: string): string => join(directory, 'failed');
export const journalPath = (directory: string): string => join(directory, 'journal');
/** Where the journal begins, if it was compacted. */
export const basePath = (directory: string): string => join(journalPath(directory), 'base');

export function segmentPath(directory: string, number: number): string {
  return join(journalPath(directory), `${String(number).padStart(10, '0')}.log`);
}

const SEGMENT_NAME = /^(\d{10})\.log$/;
const UNFINISHED_NAME = /^\d{10}\.log\.new$/;
const unfinished = (path: string): string => `${path}.new`;

export interface Listing {
  /** The last segment; they are numbered without a gap. */
  readonly last: number;
  /** Files that a crash left while they were being made, or removed. */
  readonly leftovers: readonly string[];
}

/** Finds the segments of an initialised directory, which begin with `first`; refuses one from which any is missing. */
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

/** How many zeros one write carries while a segment is being filled. */
const FILL_BYTES = 1024 * 1024;

/** How many they are at least where others wait for the disk meanwhile: a group is flushed as fast behind them. */
const GENTLE_FILL_BYTES = 256 * 1024;

/** How a segment is filled while others need the disk: in parts, each of which is flushed by itself. */
export interface FillPace {
  /** Up to where it should be filled by now. */
  due(): number;
  /** Awaited between two parts when it is. */
  rest(): Promise<void> | undefined;
}

const NO_BYTES = Buffer.alloc(0);

/** Bytes at the beginning of a new segment, in the order in which they stand there. */
export type Contents = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/**
 * Makes the segment at `path`: `contents`, then zeros up to `bytes`. It gets its name, taking the place of any file
 * of that name, when all of it is durable; the name is durable when this resolves. So a crash leaves the whole new
 * file, or the old one, and a segment under its own name never is a part of one.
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
  const temporary = unfinished(path);
  await removeIfExists(storage, temporary);
  const file = await storage.open(temporary, 'create');
  try {
    await fill(file, bytes, contents, pace);
  } catch (error) {
    // On a full disk, what was begun would keep the little room from everybody else.
    await removeIfExists(storage, temporary).catch(() => undefined);
    throw error;
  }
  await storage.rename(temporary, path);
  await storage.syncDirectory(journalPath(directory));
}

/** Writes and flushes `contents` and zeros behind them up to `bytes`, and closes the file. */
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

/** A segment under its own name that has no bytes: it was written whole before it got that name. */
export function emptied(path: string): JournalError {
  return corruption(path, 0, 'the file is empty, which a crash cannot cause');
}
