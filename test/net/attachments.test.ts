import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { rawValue } from '../../src/core/types/value.js';
import { ATTACHMENTS_FORMAT } from '../../src/core/types/configuration.js';
import { entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import { disk } from '../../src/journal/storage.js';
import { formatChunk } from '../../src/keep/common/log-entries.js';
import { openClientListener, type ClientListener } from '../../src/net/clients/client-listener.js';
import { AttachmentServer } from '../../src/net/log/attachment-server.js';
import { AttachmentClient } from '../../src/net/log/fetch-attachment.js';
import { AttachmentStore } from '../../src/snapshots/attachment-store.js';
import {
  attachmentsPath,
  newAttachmentName,
  readAttachmentSync,
  writeDraft,
} from '../../src/snapshots/attachments.js';
import { agent, decree } from '../support/make.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { LOOPBACK } from './support.js';

/** Several pieces, the last of them partial. */
const BYTES = randomBytes(1_300_000);

const valueOf = (name: string): string => `{"hold":1,"no":1,"part":"${name}"}`;

describe('attachments between two nodes (spec.md, "Attachments")', () => {
  const sender_dir = useTempDirectory();
  const receiver_dir = useTempDirectory();
  let sender: AttachmentStore;
  let receiver: AttachmentStore;
  let listener: ClientListener;
  let client: AttachmentClient;
  const connections = new Set<number>();
  const logged: string[] = [];
  const replaced: number[] = [];

  async function openStore(directory: string): Promise<AttachmentStore> {
    const store = new AttachmentStore({ storage: disk, directory, log: (_level, code) => logged.push(code) });
    await store.open(ATTACHMENTS_FORMAT);
    return store;
  }

  function record(store: AttachmentStore, at: number, name: string): void {
    store.recorded({ verdict: 'learnt', entry: entry(at), peer: agent(0), decree: decree(valueOf(name)) });
  }

  const filesIn = (directory: string): string[] => readdirSync(attachmentsPath(directory));

  beforeEach(async () => {
    connections.clear();
    logged.length = replaced.length = 0;
    [sender, receiver] = [await openStore(sender_dir()), await openStore(receiver_dir())];
    const server = new AttachmentServer((name) => sender.pieces(name), Date.now);
    listener = await openClientListener({
      address: { address: LOOPBACK, port: '0' },
      onMessage: (connection, message) => {
        connections.add(connection.id);
        if (message.type === MessageType.ClientApp) void server.handle(connection, message);
      },
      onEnded: (connection) => connection.close(),
      onClosed: () => undefined,
      onRefused: () => undefined,
      log: () => undefined,
    });
    client = new AttachmentClient({
      peer: listener.address,
      idle_timeout_ms: 60_000,
      connect_timeout_ms: 60_000,
    });
    receiver.attach({
      sources: () => [{ member: agent(0), fetch: (name) => client.fetch(name) }],
      replace: (lost) => Promise.resolve(void replaced.push(lost)),
      after: () => () => undefined,
    });
  });

  afterEach(async () => {
    client.close();
    await Promise.all([listener.close(), sender.stop(), receiver.stop()]);
  });

  it('shows that a transaction is open from a staged chunk to its commit, across a backup timestamp', () => {
    const store = receiver;
    const content = newAttachmentName(Buffer.from('chunk'));
    const chunk = (is_last: boolean): string => formatChunk({ epoch: 1, no: 1, is_last, content });
    const timestamp = decree('{"backup_ms":1}', 0, 0);
    const decrees = [decree(chunk(false), 65537, 1), timestamp, decree(chunk(true), 65537, 2), timestamp];
    for (const [at, one] of decrees.entries()) {
      store.recorded({ verdict: 'learnt', entry: entry(at), peer: agent(0), decree: one });
    }
    expect([0, 1, 2, 3, 4].filter((at) => store.isWithinTransaction(entry(at)))).to.deep.equal([1, 2]);
  });

  it('shows that a transaction is open after a staged chunk that is too small for an attachment', () => {
    const chunk = (is_last: boolean): string =>
      formatChunk({ epoch: 1, no: 1, is_last, content: 'A'.repeat(999) });
    const values = [chunk(false), rawValue(chunk(false)), rawValue(chunk(true)), chunk(true)];
    for (const [at, value] of values.entries()) {
      const one = { ...decree('', 65537, at + 1), value };
      receiver.recorded({ verdict: 'learnt', entry: entry(at), peer: agent(0), decree: one });
    }
    expect([0, 1, 2, 3, 4].filter((at) => receiver.isWithinTransaction(entry(at)))).to.deep.equal([1, 2]);
  });

  it('are sent from drafts and from flushed files over one connection', async () => {
    const names = [1, 2, 3, 4, 5, 6].map((length) => writeDraft(sender_dir(), BYTES.subarray(length)));
    await sender.obtain(names[0]!);
    await Promise.all(names.map((name) => receiver.obtain(name)));
    for (const [i, name] of names.entries()) {
      expect(readAttachmentSync(receiver_dir(), name).equals(BYTES.subarray(i + 1))).to.equal(true);
    }
    expect(connections.size).to.equal(1);
  });

  it('fail one at a time if the sender lacks one, has a damaged one or is given a path', async () => {
    const [intact, damaged] = [writeDraft(sender_dir(), BYTES), writeDraft(sender_dir(), BYTES)];
    writeFileSync(join(attachmentsPath(sender_dir()), `${damaged}.draft`), Buffer.alloc(BYTES.length));
    const names = [newAttachmentName(BYTES), damaged, `1/../${intact}.draft`, intact];
    const results = await Promise.all(names.map((name) => receiver.obtain(name).catch(String)));
    expect(results[0]).to.include('this node does not have it');
    expect(results[1]).to.include('closed the connection');
    expect(results[2]).to.include('is invalid');
    expect(filesIn(receiver_dir())).to.deep.equal([intact]);
  });

  it('are stored again after their directory was deleted', async () => {
    const [first, second] = [writeDraft(sender_dir(), BYTES), writeDraft(sender_dir(), BYTES)];
    await receiver.obtain(first);
    record(receiver, 1, first);
    rmSync(attachmentsPath(receiver_dir()), { recursive: true });
    await receiver.obtain(second);
    await receiver.verify();
    expect(filesIn(receiver_dir())).to.have.members([first, second]);
  });

  it('are retained for an entry, for a value in the core and for the primary, and deleted otherwise', async () => {
    const [logged_twice = '', in_core = '', pinned = '', orphan = ''] = [1, 2, 3, 4].map(() =>
      writeDraft(sender_dir(), BYTES),
    );
    for (const name of [logged_twice, in_core, pinned, orphan]) await sender.obtain(name);
    for (const name of [logged_twice, in_core, orphan]) await sender.release(name);
    record(sender, 9, logged_twice);
    record(sender, 3, logged_twice);
    const draft = writeDraft(sender_dir(), BYTES);
    await sender.collect(5, [valueOf(in_core)]);
    expect(filesIn(sender_dir())).to.have.members([logged_twice, in_core, pinned, `${draft}.draft`]);
    expect([sender.bytes, sender.bytesSince(9), sender.bytesSince(10)]).to.deep.equal([
      3 * BYTES.length,
      BYTES.length,
      0,
    ]);
    await sender.releaseAll();
    await sender.collect(10, []);
    expect(filesIn(sender_dir())).to.deep.equal([]);
  });

  it('are fetched again after damage, or replaced by a snapshot if no member has them', async () => {
    const [available, lost] = [writeDraft(sender_dir(), BYTES), writeDraft(sender_dir(), BYTES)];
    for (const [at, name] of [available, lost].entries()) {
      await receiver.obtain(name);
      record(receiver, at, name);
      writeFileSync(join(attachmentsPath(receiver_dir()), name), 'damaged');
    }
    await sender.release(lost);
    await receiver.verify();
    expect(readAttachmentSync(receiver_dir(), available).equals(BYTES)).to.equal(true);
    expect(logged).to.deep.equal(['attachment-damaged', 'attachment-damaged']);
    expect(replaced).to.deep.equal([1]);
    await receiver.collect(2, []);
    expect(filesIn(receiver_dir())).to.deep.equal([]);
  });
});
