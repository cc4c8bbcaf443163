import { expect } from 'chai';
import { newAgent, step } from '../../../src/core/agent.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { learnChosen } from '../../../src/core/safety/learner.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry, memberId, position, type Entry } from '../../../src/core/types/ids.js';
import type { SaveResult } from '../../../src/snapshots/save-result.js';
import type { Journal } from '../../../src/journal/journal.js';
import { overheadBytes, SnapshotScheduler } from '../../../src/cluster/snapshots/snapshot-scheduler.js';
import { LogHolds } from '../../../src/cluster/snapshots/log-holds.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { MemoryStorage } from '../../journal/memory-storage.js';
import { DIRECTORY, newDisk } from '../../journal/support.js';
import { config, decree } from '../../support/make.js';

const MIB = 2 ** 20;
const ENTRY_BYTES = MIB;
const LOG_BYTES = 10 * ENTRY_BYTES;

/** A `SnapshotScheduler` with a mocked application, peers and clock. */
class Fixture {
  readonly state: AgentState;
  readonly events: string[] = [];
  readonly notes: string[] = [];
  readonly cuts: number[] = [];
  readonly copies: number[] = [];
  readonly saves: number[] = [];
  can_save = true;
  /** The size of the file that the application saves. */
  state_bytes = 0;
  /** The duration of a save. */
  save_ms = 0;
  /** The error with which a save or a copy fails. */
  failure: string | undefined;
  members_know = true;
  now_ms = 0;
  free_bytes = Infinity;
  can_compact = true;
  is_within_transaction = false;
  applied: Entry | undefined;
  backup_needs: Entry | undefined;
  newest_of_peers: Entry | undefined;
  readonly holds = new LogHolds(() => this.now_ms);
  scheduler!: SnapshotScheduler;

  private constructor(
    agents: number,
    readonly storage: MemoryStorage,
    readonly snapshots: Snapshots,
    settings: Partial<AgentState['config']>,
  ) {
    this.state = newAgent({ ...config(0, agents), has_app: true, ...settings });
  }

  static async of(agents = 3, settings: Partial<AgentState['config']> = {}): Promise<Fixture> {
    const storage = await newDisk();
    let names = 0;
    const snapshots = await Snapshots.open({
      storage,
      directory: DIRECTORY,
      randomSuffix: () => String(names++).padStart(8, '0'),
      log: () => undefined,
    });
    const fixture = new Fixture(agents, storage, snapshots, settings);
    fixture.#build();
    return fixture;
  }

  #build(): void {
    const { cuts } = this;
    const journal: Pick<Journal, 'appended' | 'bytesSince' | 'compact' | 'first' | 'readRange'> = {
      get first() {
        return entry(cuts.at(-1) ?? 0);
      },
      readRange: () => Promise.resolve([]),
      appended: position(0),
      bytesSince: (from) => (this.state.learner.committed - from) * ENTRY_BYTES,
      compact: (first) => {
        if (!this.can_compact) return Promise.reject(new Error('ENOSPC'));
        this.cuts.push(first);
        return Promise.resolve();
      },
    };
    const { state, snapshots } = this;
    const isAble = (): boolean => this.can_save;
    const applied = (): Entry | undefined => this.applied;
    this.scheduler = new SnapshotScheduler({
      state,
      journal,
      snapshots,
      holds: this.holds,
      attachments: {
        bytesSince: () => 0,
        collect: () => Promise.resolve(),
        isWithinTransaction: () => this.is_within_transaction,
      },
      needed: () => this.backup_needs,
      freeBytes: () => Promise.resolve(this.free_bytes),
      app: {
        get applied() {
          return applied();
        },
        get can_save() {
          return isAble();
        },
        save: (at, file) => this.#save(at, file),
      },
      log_bytes: LOG_BYTES,
      dispatch: (event) => this.#dispatch(event),
      allKnow: () => this.members_know,
      newestOf: () => this.newest_of_peers,
      copy: (least) => this.#copy(least),
      durable: () => Promise.resolve(),
      now_ms: () => this.now_ms,
      random: () => 0,
      randomHex: (bytes) => '0'.repeat(2 * bytes),
      log: (_level, code) => this.notes.push(code),
    });
  }

  #dispatch(event: Event): void {
    this.events.push(event.type);
    step(this.state, event);
  }

  async #save(at: Entry, path: string): Promise<SaveResult> {
    if (this.failure !== undefined) throw new Error(this.failure);
    this.saves.push(at);
    this.now_ms += this.save_ms;
    const file = await this.storage.open(path, 'create');
    await file.close();
    if (this.state_bytes > 0) this.storage.put(path, Buffer.alloc(this.state_bytes));
    return { open: [] };
  }

  #copy(least: Entry): Promise<void> {
    this.copies.push(least);
    return this.failure === undefined ? Promise.resolve() : Promise.reject(new Error(this.failure));
  }

  /** Commits `entries` more entries and waits for the scheduler. */
  async grow(entries: number): Promise<void> {
    const { learner } = this.state;
    const first = learner.committed;
    for (let e = first; e < first + entries; e++) learnChosen(learner, entry(e), decree('x', 65537, e + 1));
    step(this.state, { type: 'durable', position: this.state.journal.appended });
    this.scheduler.poll();
    while (this.scheduler.busy) await new Promise((resolve) => setImmediate(resolve));
  }

  /** Lets a second pass without a commit. */
  async tick(): Promise<void> {
    this.now_ms += 1_000;
    await this.scheduler.maintain();
    while (this.scheduler.busy) await new Promise((resolve) => setImmediate(resolve));
  }

  async wait(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) await this.tick();
  }

  configure(): this {
    this.state.learner.configuration = { cluster: 'c', format: 2 };
    return this;
  }

  lead(): void {
    step(this.state, { type: 'start' });
    step(this.state, { type: 'timer', timer: 'election' });
    step(this.state, { type: 'durable', position: this.state.journal.appended });
  }
}

