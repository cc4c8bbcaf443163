import { expect } from 'chai';
import * as fc from 'fast-check';
import { checksumOfBlocks, RunningChecksum } from '../../src/common/block-checksum.js';
import { describeError } from '../../src/common/errors.js';
import { entry } from '../../src/core/types/ids.js';
import { SnapshotRepair } from '../../src/cluster/snapshots/snapshot-repair.js';
import { SnapshotTransfer } from '../../src/cluster/snapshots/snapshot-transfer.js';
import { appPath, objectsPath } from '../../src/snapshots/files.js';
import type { ObjectRequest, ObjectSource } from '../../src/snapshots/object-download.js';
import { PARTIAL_SUFFIX } from '../../src/snapshots/object-writer.js';
import { objectName, OBJECT_LIST_MAGIC, parseObjectNames } from '../../src/snapshots/objects.js';
import { DamagedStateError } from '../../src/snapshots/snapshot-objects.js';
import { savedBytes, Snapshots, type StoredSnapshot } from '../../src/snapshots/snapshots.js';
import { PART_BYTES } from '../../src/snapshots/text.js';
import { systemError, type MemoryStorage } from '../journal/memory-storage.js';
import { DIRECTORY, newDisk } from '../journal/support.js';
import { formatObjectList } from '../support/object-list.js';

const OBJECTS = objectsPath(DIRECTORY);

interface File {
  readonly name: string;
  readonly bytes: Buffer;
}

function file(id: number, size: number): File {
  const bytes = Buffer.alloc(size, `file ${id};`);
  return { name: objectName({ id, version: 1, size, checksum: checksumOfBlocks(bytes, 0) }), bytes };
}

const [A, B, C, EMPTY, LARGE] = [
  file(1, 10),
  file(2, 5_000),
  file(3, 1),
  file(4, 0),
  file(5, 3 * PART_BYTES),
];
const namesOf = (...files: File[]): string[] => files.map(({ name }) => name).sort();

async function failureOf(work: Promise<unknown>): Promise<Error> {
  const error: unknown = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).to.be.instanceOf(Error);
  return error as Error;
}

/** The snapshots of one node, on an in-memory disk. */
class Node {
  readonly requests: Pick<ObjectRequest, 'names' | 'offset'>[] = [];

  private constructor(
    readonly storage: MemoryStorage,
    readonly snapshots: Snapshots,
  ) {}

  static async open(disk?: MemoryStorage): Promise<Node> {
    const storage = disk ?? (await newDisk());
    const options = { storage, directory: DIRECTORY, randomSuffix: () => '0badcafe', log: () => undefined };
    return new Node(storage, await Snapshots.open(options));
  }

  static async with(at: number, ...files: File[]): Promise<Node> {
    const node = await Node.open();
    await node.save(at, ...files);
    return node;
  }

  get objects(): string[] {
    const paths = this.storage.paths().filter((path) => path.startsWith(`${OBJECTS}/`));
    return paths.map((path) => path.slice(OBJECTS.length + 1)).sort();
  }

  readonly source: ObjectSource = (request) => {
    this.requests.push({ names: request.names, offset: request.offset });
    return this.snapshots.objects.files.source(request);
  };

  async link(...files: File[]): Promise<void> {
    await this.storage.makeDirectory(OBJECTS);
    for (const { name, bytes } of files) {
      if (!this.objects.includes(name)) this.storage.put(`${OBJECTS}/${name}`, bytes);
    }
  }

  async save(at: number, ...files: File[]): Promise<StoredSnapshot> {
    await this.link(...files);
    return this.saveText(at, formatObjectList(files.map(({ name }) => name)));
  }

  async saveText(at: number, text: string): Promise<StoredSnapshot> {
    await this.snapshots.makeDirectory();
    const draft = this.snapshots.begin(entry(at));
    this.storage.put(draft.app_file, Buffer.from(text));
    const about = { entry: entry(at), configuration: { cluster: 'c', format: 2 } };
    return this.snapshots.finish(draft, { ...about, floor: 0, sessions: [], answers: [] });
  }

  damage({ name }: File): void {
    this.storage.bytes(`${OBJECTS}/${name}`)[0]! ^= 1;
  }

