/**
 * Counts the transactions in a part of a WAL. Each normally has one commit frame. Without powersafe overwrite
 * (`psow=0`), SQLite repeats that frame up to the end of a sector, and each connection can have its own setting.
 *
 * The count may be too low, which costs a full comparison. It is never too high, because a surplus could offset a
 * transaction that the tracker has missed.
 */
import { fstatSync } from 'node:fs';
import type { Work } from '../common/work.js';
import { readAt } from '../fs/paths.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset } from '../sqlite/wal-frames.js';

/** `commit_frames` are the ascending numbers of the commit frames in the generation with these salts. */
export function* countCommits(
  fd: number,
  page_size: number,
  salts: bigint,
  commit_frames: readonly number[],
): Work<number> {
  let commits = 0;
  for (const [index, frame] of commit_frames.entries()) {
    const follows_commit = commit_frames[index - 1] === frame - 1;
    if (!follows_commit || differsFromPrevious(fd, page_size, salts, frame)) commits++;
    yield;
  }
  return commits;
}

/** Whether a frame certainly has another page, or other contents, than the one before it. */
function differsFromPrevious(fd: number, page_size: number, salts: bigint, frame: number): boolean {
  const read = (number: number): Buffer =>
    readAt(fd, Buffer.allocUnsafe(FRAME_HEADER_BYTES + page_size), frameOffset(number, page_size));
  const previous = read(frame - 1);
  const current = read(frame);
  const is_repeated =
    current.readUInt32BE(FRAME.page) === previous.readUInt32BE(FRAME.page) &&
    current.subarray(FRAME_HEADER_BYTES).equals(previous.subarray(FRAME_HEADER_BYTES));
  if (is_repeated) return false;
  // The difference may come from a reset. That would have truncated the frames, or overwritten the earlier one first.
  const is_truncated = fstatSync(fd).size < frameOffset(frame + 1, page_size);
  return !is_truncated && read(frame - 1).readBigUInt64LE(FRAME.salts) === salts;
}
