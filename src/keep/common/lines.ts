/**
 * Reads and writes files of lines in pieces, so that memory use does not grow with the file. Only ENOENT
 * means that a file has no lines, and any other error is thrown. A last line without a line break is
 * incomplete, and is omitted.
 */
import { closeSync, openSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { readFullySync } from '../../common/file-io.js';

const PIECE_BYTES = 1 << 16;
const WRITE_BYTES = 1 << 15;

/** Lazily yields the complete lines of a file that may exceed memory. A missing file has no lines. */
export function* linesOf(path: string, piece_bytes = PIECE_BYTES): Generator<string> {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return;
    throw error;
  }
  try {
    const piece = Buffer.allocUnsafe(piece_bytes);
    let rest = '';
    for (;;) {
      const length = readFullySync(file, piece, null);
      if (length === 0) break;
      const lines = (rest + piece.toString('latin1', 0, length)).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
  } finally {
    closeSync(file);
  }
}

/** Joins lines into pieces, so that a long file is written with little memory and few system calls. */
export function* piecesOf(lines: Iterable<string>): Generator<string> {
  let piece = '';
  for (const line of lines) {
    piece += `${line}\n`;
    if (piece.length < WRITE_BYTES) continue;
    yield piece;
    piece = '';
  }
  yield piece;
}
