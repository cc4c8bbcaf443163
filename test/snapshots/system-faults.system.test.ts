import { expect } from 'chai';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SnapshotTransfer } from '../../src/cluster/snapshots/snapshot-transfer.js';
import { checksumOfBlocks } from '../../src/common/block-checksum.js';
import { newAgent } from '../../src/core/agent.js';
import { ATTACHMENTS_FORMAT } from '../../src/core/types/configuration.js';
import { agentIndex, entry } from '../../src/core/types/ids.js';
import { installSnapshot } from '../../src/driver/install-snapshot.js';
import { writeNewJournal } from '../../src/journal/identity.js';
import { disk, type Storage } from '../../src/journal/storage.js';
import { AttachmentStore } from '../../src/snapshots/attachment-store.js';
import { attachmentsPath, newAttachmentName, writeDraft } from '../../src/snapshots/attachments.js';
import { nodePath, objectsPath, snapshotsPath } from '../../src/snapshots/files.js';
import { objectName } from '../../src/snapshots/objects.js';
import { Snapshots } from '../../src/snapshots/snapshots.js';
import { expectFlushed, useDiskSweeps, type Trial } from '../journal/disk-sweep.js';
import { useDirectories } from '../journal/real-disk.js';
import { accepted, IDENTITY, Opened, SEGMENT_BYTES } from '../journal/support.js';
import { config } from '../support/make.js';
import { formatObjectList } from '../support/object-list.js';
import { eventually } from '../support/process.js';

const noop = (): void => undefined;

/** Larger than a chunk of an object and a piece of an attachment. */
const LARGE = Buffer.alloc(600_000, 'large');

/** The objects of the snapshot at an entry, by name. All snapshots share the large one. */
function objectsAt(at: number): Map<string, Buffer> {
  const named = [LARGE, Buffer.from(`entry ${at}`)].map((bytes, id): [string, Buffer] => [
    objectName({ id, version: 1, size: bytes.length, checksum: checksumOfBlocks(bytes, 0) }),
    bytes,
  ]);
  return new Map(named);
}

function expectFile(path: string, bytes: Buffer): void {
  expect(readFileSync(path).equals(bytes), path).to.equal(true);
  expectFlushed(path);
}

/** The snapshots of one node. */
class Node {
  static #names = 0;
  #transfer: SnapshotTransfer | undefined;

  private constructor(
    readonly directory: string,
    readonly snapshots: Snapshots,
  ) {}

