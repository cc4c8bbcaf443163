/**
 * Counts the transactions in a part of a WAL. Each normally has one commit frame. Without powersafe overwrite
 * (`psow=0`), SQLite repeats that frame up to the end of a sector, and each connection can have its own
 * setting.
 *
 * The count may be too low, which costs a full comparison. It is never too high, because a surplus could
 * offset a transaction that the tracker has missed.
 */
import type { Work } from '../../common/work.js';
import { readAt } from '../../fs/paths.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset } from '../../sqlite/wal-frames.js';

/**
 * `commit_frames` are the ascending numbers of commit frames. The caller must check afterwards that no reset
 * has overwritten or truncated them.
 */
export function* countCommits(fd: number, page_size: number, commit_frames: readonly number[]): Work<number> {
  let commits = 0;
  for (const [index, frame] of commit_frames.entries()) {
    const follows_commit = commit_frames[index - 1] === frame - 1;
    if (!follows_commit || !repeatsPrevious(fd, page_size, frame)) commits++;
    yield;
  }
  return commits;
}

/** Whether a frame has the same page and contents as the one before it. */
function repeatsPrevious(fd: number, page_size: number, frame: number): boolean {
  const read = (number: number): Buffer =>
    readAt(fd, Buffer.allocUnsafe(FRAME_HEADER_BYTES + page_size), frameOffset(number, page_size));
  const previous = read(frame - 1);
  const current = read(frame);
  return (
    current.readUInt32BE(FRAME.page) === previous.readUInt32BE(FRAME.page) &&
    current.subarray(FRAME_HEADER_BYTES).equals(previous.subarray(FRAME_HEADER_BYTES))
  );
}