describe('the snapshot scheduler (spec.md, "Snapshots")', () => {
  it('takes no snapshot before the log enables compaction', async () => {
    const fixture = await Fixture.of();
    await fixture.grow(100);
    expect([fixture.saves, fixture.copies, fixture.events]).to.deep.equal([[], [], []]);
  });

  it('prunes the snapshots that were added outside its schedule, once for each', async () => {
    const fixture = (await Fixture.of()).configure();
    const kept = (): number[] => fixture.snapshots.complete.map((stored) => stored.entry);
    const hold = fixture.holds.add(entry(2));
    for (let i = 0; i < 6; i++) {
      await fixture.grow(1);
      await fixture.scheduler.saveNow();
      await fixture.tick();
    }
    expect(kept()).to.deep.equal([2, 5, 6]);
    await fixture.scheduler.maintain();
    expect(fixture.cuts).to.deep.equal([2]);
    hold.release();
    await fixture.tick();
    expect(kept()).to.deep.equal([5, 6]);
  });

  it('probes for a deletion only after a hundred times the duration of the last save', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.state_bytes = 16 * MIB;
    fixture.save_ms = 3_000;
    await fixture.grow(10);
    await fixture.grow(1);
    await fixture.wait(300);
    expect(fixture.saves).to.deep.equal([10]);
    await fixture.wait(30);
    expect(fixture.saves).to.deep.equal([10, 11]);
  });

  it('postpones a snapshot within a large transaction until its commit, a limit or a shortage of space', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.is_within_transaction = true;
    for (const entries of [79, 1, 20]) await fixture.grow(entries);
    fixture.is_within_transaction = false;
    await fixture.grow(1);
    fixture.is_within_transaction = true;
    await fixture.grow(20);
    expect(fixture.saves).to.deep.equal([80, 101]);
    fixture.free_bytes = LOG_BYTES;
    await fixture.tick();
    expect(fixture.saves).to.deep.equal([80, 101, 121]);
  });

  it('releases the log of a large transaction a minute after its commit, without further writes', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.is_within_transaction = true;
    await fixture.grow(49);
    fixture.is_within_transaction = false;
    await fixture.grow(1);
    const tickAt = async (now_ms: number) => {
      fixture.now_ms = now_ms;
      await fixture.tick();
      return [fixture.saves.length, fixture.state.learner.first];
    };
    await tickAt(0);
    expect(await tickAt(58_000)).to.deep.equal([1, 0]);
    expect(await tickAt(60_000)).to.deep.equal([2, 50]);
    expect(await tickAt(600_000)).to.deep.equal([2, 50]);
  });

  it('takes no snapshot on a new member until it has applied its own membership entry', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.state.learner.is_membership_ahead = true;
    await fixture.grow(100);
    expect([fixture.saves, fixture.copies, fixture.scheduler.can_save]).to.deep.equal([[], [], false]);
    const members = { ...decree('{"cluster":"c","format":2}', 0, 1) };
    learnChosen(fixture.state.learner, fixture.state.learner.committed, members);
    await fixture.grow(0);
    expect([fixture.saves, fixture.scheduler.can_save]).to.deep.equal([[101], true]);
  });

  it('proposes to enable compaction once all members support it and the application can save', async () => {
    const fixture = await Fixture.of(1);
    fixture.lead();
    fixture.members_know = false;
    await fixture.grow(1);
    expect(fixture.events).to.be.empty;
    fixture.members_know = true;
    fixture.can_save = false;
    await fixture.grow(1);
    expect(fixture.events).to.be.empty;
    fixture.can_save = true;
    await fixture.grow(1);
    expect(fixture.events).to.deep.equal(['configure']);
    step(fixture.state, { type: 'durable', position: fixture.state.journal.appended });
    expect(fixture.state.learner.configuration).to.include({ format: 2 });
    expect(fixture.state.learner.configuration?.cluster).to.match(/^[0-9a-f]{32}$/);
  });

  it('takes a snapshot when the log has grown enough, and compacts up to the older of the last two', async () => {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(9);
    expect(fixture.saves).to.be.empty;
    await fixture.grow(1);
    expect(fixture.saves).to.deep.equal([10]);
    await fixture.grow(10);
    expect(fixture.saves).to.deep.equal([10, 20]);
    expect(fixture.cuts).to.deep.equal([10]);
    expect(fixture.state.learner.first).to.equal(10);
    await fixture.grow(10);
    expect(fixture.cuts).to.deep.equal([10, 20]);
    expect(fixture.snapshots.complete.map(({ entry: at }) => at)).to.deep.equal([20, 30]);
  });

  it('keeps a held snapshot and the log after it for a limited time', async () => {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(10);
    await fixture.grow(10);
    fixture.holds.add(entry(10));
    await fixture.grow(10);
    await fixture.grow(10);
    expect(fixture.cuts).to.deep.equal([10]);
    expect(fixture.snapshots.complete.map(({ entry: at }) => at)).to.deep.equal([10, 30, 40]);
    fixture.now_ms += 11 * 60_000;
    await fixture.grow(10);
    expect(fixture.cuts).to.deep.equal([10, 40]);
  });

  it("copies a peer's snapshot if the application cannot save, and retries later if there is none", async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.can_save = false;
    fixture.failure = 'no peer has a snapshot';
    await fixture.grow(10);
    expect(fixture.copies).to.deep.equal([1]);
    await fixture.grow(1);
    expect(fixture.copies, 'not at every entry').to.deep.equal([1]);
    await fixture.grow(2);
    expect(fixture.copies).to.deep.equal([1, 1]);
    expect(fixture.saves).to.be.empty;
  });

  it('removes the draft and backs off when the application fails to save', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.failure = 'disk full';
    await fixture.grow(10);
    expect(fixture.notes).to.deep.equal(['snapshot-failed']);
    expect(fixture.storage.paths().some((path) => path.includes('snapshots'))).to.equal(false);
    fixture.failure = undefined;
    await fixture.grow(19);
    expect(fixture.saves).to.be.empty;
    await fixture.grow(1);
    expect(fixture.saves).to.deep.equal([30]);
  });

  it('removes the draft when the disk is full, and succeeds once space is available', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.storage.before = ({ operation, path }) => {
      if (operation === 'write' && path.includes('.node')) throw new Error('ENOSPC');
      return undefined;
    };
    await fixture.grow(10);
    expect(fixture.notes).to.deep.equal(['snapshot-failed']);
    expect(fixture.storage.paths().filter((path) => path.includes('snapshots'))).to.be.empty;
    expect(fixture.events, 'the node keeps running').not.to.include('failed');
    fixture.storage.before = () => undefined;
    await fixture.grow(20);
    expect(fixture.snapshots.complete.map(({ entry: at }) => at)).to.deep.equal([30]);
  });

  it('takes the snapshot on the leader immediately in a single-node cluster', async () => {
    const fixture = (await Fixture.of(1)).configure();
    fixture.lead();
    await fixture.grow(10);
    expect(fixture.saves, 'no follower could take it').to.deep.equal([10]);
  });
});

