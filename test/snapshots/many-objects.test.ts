import { expect } from 'chai';
import * as fs from 'node:fs';
import { checksumOfBlocks } from '../../src/common/block-checksum.js';
import { disk, type Storage } from '../../src/journal/storage.js';
import { ObjectDirectory } from '../../src/snapshots/object-directory.js';
import { objectName } from '../../src/snapshots/objects.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('a download of many small snapshot objects', () => {
  const bytes = Buffer.from('contents');
  const objects = Array.from({ length: 200 }, (_, id) => ({
    id,
    version: 1,
    size: bytes.length,
    checksum: checksumOfBlocks(bytes, 0),
  }));
  const top = useTempDirectory();

  for (const can_sync of [true, false]) {
    it(`names them only after a flush of each, if that of the file system ${can_sync ? 'succeeds' : 'fails'}`, async () => {
      const durable = new Set<string>();
      let single_flushes = 0;
      const storage: Storage = {
        ...disk,
        open: async (path, mode) => {
          const sync = (): Promise<void> => {
            durable.add(path);
            single_flushes++;
            return Promise.resolve();
          };
          return Object.assign(await disk.open(path, mode), { sync });
        },
        syncFileSystem: () => Promise.resolve(can_sync),
        rename: (from, to) =>
          durable.has(from) ? disk.rename(from, to) : Promise.reject(new Error('not durable')),
      };
      await new ObjectDirectory(storage, top()).fetch(objects, [
        ({ names, onBytes }) => onBytes(Buffer.concat(names.map(() => bytes))),
      ]);
      expect(fs.readdirSync(top())).to.have.members(objects.map(objectName));
      expect(single_flushes).to.equal(objects.length);
    });
  }
});
