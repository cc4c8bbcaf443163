import { createHash, randomFillSync } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readdirSync, readSync, statSync, writeSync } from 'node:fs';
import { dirname, join } from 'node:path';

const piece = Buffer.allocUnsafeSlow(2 ** 20);

/** Creates an incompressible file. */
export function writeRandomFile(path: string, bytes: number): void {
  mkdirSync(dirname(path), { recursive: true });
  const fd = openSync(path, 'wx');
  for (let left = bytes; left > 0;) {
    left -= writeSync(fd, randomFillSync(piece.subarray(0, Math.min(left, piece.length))));
  }
  closeSync(fd);
}

/** The relative paths of the files below a directory, in order. A missing directory has none. */
export function filesBelow(top: string): string[] {
  if (statSync(top, { throwIfNoEntry: false }) === undefined) return [];
  return readdirSync(top, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name).slice(top.length + 1))
    .sort();
}

export function bytesBelow(top: string): number {
  return filesBelow(top).reduce((sum, file) => sum + statSync(join(top, file)).size, 0);
}

/** A hash of the names and contents of the files below a directory. */
export function digestBelow(top: string): string {
  const hash = createHash('sha1');
  for (const file of filesBelow(top)) {
    const fd = openSync(join(top, file), 'r');
    hash.update(`\0${file}\0`);
    for (;;) {
      const length = readSync(fd, piece);
      if (length === 0) break;
      hash.update(piece.subarray(0, length));
    }
    closeSync(fd);
  }
  return hash.digest('hex');
}
