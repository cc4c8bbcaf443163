import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { checksumOfBlocks } from '../../src/common/block-checksum.js';
import { disk, type Storage } from '../../src/journal/storage.js';
import { ObjectDirectory } from '../../src/snapshots/object-directory.js';
import type { ObjectSource } from '../../src/snapshots/object-download.js';
import { objectName } from '../../src/snapshots/objects.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** Like Linux, fails only the first flush of the file at `failing`. Its cached contents remain readable. */
function failingOnce(failing: string): Storage {
  let has_failed = false;
  return {
    ...disk,
    syncFileSystem: () => Promise.resolve(true),
    open: async (path, mode) => {
      const sync = (): Promise<void> => {
        if (has_failed || path !== failing) return Promise.resolve();
        has_failed = true;
        return Promise.reject(new Error('the flush failed'));
      };
      return Object.assign(await disk.open(path, mode), { sync, datasync: sync });
    },
  };
}

describe('a received snapshot object whose flush failed', () => {
  const top = useTempDirectory();

  for (const [flush, count, size] of [
    ['its last flush', 1, 8],
    ['an intermediate flush', 1, 16 * 2 ** 20],
    ['the flush of a batch', 200, 8],
  ] as const) {
    it(`is downloaded again after a failure of ${flush}`, async () => {
      const bytes = Buffer.alloc(size, 'x');
      const checksum = checksumOfBlocks(bytes, 0);
      const objects = Array.from({ length: count }, (_, id) => ({ id, version: 1, size, checksum }));
      const name = objectName(objects[0]!);
      const files = new ObjectDirectory(failingOnce(join(top(), `${name}.part`)), top());
      let downloads = 0;
      const source: ObjectSource = ({ names, onBytes }) => {
        if (names.includes(name)) downloads++;
        return onBytes(Buffer.concat(names.map(() => bytes)));
      };
      expect(await files.fetch(objects, [source]).catch(String)).to.include('the flush failed');
      await files.fetch(objects, [source]);
      expect(downloads).to.equal(2);
      expect(fs.readdirSync(top())).to.have.members(objects.map(objectName));
    });
  }
});
