import { expect } from 'chai';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import { disk } from '../../src/journal/storage.js';
import { openClientListener } from '../../src/net/clients/client-listener.js';
import { objectsFromPeer } from '../../src/net/log/fetch-objects.js';
import { SnapshotStream } from '../../src/net/log/snapshot-stream.js';
import { ObjectDirectory } from '../../src/snapshots/object-directory.js';
import { objectName, parseObjectNames, type SnapshotObject } from '../../src/snapshots/objects.js';
import { expectSparse, MIB, SPARSE_BYTES, SPARSE_WRITES, writeSparseFile } from '../support/sparse-files.js';
import { LOOPBACK } from './support.js';

describe('net: fetching sparse snapshot objects (spec.md, "Snapshot objects")', function () {
  this.timeout(120_000);
  let top: string;
  beforeEach(() => (top = fs.mkdtempSync(join(tmpdir(), 'paxosd-sparse-'))));
  afterEach(() => fs.rmSync(top, { recursive: true }));

  /** Transfers objects of these sizes, and returns the bytes in the chunks. */
  async function transfer(sizes: readonly number[], knows_sparse: boolean): Promise<number> {
    const [sender, receiver] = [new ObjectDirectory(disk, top), new ObjectDirectory(disk, join(top, 'to'))];
    const objects: SnapshotObject[] = [];
    for (const [id, size] of sizes.entries()) {
      const object = { id, version: 1, ...(await writeSparseFile(join(top, 'file'), size, SPARSE_WRITES)) };
      fs.renameSync(join(top, 'file'), sender.path(objectName(object)));
      objects.push(object);
    }
    const listener = await openClientListener({
      address: { address: LOOPBACK, port: '0' },
      onMessage: (connection, message) => {
        if (message.type !== MessageType.ClientApp) return;
        const reader = sender.reader(parseObjectNames(message.objects!.split(',')));
        const snapshot = {
          name: 's',
          entry: entry(0),
          read: () => reader.read(),
          close: () => reader.close(),
        };
        new SnapshotStream({
          snapshot: { ...snapshot, skipHole: () => reader.skipHole() },
          sink: connection,
          offset: 0,
          is_objects: true,
          is_sparse: knows_sparse && message.sparse === true,
          onSent: () => connection.close(),
          onFailed: () => connection.close(),
        });
      },
      onEnded: (connection) => connection.close(),
      onClosed: () => undefined,
      onRefused: () => undefined,
      log: () => undefined,
    });
    const source = objectsFromPeer(
      { self: { address: LOOPBACK, port: '7001' }, peer: listener.address },
      's',
    );
    let received = 0;
    try {
      await receiver.fetch(objects, [
        (request) =>
          source({
            ...request,
            onBytes: (bytes, hole_bytes) => ((received += bytes.length), request.onBytes(bytes, hole_bytes)),
          }),
      ]);
    } finally {
      await listener.close(0);
    }
    for (const object of objects) await expectSparse(receiver.path(objectName(object)), object);
    return received;
  }

  it('omits zeros, also those that span objects or end the reply', async () => {
    expect(await transfer([5, 9_000, SPARSE_BYTES, MIB + 3, 1, 2 * MIB + 1], true)).to.be.below(64 * 1024);
  });

  it('receives all bytes from a peer without sparse support', async () => {
    expect(await transfer([5, 2 * MIB], false)).to.equal(2 * MIB + 5);
  });
});
