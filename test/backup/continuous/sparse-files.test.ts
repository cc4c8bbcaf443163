import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import {
  bytesOfManifest,
  CHUNK_BYTES,
  downloadSnapshot,
  getManifest,
} from '../../../src/backup/continuous/snapshot-files.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { objectsPath } from '../../../src/snapshots/files.js';
import { objectName } from '../../../src/snapshots/objects.js';
import { expectFewReads, expectSparse, MIB, writeSparseFile } from '../../support/sparse-files.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

describe('continuous backup of a sparse file', function () {
  this.timeout(120_000);
  const directory = useTempDirectory();

  it('reads, stores and restores only its data, as parts that cover the whole file', async () => {
    const store = new MemoryStore();
    const node = new FakeNode(store, directory());
    const object = { id: 1, version: 1, ...(await writeSparseFile(join(directory(), 'file'))) };
    fs.mkdirSync(objectsPath(directory()), { recursive: true });
    await node.upload('a');
    node.linked.set(objectName(object), join(directory(), 'file'));
    await expectFewReads(() => node.maintain(DAY_MS), 8 * CHUNK_BYTES);
    expect(node.maintenance.error).to.equal('');
    const manifest = await getManifest(node.archive, store.keys('/snapshots/').at(-1)!);
    expect(bytesOfManifest(manifest)).to.be.below(CHUNK_BYTES + MIB);
    // Release 0.4.0 restores by concatenating the parts.
    const { parts } = manifest.files.at(-1)!;
    expect(parts.reduce((sum, [, , length]) => sum + length, 0)).to.equal(object.size);
    for (const [index, offset, length] of parts) {
      expect(offset + length).to.be.at.most(manifest.chunks[index]!.bytes);
    }
    await downloadSnapshot(node.archive, manifest, join(directory(), 'restored'), () => undefined);
    await expectSparse(join(objectsPath(join(directory(), 'restored')), objectName(object)), object);
  });

  it('restores any mixture of data and zeros', async () => {
    const node = new FakeNode(new MemoryStore(), directory());
    node.files.set(1, Buffer.alloc(5_000));
    node.files.set(2, Buffer.alloc(2 * MIB));
    node.files.set(
      3,
      Buffer.alloc(3 * CHUNK_BYTES + 7)
        .fill('dense', 4_095, 6 * MIB)
        .fill('end', 24 * MIB),
    );
    node.files.set(
      4,
      Buffer.alloc(2 * MIB)
        .fill('a', 0, 5_000)
        .fill('b', MIB, MIB + 1),
    );
    for (let day = 0; day < 2; day++) {
      await node.upload('a');
      await node.maintain(DAY_MS);
      const { files } = await node.restore();
      for (const [id, bytes] of node.files) expect(files.get(id)?.equals(bytes), `file ${id}`).to.equal(true);
    }
  });
});