  static async open(directory: string, storage: Storage = disk): Promise<Node> {
    const randomSuffix = (): string => String(Node.#names++).padStart(8, '0');
    return new Node(directory, await Snapshots.open({ storage, directory, randomSuffix, log: noop }));
  }

  /** Writes a snapshot file and its objects, like an application. */
  writeState(at: number, path: string): void {
    const objects = objectsAt(at);
    mkdirSync(objectsPath(this.directory), { recursive: true });
    for (const [name, bytes] of objects) {
      const file = join(objectsPath(this.directory), name);
      if (!existsSync(file)) writeFileSync(file, bytes);
    }
    writeFileSync(path, formatObjectList([...objects.keys()]));
  }

  async save(at: number, write = (path: string): void => this.writeState(at, path)): Promise<void> {
    await this.snapshots.makeDirectory();
    const draft = this.snapshots.begin(entry(at));
    write(draft.app_file);
    const about = { entry: entry(at), configuration: { cluster: 'c', format: 2 } };
    try {
      await this.snapshots.finish(draft, { ...about, floor: 0, sessions: [], answers: [] });
    } catch (error) {
      await this.snapshots.discard(draft);
      throw error;
    }
  }

  /** Receives the newest snapshot of `from`, unless this node has one. */
  async receive(from: Node): Promise<void> {
    if (this.snapshots.newest !== undefined) return;
    const { source } = from.snapshots.objects.files;
    this.#transfer ??= new SnapshotTransfer(this.snapshots, noop, { sources: () => [source] });
    const opened = (await from.snapshots.open('any', entry(0)))!;
    const about = { snapshot: opened.name, entry: opened.entry };
    try {
      for (const file of ['node', 'app'] as const) {
        const bytes = await opened.read(file, 0);
        await this.#transfer.take({ ...about, file, offset: 0, bytes });
        await this.#transfer.take({ ...about, file, offset: bytes.length, bytes: Buffer.alloc(0) });
      }
    } finally {
      await opened.close();
    }
  }

  /** Checks that a restart would load the snapshot at an entry. */
  async expectLoadable(at: number): Promise<void> {
    const { snapshots } = await Node.open(this.directory);
    const loadable = await snapshots.newestLoadable((stored) => stored.entry === at);
    expect(loadable?.entry).to.equal(at);
    expectFlushed(loadable!.app_file);
    expectFlushed(nodePath(this.directory, loadable!.name));
    for (const [name, bytes] of objectsAt(at)) expectFile(join(objectsPath(this.directory), name), bytes);
  }
}

describe('snapshots, when a system call fails', () => {
  const sweep = useDiskSweeps();
  const newDirectory = useDirectories();

  async function nodeWithSnapshot(directory = newDirectory(), storage = disk): Promise<Node> {
    const node = await Node.open(directory, storage);
    await node.save(10);
    return node;
  }

  sweep('are saved and pruned without leftovers', 47, async ({ directory, storage, withFault, exempt }) => {
    const node = await nodeWithSnapshot(directory, storage);
    await node.save(20);
    await withFault(async () => {
      await node.save(30, (path) => exempt(() => node.writeState(30, path)));
      await node.snapshots.prune(entry(0));
    });
    if (node.snapshots.newest?.entry !== 30) await node.save(30);
    await node.snapshots.prune(entry(0));
    expect(readdirSync(snapshotsPath(directory)), 'two snapshots and "objects"').to.have.length(5);
    const objects = readdirSync(objectsPath(directory)).filter((name) => !name.endsWith('.bad'));
    expect(objects).to.have.length(3);
    await node.expectLoadable(20);
    await node.expectLoadable(30);
  });

  sweep('are received intact', 23, async ({ directory, storage, withFault }) => {
    const sender = await nodeWithSnapshot();
    const node = await Node.open(directory, storage);
    await withFault(() => node.receive(sender));
    await node.receive(sender);
    await node.expectLoadable(10);
  });

  sweep('are sent intact', 19, async ({ directory, withFault }) => {
    const sender = await nodeWithSnapshot(directory);
    const node = await Node.open(newDirectory());
    await withFault(() => node.receive(sender));
    await node.receive(sender);
    await node.expectLoadable(10);
    await sender.expectLoadable(10);
  });

  sweep('survive a start and a verification without peers', 13, async ({ directory, withFault }) => {
    const node = await nodeWithSnapshot(directory);
    const start = async (): Promise<void> => {
      const { snapshots } = await Node.open(directory);
      await snapshots.repair({ sources: () => [] }, true);
      await snapshots.newestLoadable();
      await snapshots.collect();
    };
    await withFault(start);
    await start();
    await node.expectLoadable(10);
  });

  sweep('reach the core only after the base of the journal', 23, async ({ directory, withFault }) => {
    await writeNewJournal(disk, directory, IDENTITY, SEGMENT_BYTES);
    const { snapshots } = await nodeWithSnapshot(directory);
    const events: string[] = [];
    const install = async ({ journal }: Opened): Promise<void> => {
      const snapshot = await snapshots.read(snapshots.newest!);
      const state = newAgent(config(1, 3));
      await installSnapshot(snapshot, { state, journal, dispatch: ({ type }) => void events.push(type) });
    };
    const opened = await Opened.on(disk, { directory });
    await withFault(() => install(opened));
    await opened.journal.close();
    const restarted = await Opened.on(disk, { directory });
    if (!events.includes('installed')) await install(restarted);
    expect(restarted.journal.first).to.equal(10);
    await restarted.journal.close();
  });

  it('are no longer offered once a peer has rejected them as damaged', async () => {
    const sender = await nodeWithSnapshot();
    await sender.save(20, (path) => writeFileSync(path, 'state'));
    writeFileSync(sender.snapshots.newest!.app_file, 'stale');
    const node = await Node.open(newDirectory());
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(await node.receive(sender).catch(String)).to.include('damaged when received');
    }
    await eventually('the quarantine', () => sender.snapshots.newest?.entry === 10 || undefined);
    await node.receive(sender);
    await node.expectLoadable(10);
  });
});

describe('attachments, when a system call fails', () => {
  const sweep = useDiskSweeps();

  async function openStore({ storage, directory }: Trial, has_peer: boolean): Promise<AttachmentStore> {
    const store = new AttachmentStore({ storage, directory, log: noop });
    await store.open(ATTACHMENTS_FORMAT);
    const peer = { member: agentIndex(0), fetch: (): Promise<Buffer> => Promise.resolve(LARGE) };
    store.attach({
      sources: () => (has_peer ? [peer] : []),
      replace: () => Promise.reject(new Error('no member has a snapshot')),
      after: () => noop,
    });
    return store;
  }

  for (const source of ['a draft', 'a peer']) {
    sweep(`are stored durably from ${source}`, 5, async (trial) => {
      const store = await openStore(trial, source === 'a peer');
      const name = source === 'a peer' ? newAttachmentName(LARGE) : writeDraft(trial.directory, LARGE);
      await trial.withFault(() => store.obtain(name));
      await store.obtain(name);
      expectFile(join(attachmentsPath(trial.directory), name), LARGE);
    });
  }

  sweep('are sent intact, and survive a verification without peers', 7, async (trial) => {
    const store = await openStore(trial, false);
    const name = writeDraft(trial.directory, LARGE);
    await store.obtain(name);
    store.recorded(accepted(0, JSON.stringify({ part: name })));
    const send = async (): Promise<void> => {
      await store.verify();
      const pieces: Buffer[] = [];
      for await (const piece of store.pieces(name)) pieces.push(piece);
      expect(Buffer.concat(pieces).equals(LARGE)).to.equal(true);
    };
    await trial.withFault(send);
    await send();
    await store.stop();
    expect(store.has(name)).to.equal(true);
  });

  sweep('leave no file once they are unused', 7, async (trial) => {
    const store = await openStore(trial, true);
    await store.obtain(writeDraft(trial.directory, LARGE));
    await trial.withFault(async () => {
      await store.obtain(newAttachmentName(LARGE));
      writeDraft(trial.directory, LARGE);
      await store.releaseAll();
      await store.collect(0, []);
    });
    await store.releaseAll();
    await store.collect(0, []);
    expect(readdirSync(attachmentsPath(trial.directory))).to.deep.equal([]);
  });
});