describe("an application's first snapshot", () => {
  /** Entry 1 has named the version. */
  async function named(app_follows = true): Promise<Fixture> {
    const fixture = (await Fixture.of(3, { has_versions: true, app_follows })).configure();
    fixture.state_bytes = 10;
    await fixture.grow(2);
    expect(fixture.saves).to.be.empty;
    fixture.state.learner.active_version = { version: 'v1', at: entry(1) };
    return fixture;
  }

  it('follows the name of the version, without further writes', async () => {
    const fixture = await named();
    await fixture.wait(5);
    expect(fixture.saves).to.deep.equal([2]);
  });

  it('is discarded silently if it is empty, and the next is taken when the log has grown', async () => {
    const fixture = await named();
    fixture.state_bytes = 0;
    await fixture.wait(30);
    expect([fixture.saves, fixture.snapshots.complete, fixture.notes]).to.deep.equal([[2], [], []]);
    await fixture.grow(8);
    expect(fixture.snapshots.newest?.entry).to.equal(10);
  });

  it('is fetched only by a node that does not run the application', async () => {
    for (const app_follows of [true, false]) {
      const fixture = await named(app_follows);
      fixture.can_save = false;
      fixture.newest_of_peers = entry(2);
      await fixture.tick();
      expect(fixture.copies).to.have.lengthOf(app_follows ? 0 : 1);
    }
  });

  it('does not become the start of the log, unlike the snapshots after it', async () => {
    const fixture = await named();
    await fixture.tick();
    await fixture.grow(10);
    expect([fixture.saves, fixture.cuts]).to.deep.equal([[2, 12], []]);
    await fixture.grow(10);
    expect(fixture.cuts).to.deep.equal([12]);
  });

  it('is attempted three times, and then waits for the log to grow', async () => {
    const fixture = await named();
    fixture.failure = 'the application has exited';
    await fixture.wait(120);
    expect(fixture.notes).to.have.lengthOf(3);
    fixture.failure = undefined;
    await fixture.wait(120);
    expect(fixture.saves).to.be.empty;
    await fixture.grow(30);
    expect(fixture.saves).to.deep.equal([32]);
  });
});