  /** Receives the newest snapshot of `from`. */
  async receive(from: Node, ...sources: ObjectSource[]): Promise<void> {
    const transfer = new SnapshotTransfer(this.snapshots, () => undefined, { sources: () => sources });
    const partial = await this.snapshots.resume(entry(0));
    if (partial !== undefined) transfer.resume(partial);
    const opened = (await from.snapshots.open('any', entry(0)))!;
    const about = { snapshot: opened.name, entry: opened.entry };
    for (const part of ['node', 'app'] as const) {
      const bytes = await opened.read(part, 0);
      await transfer.take({ ...about, file: part, offset: 0, bytes });
      await transfer.take({ ...about, file: part, offset: bytes.length, bytes: Buffer.alloc(0) });
    }
  }

  async expectIntact(...files: File[]): Promise<void> {
    expect(await this.snapshots.newestLoadable()).not.to.equal(undefined);
    for (const { name, bytes } of files) {
      expect(this.storage.bytes(`${OBJECTS}/${name}`).equals(bytes), name).to.equal(true);
    }
  }
}

describe('snapshot objects (spec.md, "Snapshot objects")', () => {
  it('have the same checksum for any division into chunks', async () => {
    const sizes = fc.array(fc.integer({ min: 0, max: 9_000 }), { maxLength: 6 });
    await fc.assert(
      fc.property(sizes, (lengths) => {
        const chunks = lengths.map((length, i) => Buffer.alloc(length, i % 3 === 0 ? 0 : `chunk ${i}`));
        const running = new RunningChecksum();
        for (const [i, chunk] of chunks.entries()) {
          if (i === 3) running.skip(chunk.length);
          else running.add(chunk);
        }
        expect(running.checksum).to.equal(checksumOfBlocks(Buffer.concat(chunks), 0));
      }),
    );
  });

  it('have exactly one name, which is never a path', () => {
    for (const name of ['', '..', `../${A.name}`, `${A.name}.bad`, `0${A.name}`, `${A.name}\n`]) {
      expect(() => parseObjectNames([name]), name).to.throw('is not an object name');
    }
    expect(() => parseObjectNames(Array.from({ length: 1_001 }, () => A.name))).to.throw('at most 1000');
  });

  describe('when saved', () => {
    it('count toward the next snapshot only if they are new, also after a restart', async () => {
      const node = await Node.with(1, A, LARGE);
      const saved = await node.save(2, A, LARGE, B);
      expect(savedBytes(saved)).to.equal(saved.app_bytes + B.bytes.length);
      expect((await Node.open(node.storage)).snapshots.newest).to.deep.equal(saved);
    });

    it('prevent the snapshot if one is damaged or missing, or the list is invalid', async () => {
      const node = await Node.with(1, A);
      await node.link(B);
      node.damage(B);
      expect(await failureOf(node.save(2, A, B))).to.be.instanceOf(DamagedStateError);
      expect((await failureOf(node.saveText(3, formatObjectList([C.name])))).message).to.contain(
        'is missing',
      );
      for (const list of [`${A.name}\n`, 'x\n\n', 'x'.repeat(100_000)]) {
        expect((await failureOf(node.saveText(4, OBJECT_LIST_MAGIC + list))).message).to.contain(
          'is invalid',
        );
      }
      expect((await Node.open(node.storage)).snapshots.complete).to.have.length(1);
    });

    it('are verified again if a damaged one is linked again', async () => {
      const node = await Node.with(1, A);
      node.damage(A);
      await node.snapshots.repair({ sources: () => [] }, true);
      await node.link(A);
      node.damage(A);
      expect(await failureOf(node.save(2, A))).to.be.instanceOf(DamagedStateError);
    });
  });

  describe('when collected', () => {
    async function withGarbage(): Promise<Node> {
      const node = await Node.with(1, A, B);
      await node.save(2, B, C);
      await node.save(3, C);
      return node;
    }

    it('remain if any snapshot refers to them, as do unrelated files', async () => {
      const node = await withGarbage();
      for (const name of [`${LARGE.name}.part`, `${A.name}.bad`, 'notes']) {
        node.storage.put(`${OBJECTS}/${name}`, A.bytes);
      }
      await node.snapshots.prune(entry(0), (at) => at === 1);
      expect(node.objects).to.include(A.name);
      await node.snapshots.prune(entry(0));
      expect(node.objects).to.have.members([B.name, C.name, `${A.name}.bad`, 'notes']);
      expect((await Node.open(node.storage.crash(() => false, false))).snapshots.complete).to.have.length(2);
    });

    const conditions: Record<string, (node: Node) => unknown> = {
      'a snapshot is being saved': ({ snapshots }) => snapshots.begin(entry(4)),
      'a snapshot is being received': ({ snapshots }) => snapshots.receive('000000000000009-0badcafe'),
      'a list is damaged': ({ snapshots, storage }) =>
        storage.put(appPath(DIRECTORY, snapshots.complete[1]!.name), Buffer.from(formatObjectList([]))),
      'a list is unreadable': ({ storage }) => {
        storage.before = ({ operation, path }) => {
          if (operation === 'read' && path.endsWith('.app')) throw systemError('EIO', path);
          return undefined;
        };
      },
    };
    for (const [title, arrange] of Object.entries(conditions)) {
      it(`all remain while ${title}`, async () => {
        const node = await withGarbage();
        await arrange(node);
        await node.snapshots.prune(entry(0));
        expect(node.objects).to.deep.equal(namesOf(A, B, C));
      });
    }

    it('are due for removal once the draft that has prevented it is gone', async () => {
      const node = await withGarbage();
      const { snapshots } = node;
      const draft = snapshots.begin(entry(4));
      await snapshots.prune(entry(0));
      expect(snapshots.is_collection_due).to.equal(false);
      await snapshots.discard(draft);
      expect(snapshots.is_collection_due).to.equal(true);
      await snapshots.prune(entry(0));
      expect(node.objects).to.deep.equal(namesOf(B, C));
      expect(snapshots.is_collection_due).to.equal(false);
    });
  });

  describe('when transferred', () => {
    it('are requested only if missing, in batches, and are durable with the snapshot', async () => {
      const many = Array.from({ length: 1_100 }, (_, i) => file(100 + i, 3));
      const sender = await Node.with(2, A, EMPTY, LARGE, ...many);
      const receiver = await Node.with(1, A, B);
      await receiver.receive(sender, sender.source);
      expect(sender.requests.map(({ names }) => names.length)).to.deep.equal([1_000, 101]);
      const after = await Node.open(receiver.storage.crash(() => false, false));
      expect(after.snapshots.newest?.entry).to.equal(2);
      await after.expectIntact(A, EMPTY, LARGE, ...many);
      expect(receiver.storage.open_files).to.deep.equal([]);
    });

    it('are never sent if damaged, and are combined from several senders', async () => {
      const [one, other] = [await Node.with(1, A, B, C), await Node.with(1, A, B, C)];
      one.damage(B);
      other.damage(C);
      const receiver = await Node.open();
      const error = await failureOf(receiver.receive(one, one.source));
      expect(error.message).to.contain(`${B.name} has the wrong checksum`);
      expect(receiver.objects).to.deep.equal([A.name]);
      expect(receiver.snapshots.complete).to.deep.equal([]);
      const restarted = await Node.open(receiver.storage);
      await restarted.receive(one, other.source, one.source);
      await restarted.expectIntact(A, B, C);
    });

    it('are rejected if damaged in transit', async () => {
      const sender = await Node.with(1, A);
      const receiver = await Node.open();
      const error = await failureOf(receiver.receive(sender, ({ onBytes }) => onBytes(Buffer.alloc(10, 1))));
      expect(error.message).to.contain('arrived with a wrong checksum');
      expect(receiver.objects).to.deep.equal([]);
    });

    it('replace a damaged file left by an interrupted save', async () => {
      const sender = await Node.with(1, A);
      const receiver = await Node.open();
      await receiver.link(A);
      receiver.damage(A);
      await receiver.receive(sender, sender.source);
      await receiver.expectIntact(A);
    });

    for (const is_torn of [false, true]) {
      it(`resume within a large object after a crash${is_torn ? ' that tears it' : ''}`, async () => {
        const sender = await Node.with(1, LARGE);
        const receiver = await Node.open();
        const breaking: ObjectSource = async ({ offset, onBytes }) => {
          if (offset === 0) await onBytes(LARGE.bytes.subarray(0, 5_000));
          throw new Error('the connection was lost');
        };
        await failureOf(receiver.receive(sender, breaking));
        const restarted = await Node.open(receiver.storage.crash(() => !is_torn, true));
        await restarted.receive(sender, sender.source);
        expect(sender.requests.map(({ offset }) => offset)).to.deep.equal(is_torn ? [5_000, 0] : [5_000]);
        await restarted.expectIntact(LARGE);
      });
    }

    it('leave a complete snapshot or none after a crash at any step', async () => {
      const sender = await Node.with(1, A, B, EMPTY, C);
      const receiver = await Node.open();
      const crashes: MemoryStorage[] = [];
      receiver.storage.before = () => {
        for (const has_names of [false, true]) crashes.push(receiver.storage.crash(() => false, has_names));
        return undefined;
      };
      await receiver.receive(sender, sender.source);
      for (const storage of crashes) {
        const node = await Node.open(storage);
        if (node.snapshots.newest === undefined) await node.receive(sender, sender.source);
        await node.expectIntact(A, B, EMPTY, C);
      }
    });

    it('replace those of abandoned transfers if space is short', async () => {
      const sender = await Node.with(2, B, LARGE);
      const receiver = await Node.with(1, A);
      const partial = { name: LARGE.name + PARTIAL_SUFFIX, bytes: LARGE.bytes.subarray(0, PART_BYTES) };
      await receiver.link(B, C, partial);
      const freeBytes = (): Promise<number> => Promise.resolve(0);
      Object.assign(receiver.storage, { freeBytes });
      await failureOf(receiver.receive(sender, sender.source));
      expect(receiver.objects).to.deep.equal(namesOf(A, B, partial));
    });

    it('are not requested if they would fill the disk', async () => {
      const sender = await Node.with(1, LARGE);
      const receiver = await Node.open(
        Object.assign(await newDisk(), { freeBytes: () => Promise.resolve(2 ** 24) }),
      );
      const error = await failureOf(receiver.receive(sender, sender.source));
      expect(describeError(error)).to.contain('17 MiB are needed, but 16 MiB are free');
      expect(sender.requests).to.deep.equal([]);
    });
  });

  describe('when repaired', () => {
    function repairOf(
      node: Node,
      first: number,
      copy: (least: number) => unknown,
      ...sources: ObjectSource[]
    ) {
      return new SnapshotRepair({
        snapshots: node.snapshots,
        fetch: { sources: () => sources },
        copy: (least) => Promise.resolve(void copy(least)),
        first: () => entry(first),
        reload: () => undefined,
        now_ms: () => 0,
        log: () => undefined,
      });
    }

    it('are read only after the application has reported damage', async () => {
      const [node, peer] = [await Node.with(1, A, B), await Node.with(1, A, B)];
      node.damage(A);
      node.storage.put(`${OBJECTS}/${B.name}`, undefined);
      const repair = repairOf(node, 1, () => expect.fail('no snapshot is needed'), peer.source);
      await repair.beforeLoad();
      repair.damaged();
      await repair.beforeLoad();
      expect(peer.requests.map(({ names }) => names)).to.deep.equal([[B.name], [A.name]]);
      expect(node.objects).to.deep.equal(namesOf(A, B));
      await node.expectIntact(A, B);
    });

    it("fall back to the older snapshot, and then to a peer's, and the damaged files remain", async () => {
      const node = await Node.with(1, A);
      await node.save(2, A, B);
      const copies: number[] = [];
      const repair = repairOf(node, 1, (least) => copies.push(least));
      node.damage(B);
      repair.damaged();
      await repair.beforeLoad();
      expect(await node.snapshots.newestLoadable()).to.include({ entry: 1 });
      expect(await node.snapshots.open('000000000000002-0badcafe', entry(2))).to.equal(undefined);
      expect(copies).to.deep.equal([]);
      node.damage(A);
      repair.damaged();
      await repair.beforeLoad();
      expect(await node.snapshots.newestLoadable()).to.equal(undefined);
      expect(copies).to.deep.equal([1]);
      expect(node.objects).to.deep.equal([`${A.name}.bad`, `${B.name}.bad`]);
    });

    it('are replaced by a later snapshot if the application reports damage twice for intact ones', async () => {
      const copies: number[] = [];
      const repair = repairOf(await Node.with(5, A), 5, (least) => copies.push(least));
      for (const expected of [[], [6]]) {
        repair.damaged();
        await repair.beforeLoad();
        expect(copies).to.deep.equal(expected);
      }
    });
  });
});
