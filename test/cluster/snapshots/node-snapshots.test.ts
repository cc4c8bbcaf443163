import { expect } from 'chai';
import { newAgent, step } from '../../../src/core/agent.js';
import { learnChosen } from '../../../src/core/safety/learner.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { entry, position, type Entry } from '../../../src/core/types/ids.js';
import type { SaveResult } from '../../../src/snapshots/save-result.js';
import { readBase } from '../../../src/journal/base.js';
import type { Journal } from '../../../src/journal/journal.js';
import { ANY_SNAPSHOT } from '../../../src/net/log/snapshot-stream.js';
import { NodeSnapshots, type Host } from '../../../src/cluster/snapshots/node-snapshots.js';
import {
  entriesOfSnapshots,
  entryOfName,
  nameOf,
  objectsPath,
  partOf,
} from '../../../src/snapshots/files.js';
import { systemError, type MemoryStorage } from '../../journal/memory-storage.js';
import {
  accepted,
  DIRECTORY,
  IDENTITY,
  MEMBERS,
  newDisk,
  Opened,
  refusal,
  SELF,
} from '../../journal/support.js';
import { config, decree } from '../../support/make.js';
import { eventually } from '../../support/process.js';
import { formatObjectList } from '../../support/object-list.js';

/** The number of entries between snapshots. */
const DUE = 10;

const noop = (): void => undefined;

function open(
  storage: MemoryStorage,
  clock = { ms: 0 },
  copy: Host['copy'] = () => Promise.reject(new Error('no peer has a snapshot')),
): Promise<NodeSnapshots> {
  let names = 0;
  return NodeSnapshots.open({
    storage,
    directory: DIRECTORY,
    randomHex: () => String(names++).padStart(8, '0'),
    random: () => 0,
    now_ms: () => clock.ms,
    copy,
    log: noop,
  });
}

/** A follower whose application saves immediately, with a mock journal that tracks only its length. */
class Follower {
  readonly state: AgentState = newAgent(config(0, 3));
  /** The first entry of its log. */
  first = 0;
  readonly installed: Entry[] = [];
  /** The contents of the application's snapshot file. */
  saved = 'state';

  constructor(
    readonly storage: MemoryStorage,
    readonly snapshots: NodeSnapshots,
  ) {
    this.state.learner.configuration = { cluster: 'c', format: 2 };
  }

  async attach(): Promise<this> {
    const journal = {
      appended: position(0),
      durable: position(0),
      bytesSince: (from: number) => this.state.learner.committed - from,
      compact: (to: number) => {
        this.first = to;
        return Promise.resolve();
      },
    };
    const install = ({ entry: at }: { entry: Entry }): Promise<void> => {
      this.installed.push(at);
      return Promise.resolve();
    };
    const save = (_at: Entry, path: string): Promise<SaveResult> => {
      this.storage.put(path, Buffer.from(this.saved));
      return Promise.resolve({ open: [] });
    };
    await this.snapshots.attach({
      state: this.state,
      journal: journal as unknown as Journal,
      driver: { dispatch: noop, install },
      app: { can_save: true, save },
      here: SELF,
      log_bytes: DUE,
      allKnow: () => true,
    });
    return this;
  }

  /** Commits `entries` more entries. */
  learn(entries: number): void {
    for (let i = 0; i < entries; i++) {
      const { committed } = this.state.learner;
      learnChosen(this.state.learner, committed, decree('x', 65537, committed + 1));
      step(this.state, { type: 'durable', position: this.state.journal.appended });
    }
  }

  /** Commits entries one at a time, and lets a snapshot complete after each. */
  readonly grow = async (entries: number): Promise<void> => {
    for (let i = 0; i < entries; i++) {
      this.learn(1);
      this.snapshots.poll();
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
    }
  };
}

async function follower(clock?: { ms: number }, storage?: MemoryStorage): Promise<Follower> {
  const disk = storage ?? (await newDisk());
  return new Follower(disk, await open(disk, clock));
}

