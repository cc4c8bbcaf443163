import { describeError } from '../common/errors.js';
import { removeIfExists, failureMarkerPath } from './segment.js';
import { readSmallFile, type Storage } from './storage.js';

/** A write or flush of the journal that failed: what was being written, and the system's words. */
export interface Failure {
  readonly file: string;
  /** Where the write began, in bytes. */
  readonly offset: number;
  readonly error: string;
}

/** A mark holds one path and one message of the system. */
const MAX_MARKER_BYTES = 64 * 1024;

/**
 * Tells the next start that after this failure nothing cached of the file can be trusted: the system may say that
 * lost bytes are clean (spec.md, "Durability").
 */
export async function writeFailureMarker(
  storage: Storage,
  directory: string,
  file: string,
  offset: number,
  error: unknown,
): Promise<void> {
  const failure: Failure = { file, offset, error: describeError(error) };
  await storage.replace(failureMarkerPath(directory), `${JSON.stringify(failure)}\n`);
  await storage.syncDirectory(directory);
}

/** The text of the mark that an earlier life left; undefined if there is none. */
export function readFailureMarker(storage: Storage, directory: string): Promise<string | undefined> {
  return readSmallFile(storage, failureMarkerPath(directory), MAX_MARKER_BYTES);
}

export async function removeFailureMarker(storage: Storage, directory: string): Promise<void> {
  await removeIfExists(storage, failureMarkerPath(directory));
  await storage.syncDirectory(directory);
}
