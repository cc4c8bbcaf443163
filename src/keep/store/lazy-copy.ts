/**
 * Copy-on-write for a file that the store shares with a snapshot. Copying a large file at once would delay
 * the write that needs the copy. The path therefore gets a sparse file of the right size, which is filled
 * piece by piece from the open original. Holes are preserved.
 *
 * The original is never written to, and no piece is copied twice. The caller must call `fill` before it
 * writes to a range, because a later copy of that piece would undo the write.
 */
import {
  closeSync,
  constants,
  copyFileSync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  truncateSync,
} from 'node:fs';
import { readFullySync, writeFullySync } from '../../common/file-io.js';
import { changedRuns, isOnZfs, nextData } from '../../common/holes.js';

const PIECE_BYTES = 256 * 1024;
const piece = Buffer.allocUnsafeSlow(PIECE_BYTES);

/** A file of the store is shorter than its recorded size. */
export class TruncatedFileError extends Error {}

export function readExactly(fd: number, buffer: Buffer, offset: number): void {
  if (readFullySync(fd, buffer, offset) < buffer.length) throw new TruncatedFileError();
}

export class LazyCopy {
  readonly #source: number;
  readonly #target: number;
  /** Everything before `#next` and from `#end` on needs no copying, nor do the pieces in `#copied`. */
  #next = 0;
  #end: number;
  readonly #copied = new Set<number>();

  private constructor(path: string, size: number) {
    this.#source = openSync(path, 'r');
    rmSync(path);
    this.#target = openSync(path, 'wx+', 0o600);
    ftruncateSync(this.#target, size);
    this.#end = size;
  }

  /** Returns undefined if a reflink has completed the copy. */
  static start(path: string, size: number): LazyCopy | undefined {
    if (size <= PIECE_BYTES || isOnZfs(path)) return new LazyCopy(path, size);
    try {
      copyFileSync(path, `${path}.new`, constants.COPYFILE_FICLONE_FORCE);
    } catch {
      return new LazyCopy(path, size);
    }
    truncateSync(`${path}.new`, size);
    renameSync(`${path}.new`, path);
    return undefined;
  }

  /** Reads each piece from the file that has it. This writes nothing, so it works on a full disk. */
  read(buffer: Buffer, offset: number): void {
    const end = offset + buffer.length;
    for (let at = offset; at < end;) {
      const start = floorToPiece(at);
      const is_in_source = at >= this.#next && at < this.#end && !this.#copied.has(start);
      const next = Math.min(end, start + PIECE_BYTES, is_in_source ? this.#end : Infinity);
      readExactly(
        is_in_source ? this.#source : this.#target,
        buffer.subarray(at - offset, next - offset),
        at,
      );
      at = next;
    }
  }

  fill(start: number, end: number): void {
    for (
      let at = Math.max(this.#next, floorToPiece(start));
      at < Math.min(end, this.#end);
      at += PIECE_BYTES
    ) {
      if (this.#copied.has(at)) continue;
      const bytes = piece.subarray(0, Math.min(PIECE_BYTES, this.#end - at));
      readExactly(this.#source, bytes, at);
      for (const [position, run] of changedRuns(bytes, at)) writeFullySync(this.#target, run, position);
      this.#copied.add(at);
    }
  }

  /** Copies the next piece. Returns whether the copy is complete. */
  advance(): boolean {
    this.fill(this.#next, this.#next + PIECE_BYTES);
    this.#copied.delete(this.#next);
    this.#next += PIECE_BYTES;
    if (this.#next >= this.#end) return true;
    // The last piece is always read, so that a missing end does not pass for a hole.
    this.#next = floorToPiece(Math.min(nextData(this.#source, this.#next), this.#end - 1));
    return false;
  }

  /** Returns the first offset from `offset` on at which the copy may still receive data, or Infinity. */
  nextData(offset: number): number {
    return offset < this.#end ? nextData(this.#source, offset) : Infinity;
  }

  /** The caller truncates the copy to `size`. */
  limit(size: number): void {
    this.#end = Math.min(this.#end, size);
  }

  close(): void {
    closeSync(this.#source);
    closeSync(this.#target);
  }
}

function floorToPiece(offset: number): number {
  return offset - (offset % PIECE_BYTES);
}