describe('log retention (spec.md, "Compaction")', () => {
  /** Returns a node whose newest snapshots are at 50 and 60. `hold` is called after the one at 10. */
  async function holding(hold: (fixture: Fixture) => unknown): Promise<Fixture> {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(10);
    hold(fixture);
    for (let i = 0; i < 5; i++) await fixture.grow(10);
    await fixture.tick();
    expect(fixture.cuts).to.deep.equal([10]);
    return fixture;
  }

  const HOLDERS: Record<string, (fixture: Fixture) => unknown> = {
    'a transfer': (fixture) => fixture.holds.add(entry(10)),
    'a load': (fixture) => fixture.scheduler.holdForLoad(entry(10)),
    'the backup': (fixture) => (fixture.backup_needs = entry(15)),
  };

  for (const [holder, hold] of Object.entries(HOLDERS)) {
    it(`ends for ${holder} when less is free than it retains, without a commit`, async () => {
      const fixture = await holding(hold);
      fixture.free_bytes = 40 * MIB;
      await fixture.tick();
      expect(fixture.cuts).to.deep.equal([10]);
      fixture.free_bytes = 39 * MIB;
      await fixture.tick();
      expect(fixture.cuts).to.deep.equal([10, 50]);
      expect(fixture.notes).to.include('compaction-forced');
    });
  }

  for (const [event, applied] of [
    ['has replayed the log', entry(60)],
    ['exits', undefined],
  ] as const) {
    it(`ends when the application ${event}`, async () => {
      const fixture = await holding(({ scheduler }) => scheduler.holdForLoad(entry(10)));
      fixture.applied = entry(49);
      await fixture.tick();
      expect(fixture.cuts).to.deep.equal([10]);
      fixture.applied = applied;
      await fixture.tick();
      expect(fixture.cuts).to.deep.equal([10, 50]);
    });
  }

  it('repeats a failed compaction without a commit, and logs it once', async () => {
    const fixture = (await Fixture.of()).configure();
    fixture.can_compact = false;
    await fixture.grow(10);
    await fixture.grow(10);
    await fixture.tick();
    fixture.can_compact = true;
    await fixture.tick();
    await fixture.tick();
    expect(fixture.cuts).to.deep.equal([10]);
    expect(fixture.notes).to.deep.equal(['snapshot', 'snapshot', 'compaction-failed']);
  });

  it('compacts the log although the file of an old snapshot can never be removed', async () => {
    const fixture = (await Fixture.of()).configure();
    const { storage, snapshots } = fixture;
    await fixture.grow(10);
    const { app_file } = snapshots.newest!;
    const remove = storage.remove.bind(storage);
    storage.remove = (path) => (path === app_file ? Promise.reject(new Error('EIO')) : remove(path));
    for (let i = 0; i < 3; i++) await fixture.grow(10);
    expect(fixture.cuts).to.deep.equal([10, 20, 30]);
    const options = { storage, directory: DIRECTORY, randomSuffix: () => '', log: () => undefined };
    expect((await Snapshots.open(options)).complete, 'after a restart').to.deep.equal(snapshots.complete);
  });

  it('replaces the snapshots of a compacted log at once if all are damaged', async () => {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(10);
    await fixture.grow(10);
    for (const { app_file } of fixture.snapshots.complete) fixture.storage.put(app_file, Buffer.from('?'));
    expect(await fixture.snapshots.newestLoadable()).to.equal(undefined);
    await fixture.tick();
    expect(fixture.saves).to.deep.equal([10, 20, 20]);
  });

  it('takes an early snapshot as soon as the application can save, although a fetch has just failed', async () => {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(6);
    fixture.free_bytes = 11 * MIB;
    fixture.can_save = false;
    fixture.failure = 'no peer has a snapshot';
    await fixture.tick();
    fixture.can_save = true;
    fixture.failure = undefined;
    await fixture.tick();
    expect([fixture.copies, fixture.saves]).to.deep.equal([[1], [6]]);
  });

  it('pauses a catch-up on a small disk only until early snapshots have released the log', async () => {
    const fixture = (await Fixture.of()).configure();
    const room = (): boolean[] => [
      fixture.scheduler.hasRoomFor('vote'),
      fixture.scheduler.hasRoomFor('catch-up'),
    ];
    await fixture.grow(6);
    expect(room()).to.deep.equal([true, true]);
    fixture.free_bytes = 11 * MIB;
    await fixture.tick();
    expect(room()).to.deep.equal([false, false]);
    await fixture.tick();
    expect(room()).to.deep.equal([false, true]);
  });

  it('takes snapshots early on a small disk, and retries them without a commit', async () => {
    const fixture = (await Fixture.of()).configure();
    await fixture.grow(6);
    fixture.free_bytes = 11 * MIB;
    fixture.failure = 'disk full';
    await fixture.tick();
    fixture.failure = undefined;
    await fixture.tick();
    expect(fixture.saves).to.be.empty;
    fixture.now_ms += 10_000;
    await fixture.tick();
    for (let i = 0; i < 3; i++) await fixture.tick();
    expect(fixture.saves).to.deep.equal([6, 6]);
    expect(fixture.cuts).to.deep.equal([6]);
  });
});

