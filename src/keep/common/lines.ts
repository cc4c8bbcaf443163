import { closeSync, openSync, readSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';

const PIECE_BYTES = 1 << 20;

/** Lazily yields the complete lines of a file that may exceed memory. A missing file has no lines. */
export function* linesOf(path: string): Generator<string> {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return;
    throw error;
  }
  try {
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    let rest = '';
    for (let length; (length = readSync(file, piece, 0, piece.length, null)) > 0;) {
      const lines = (rest + piece.toString('latin1', 0, length)).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
  } finally {
    closeSync(file);
  }
}
