import { describeError } from '../common/errors.js';
import { removeIfExists, failureMarkerPath } from './segment.js';
import { readSmallFile, type Storage } from './storage.js';

/** A failed write or flush of the journal: its location and the system error. */
export interface Failure {
  readonly file: string;
  /** Byte offset at which the write started. */
  readonly offset: number;
  readonly error: string;
}

/** A marker contains one path and one error message. */
const MAX_MARKER_BYTES = 64 * 1024;

/**
 * Records for the next start that the file's cached pages cannot be trusted: after a failed flush, the kernel
 * may report lost pages as clean (spec.md, "Durability").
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

/** The text of the marker left by an earlier incarnation; undefined if there is none. */
export function readFailureMarker(storage: Storage, directory: string): Promise<string | undefined> {
  return readSmallFile(storage, failureMarkerPath(directory), MAX_MARKER_BYTES);
}

export async function removeFailureMarker(storage: Storage, directory: string): Promise<void> {
  await removeIfExists(storage, failureMarkerPath(directory));
  await storage.syncDirectory(directory);
}