describe('an application whose state shrinks', () => {
  const LARGE_BYTES = 17 * MIB;
  const sizes = ({ snapshots }: Fixture): number[] => snapshots.complete.map(({ app_bytes }) => app_bytes);

  /** Returns a node with large snapshots at 10 and 30, and one later write. */
  async function large(): Promise<Fixture> {
    const fixture = (await Fixture.of()).configure();
    fixture.state_bytes = LARGE_BYTES;
    for (const entries of [10, 20, 1]) await fixture.grow(entries);
    return fixture;
  }

  it('has both snapshots replaced within a minute, without further writes', async () => {
    const fixture = await large();
    fixture.state_bytes = 100;
    await fixture.wait(60);
    expect(sizes(fixture)).to.deep.equal([100, 100]);
    await fixture.wait(600);
    expect([fixture.saves, fixture.cuts]).to.deep.equal([
      [10, 30, 31, 31],
      [10, 30, 31],
    ]);
  });

  it('has them replaced at once if space is short, except for the one that a hold retains', async () => {
    const fixture = await large();
    const hold = fixture.holds.add(entry(30));
    fixture.state_bytes = 100;
    fixture.free_bytes = 60 * MIB;
    await fixture.wait(2);
    expect(sizes(fixture)).to.deep.equal([LARGE_BYTES, 100, 100]);
    hold.release();
    await fixture.tick();
    expect(sizes(fixture)).to.deep.equal([100, 100]);
  });

  it('retains its snapshots and its log if the probe finds no decrease, and is then left alone', async () => {
    const fixture = await large();
    await fixture.wait(600);
    expect([fixture.saves, fixture.cuts]).to.deep.equal([[10, 30, 31], [10]]);
    expect(fixture.snapshots.complete.map(({ entry: at }) => at)).to.deep.equal([10, 30]);
    expect(fixture.storage.paths().filter((path) => path.includes('snapshots/'))).to.have.length(4);
  });
});

