import { expect } from 'chai';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { disk } from '../../../src/journal/storage.js';
import { openClientListener } from '../../../src/net/clients/client-listener.js';
import { objectsFromPeer } from '../../../src/net/log/fetch-objects.js';
import { SnapshotStream } from '../../../src/net/log/snapshot-stream.js';
import { ObjectDirectory } from '../../../src/snapshots/object-directory.js';
import { objectName, parseObjectNames, type SnapshotObject } from '../../../src/snapshots/objects.js';
import {
  expectSparse,
  MIB,
  SPARSE_BYTES,
  SPARSE_WRITES,
  writeSparseFile,
} from '../../support/sparse-files.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { LOOPBACK } from '../support.js';

describe('net: fetching sparse snapshot objects (spec.md, "Snapshot objects")', function () {
  this.timeout(120_000);
  const top = useTempDirectory();

  /** Transfers objects of these sizes, and returns the bytes in the chunks. */
  async function transfer(sizes: readonly number[], knows_raw: boolean): Promise<number> {
    const [sender, receiver] = [
      new ObjectDirectory(disk, top()),
      new ObjectDirectory(disk, join(top(), 'to')),
    ];
    const objects: SnapshotObject[] = [];
    for (const [id, size] of sizes.entries()) {
      const object = { id, version: 1, ...(await writeSparseFile(join(top(), 'file'), size, SPARSE_WRITES)) };
      fs.renameSync(join(top(), 'file'), sender.path(objectName(object)));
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
          is_raw: knows_raw && message.raw === true,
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

  for (const piece_bytes of [1, 7, 1_000]) {
    it(`separates lines from raw bytes that arrive in pieces of ${piece_bytes}`, async () => {
      const chunk = (offset: number, text: string): string =>
        `{"type":12,"snapshot":"s","file":"objects","offset":${offset},"raw_bytes":${text.length}}\n${text}`;
      const reply = chunk(0, '\n {"type":12}\n') + chunk(20, ' ') + chunk(21, '');
      const send = async (socket: Socket): Promise<void> => {
        socket.on('error', () => undefined).resume();
        for (let at = 0; at < reply.length; at += piece_bytes) {
          socket.write(reply.slice(at, at + piece_bytes));
          await turn();
        }
      };
      const server = createServer({ noDelay: true }, (socket) => void send(socket)).listen(0, LOOPBACK);
      await once(server, 'listening');
      const peer = { address: LOOPBACK, port: String((server.address() as AddressInfo).port) };
      const parts: unknown[] = [];
      const onBytes = async (bytes: Buffer, hole: number): Promise<void> => {
        parts.push([hole, String(bytes)]);
        await turn();
      };
      await objectsFromPeer(
        { peer },
        's',
      )({ names: ['x'], offset: 0, onBytes }).finally(() => server.close());
      expect(parts).to.deep.equal([
        [0, '\n {"type":12}\n'],
        [6, ' '],
      ]);
    });
  }

  it('receives all bytes from a peer that sends only base64', async () => {
    expect(await transfer([5, 2 * MIB], false)).to.equal(2 * MIB + 5);
  });
});