describe('a node\'s snapshots (spec.md, "Snapshots")', () => {
  it('keeps the log after a snapshot while it is being sent, and for a grace period', async () => {
    const clock = { ms: 0 };
    const node = await (await follower(clock)).attach();
    await node.grow(2 * DUE);
    expect(node.first).to.equal(DUE);
    const outgoing = (await node.snapshots.openForPeer(ANY_SNAPSHOT, entry(0)))!;
    expect(outgoing.entry).to.equal(2 * DUE);
    for (let part = 0; part < 6; part++) {
      clock.ms += 9 * 60_000;
      await outgoing.read('app', 0);
      await node.grow(DUE);
      expect(node.first, 'the first entry of the log').to.be.at.most(outgoing.entry);
    }
    await outgoing.close();
    outgoing.release?.();
    await node.snapshots.maintain();
    expect(node.first).to.equal(outgoing.entry);
    clock.ms += 60_000;
    await node.snapshots.maintain();
    expect(node.first).to.be.above(outgoing.entry);
  });

  /**
   * Copies a snapshot of five bytes over connections that each deliver `bytes_per_connection`. Resolves to the
   * progress in the status after each, and to the entry of the newest snapshot in the end.
   */
  async function copyInPieces(bytes_per_connection: readonly number[]): Promise<[unknown[], Entry]> {
    const sender = await (await follower()).attach();
    await sender.grow(DUE);
    const outgoing = (await sender.snapshots.openForPeer(ANY_SNAPSHOT, entry(0)))!;
    const progress: unknown[] = [];
    const copy: Host['copy'] = async ({ transfer }) => {
      const send = (file: 'node' | 'app', offset: number, bytes: Buffer): Promise<unknown> =>
        transfer.take({ snapshot: outgoing.name, entry: outgoing.entry, file, offset, bytes });
      const count = bytes_per_connection[progress.length];
      if (count === undefined) throw new Error('no connection');
      const { offset = 0 } = transfer.partial ?? {};
      if (offset === 0) {
        const bytes = await outgoing.read('node', 0);
        await send('node', 0, bytes);
        await send('node', bytes.length, Buffer.alloc(0));
      }
      const rest = await outgoing.read('app', offset);
      if (count > 0) await send('app', offset, rest.subarray(0, count));
      const { bytes, total_bytes } = receiver.snapshots.status.coming ?? {};
      progress.push(`${bytes} of ${total_bytes}`);
      if (count < rest.length) throw new Error('the connection was lost');
      await send('app', offset + rest.length, Buffer.alloc(0));
    };
    const storage = await newDisk();
    const receiver: Follower = await new Follower(storage, await open(storage, undefined, copy)).attach();
    receiver.learn(DUE);
    await receiver.snapshots.copy(entry(DUE)).catch(noop);
    expect(receiver.snapshots.status.coming).to.equal(null);
    return [progress, receiver.snapshots.newest];
  }

  it('resumes a copy after each broken connection, and reports its progress', async () => {
    expect(await copyInPieces([2, 2, 2])).to.deep.equal([['2 of 5', '4 of 5', '5 of 5'], DUE]);
  });

  it('tries the next member if a connection adds nothing to the copy', async () => {
    expect(await copyInPieces([2, 0, 1, 0, 5])).to.deep.equal([['2 of 5', '2 of 5', '1 of 5', '1 of 5'], 0]);
  });

  it('gives the application no snapshot from before the start of the log', async () => {
    const node = await (await follower()).attach();
    await node.grow(2 * DUE);
    const isOlder = (at: Entry): boolean => at < 2 * DUE;
    node.state.learner.first = entry(DUE);
    expect((await node.snapshots.states.choose(isOlder))?.entry).to.equal(DUE);
    node.state.learner.first = entry(2 * DUE);
    expect(await node.snapshots.states.choose(isOlder)).to.equal(undefined);
  });

  it('keeps the log after a snapshot until its upload ends', async () => {
    const node = await (await follower()).attach();
    await node.grow(DUE);
    await node.snapshots.forBackup(entry(0), false);
    await node.grow(3 * DUE);
    expect(node.first).to.equal(DUE);
    node.snapshots.release(entry(DUE));
    await node.snapshots.maintain();
    expect(node.first).to.equal(3 * DUE);
  });

  describe('if a received snapshot does not fit', () => {
    /** Returns a node with two snapshots and three later entries. */
    async function withoutSpace(): Promise<Follower> {
      const node = await (await follower()).attach();
      await node.grow(2 * DUE + 3);
      const snapshot = nameOf(entry(100), '0badcafe');
      node.storage.before = ({ operation, path }) => {
        if (operation === 'write' && path.includes(snapshot)) throw systemError('ENOSPC', path);
        return undefined;
      };
      const part = { snapshot, entry: entry(100), file: 'node', offset: 0, bytes: Buffer.from('x') } as const;
      expect(await node.snapshots.transfer.take(part).catch(String)).to.include('ENOSPC');
      return node;
    }

    it('retains only one snapshot, at the commit index', async () => {
      const node = await withoutSpace();
      await node.snapshots.maintain();
      expect(node.first, 'before it needs space for a save').to.equal(2 * DUE);
      await eventually('the compaction', () => node.first === 2 * DUE + 3 || undefined);
      expect(await entriesOfSnapshots(node.storage, DIRECTORY)).to.deep.equal([2 * DUE + 3]);
    });

    it('retains the older snapshot if the newest is damaged', async () => {
      const node = await withoutSpace();
      const newest = node.storage
        .paths()
        .find((path) => path.includes(`${2 * DUE}-`) && path.endsWith('.app'))!;
      node.storage.bytes(newest)[0]! ^= 1;
      await node.snapshots.maintain();
      expect([node.first, node.snapshots.kept]).to.deep.equal([DUE, [DUE]]);
    });
  });

  it('removes unused objects after startup, without delaying it', async () => {
    const before = await (await follower()).attach();
    before.saved = formatObjectList([]);
    await before.grow(DUE);
    const storage = before.storage.clone();
    await storage.makeDirectory(objectsPath(DIRECTORY));
    for (let id = 0; id < 100; id++) {
      storage.put(`${objectsPath(DIRECTORY)}/${id}-1-0-0000000000000000`, Buffer.alloc(0));
    }
    const node = await follower(undefined, storage);
    node.learn(DUE);
    await node.attach();
    const unused = (): number => storage.paths().filter((path) => path.includes('/objects/')).length;
    expect(unused()).to.equal(100);
    await eventually('the removal', () => unused() === 0 || undefined);
  });

  it('completes an interrupted installation or compaction at the next start', async () => {
    const before = await (await follower()).attach();
    await before.grow(2 * DUE);
    const lagging = await follower(undefined, before.storage.clone());
    lagging.learn(DUE);
    expect((await lagging.attach()).installed).to.deep.equal([2 * DUE]);

    // Crashes just after its third snapshot is complete.
    const dying = before.storage.clone();
    const third = await follower(undefined, dying);
    third.learn(2 * DUE);
    await third.attach();
    dying.before = ({ operation, path }) => {
      const is_dead = operation === 'remove' && entryOfName(partOf(path.split('/').at(-1)!)!.name) === DUE;
      if (is_dead) throw new Error('dead');
      return undefined;
    };
    await third.grow(DUE);
    const left = dying.clone();
    expect(await entriesOfSnapshots(left, DIRECTORY)).to.deep.equal([DUE, 2 * DUE, 3 * DUE]);
    const next = await follower(undefined, left);
    next.learn(3 * DUE);
    expect((await next.attach()).first).to.equal(2 * DUE);
    expect(await entriesOfSnapshots(left, DIRECTORY)).to.deep.equal([2 * DUE, 3 * DUE]);
  });

  it('refuses to start if no readable snapshot covers the compacted entries', async () => {
    const { storage, grow } = await (await follower()).attach();
    await grow(2 * DUE);
    const opened = await Opened.on(storage);
    await opened.write(...Array.from({ length: 3 * DUE }, (_, e) => accepted(e, 'x'.repeat(200))));
    await opened.journal.compact(entry(DUE + 5));
    await opened.journal.close();
    const restore = async (disk: MemoryStorage): Promise<number> => {
      const state = newAgent(config(1, 3));
      await (await open(disk)).restore(state, IDENTITY);
      return state.learner.committed;
    };
    expect((await readBase(storage, DIRECTORY, MEMBERS)).first).to.equal(DUE + 5);
    expect(await restore(storage.clone()), 'the newer snapshot is used').to.equal(2 * DUE);

    const newer = storage.paths().find((path) => path.includes(`${2 * DUE}-`) && path.endsWith('.node'))!;
    const short = storage.clone();
    short.before = ({ operation, path }) => {
      if (operation === 'open' && path === newer) throw systemError('EMFILE', path);
      return undefined;
    };
    const refused = await refusal(restore(short));
    expect(refused.message, 'a transient error is reported as such').to.contain(
      `${newer} can't be read: EMFILE`,
    );
    short.clearFailures();
    expect(await restore(short)).to.equal(2 * DUE);

    const damaged = storage.clone();
    damaged.bytes(newer)[30]! ^= 1;
    const error = await refusal(restore(damaged));
    expect(error.message).to.contain(`begins with entry ${DUE + 5}, but no complete snapshot`);
    expect(error.message).to.contain('copy its "snapshots" directory here');
  });
});