describe('the overhead of a snapshot with objects', () => {
  const GB = 1e9;
  const before = { objects: { count: 10, bytes: 5 * GB, new_bytes: 0 } };
  const overhead = (count: number, bytes: number, new_bytes: number): number =>
    overheadBytes({ app_bytes: 0, objects: { count, bytes, new_bytes } }, before);

  it('lacks the files of a first snapshot, which are all new', () => {
    const objects = { count: 10, bytes: GB, new_bytes: GB };
    expect(overheadBytes({ app_bytes: 0, objects }, undefined)).to.be.below(GB / 1_000);
  });

  it('has the files that were saved again', () => expect(overhead(10, 6 * GB, 3 * GB)).to.equal(2 * GB));

  it('lacks added files', () => expect(overhead(11, 6 * GB, GB)).to.be.below(1e6));

  it('grows with the number of files, up to the saved bytes', () =>
    expect([overhead(1e5, 6 * GB, GB), overhead(1e5, 5 * GB, 7)]).to.deep.equal([409_600_000, 7]));
});

describe('the snapshot scheduler after an interrupted cutover', () => {
  /** Entry 3 activates a version that starts at entry 1, so snapshots of the entries 2 and 3 are obsolete. */
  async function upgraded(saved: readonly number[], voters = 3): Promise<Fixture> {
    const fixture = (await Fixture.of(voters)).configure();
    for (let at = 1; at <= 4; at++) {
      await fixture.grow(1);
      if (saved.includes(at)) await fixture.scheduler.saveNow();
    }
    fixture.state.learner.active_version = { version: 'new', from: entry(1), at: entry(3) };
    fixture.saves.length = 0;
    return fixture;
  }

  it('saves nothing if no member has an obsolete snapshot', async () => {
    const fixture = await upgraded([1]);
    fixture.newest_of_peers = entry(1);
    await fixture.wait(20);
    expect([fixture.saves, fixture.copies]).to.deep.equal([[], []]);
  });

  it('supersedes its own obsolete snapshot at once', async () => {
    const fixture = await upgraded([1, 3]);
    await fixture.wait(2);
    expect(fixture.saves).to.deep.equal([4]);
  });

  it("saves once for another member's obsolete snapshot, even as the leader", async () => {
    const fixture = await upgraded([1], 1);
    fixture.lead();
    const { learner } = fixture.state;
    const joining = {
      id: memberId(2),
      address: { address: '127.0.0.1', port: '7002' },
      role: 'learner',
      journal: '',
    } as const;
    learner.membership = { ...learner.membership, members: [...learner.membership.members, joining] };
    fixture.newest_of_peers = entry(2);
    await fixture.wait(20);
    expect(fixture.state.proposer.term).not.to.equal(undefined);
    expect([fixture.saves, fixture.copies]).to.deep.equal([[4], []]);
  });

  it('requests a snapshot from after the activation every 10 s if it cannot save', async () => {
    const fixture = await upgraded([2]);
    fixture.can_save = false;
    fixture.failure = 'no member has one';
    await fixture.wait(15);
    expect(fixture.copies).to.deep.equal([4, 4]);
  });

  it('retains the snapshot of the cutover until there is a later one that is not obsolete', async () => {
    const fixture = await upgraded([1, 2, 3]);
    const retained = (): number[] => fixture.snapshots.complete.map((stored) => stored.entry);
    await fixture.scheduler.compact();
    expect(retained()).to.deep.equal([1, 2, 3]);
    await fixture.tick();
    expect(retained()).to.deep.equal([3, 4]);
  });
});
