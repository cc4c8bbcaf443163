import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { checksumOfBlocks } from '../../src/common/block-checksum.js';
import { describeError } from '../../src/common/errors.js';
import { entry } from '../../src/core/types/ids.js';
import { disk } from '../../src/journal/storage.js';
import { SnapshotTransfer } from '../../src/cluster/snapshots/snapshot-transfer.js';
import { copySnapshotFiles, objectsPath } from '../../src/snapshots/files.js';
import type { ObjectSource } from '../../src/snapshots/object-download.js';
import { objectName, type SnapshotObject } from '../../src/snapshots/objects.js';
import { savedBytes, Snapshots, stateBytes, type StoredSnapshot } from '../../src/snapshots/snapshots.js';
import { expectFewReads, expectSparse, MIB, writeSparseFile } from '../support/sparse-files.js';
import { formatObjectList } from '../support/object-list.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('sparse snapshot objects (spec.md, "Snapshot objects")', function () {
  this.timeout(120_000);
  const top = useTempDirectory();
  let free_bytes: number;
  let object: SnapshotObject;
  let sender: Snapshots;
  let receiver: Snapshots;
  const storage = { ...disk, freeBytes: () => Promise.resolve(free_bytes) };
  const pathAt = (node: string, one = object): string =>
    join(objectsPath(join(top(), node)), objectName(one));

  async function open(node: string): Promise<Snapshots> {
    const directory = join(top(), node);
    fs.mkdirSync(objectsPath(directory), { recursive: true });
    return Snapshots.open({ storage, directory, randomSuffix: () => '0badcafe', log: () => undefined });
  }

  async function save(...objects: SnapshotObject[]): Promise<StoredSnapshot> {
    const at = entry((sender.newest?.entry ?? 0) + 1);
    const draft = sender.begin(at);
    fs.writeFileSync(draft.app_file, formatObjectList(objects.map(objectName)));
    const about = { entry: at, configuration: { cluster: 'c', format: 2 } };
    return sender.finish(draft, { ...about, floor: 0, sessions: [], answers: [] });
  }

  function addDense(id: number, size: number): SnapshotObject {
    const bytes = Buffer.alloc(size, 'dense');
    const dense = { id, version: 1, size, checksum: checksumOfBlocks(bytes, 0) };
    fs.writeFileSync(pathAt('sender', dense), bytes);
    return dense;
  }

  async function receive(source: ObjectSource = sender.objects.files.source): Promise<void> {
    const transfer = new SnapshotTransfer(receiver, () => undefined, { sources: () => [source] });
    const partial = await receiver.resume(entry(0));
    if (partial !== undefined) transfer.resume(partial);
    const opened = (await sender.open('any', entry(0)))!;
    const about = { snapshot: opened.name, entry: opened.entry };
    try {
      for (const file of ['node', 'app'] as const) {
        const bytes = await opened.read(file, 0);
        await transfer.take({ ...about, file, offset: 0, bytes });
        await transfer.take({ ...about, file, offset: bytes.length, bytes: Buffer.alloc(0) });
      }
    } finally {
      await opened.close();
    }
  }

  beforeEach(async () => {
    free_bytes = 24 * MIB;
    [sender, receiver] = [await open('sender'), await open('receiver')];
    object = { id: 1, version: 1, ...(await writeSparseFile(join(top(), 'file'))) };
    fs.renameSync(join(top(), 'file'), pathAt('sender'));
  });

  it('are verified without reading their holes, which do not postpone the next snapshot', async () => {
    const saved = await expectFewReads(() => save(object));
    expect(Math.max(savedBytes(saved), stateBytes(saved))).to.be.below(MIB);
  });

  it('are damaged if a hole has data', async () => {
    const fd = fs.openSync(pathAt('sender'), 'r+');
    fs.writeSync(fd, 'x', 100 * MIB);
    fs.closeSync(fd);
    expect(await save(object).catch(describeError)).to.include('has the wrong checksum');
  });

  it('are transferred, repaired and copied to a disk smaller than their apparent size', async () => {
    const { name } = await save(addDense(2, 5_001), object, addDense(3, 1));
    await expectFewReads(receive);
    await expectSparse(pathAt('receiver'), object);
    fs.rmSync(pathAt('receiver'));
    await expectFewReads(() => receiver.repair({ sources: () => [sender.objects.files.source] }, true));
    await expectSparse(pathAt('receiver'), object);
    await open('copy');
    await expectFewReads(() => copySnapshotFiles(storage, join(top(), 'sender'), join(top(), 'copy'), name));
    await expectSparse(pathAt('copy'), object);
  });

  it('need no space for the objects that the receiver has', async () => {
    const dense = addDense(2, 12 * MIB);
    await save(dense, object);
    expect(await receive().catch(describeError)).to.include('29 MiB are needed');
    fs.copyFileSync(pathAt('sender', dense), pathAt('receiver', dense));
    receiver = await open('receiver');
    await receive();
  });

  it('stay sparse if the source sends the zeros', async () => {
    await save(object);
    await receive(async ({ onBytes }) => {
      for await (const bytes of fs.createReadStream(pathAt('sender'), { highWaterMark: MIB + 1 })) {
        await onBytes(bytes as Buffer);
      }
    });
    await expectSparse(pathAt('receiver'), object);
  });

  it('are resumed without reading the holes of the received part', async () => {
    await save(object);
    await writeSparseFile(`${pathAt('receiver')}.part`, 100 * MIB + 1);
    const offsets: number[] = [];
    await expectFewReads(() =>
      receive((request) => (offsets.push(request.offset), sender.objects.files.source(request))),
    );
    expect(offsets).to.deep.equal([100 * MIB + 1]);
    await expectSparse(pathAt('receiver'), object);
  });

  it('fail before the disk is full if they need more space than on the sender', async () => {
    free_bytes = 100 * MIB;
    await save(addDense(2, 40 * MIB));
    const failure = await receive((request) => {
      free_bytes = 15 * MIB;
      return sender.objects.files.source(request);
    }).catch(describeError);
    expect(failure).to.include('but 15 MiB are free');
  });
});
