import { expect } from 'chai';
import { newAgent, step } from '../../../src/core/agent.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { learnChosen } from '../../../src/core/safety/learner.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry, position, type Entry } from '../../../src/core/types/ids.js';
import type { PendingAction } from '../../../src/core/types/pending-action.js';
import type { Journal } from '../../../src/journal/journal.js';
import { SnapshotScheduler } from '../../../src/cluster/snapshots/snapshot-scheduler.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { MemoryStorage } from '../../journal/memory-storage.js';
import { DIRECTORY, newDisk } from '../../journal/support.js';
import { config, decree } from '../../support/make.js';

const ENTRY_BYTES = 100;
const LOG_BYTES = 1000;

/** A keeper on a node whose application, peers and clock are played. */
class World {
  readonly state: AgentState;
  readonly events: string[] = [];
  readonly notes: string[] = [];
  readonly cuts: number[] = [];
  readonly copies: number[] = [];
  readonly saves: number[] = [];
  can_save = true;
  /** Why the application can't save, or no peer has a snapshot. */
  failure: string | undefined;
  members_know = true;
  now_ms = 0;
  keeper!: SnapshotScheduler;

  private constructor(
    agents: number,
    readonly storage: MemoryStorage,
    readonly snapshots: Snapshots,
  ) {
    this.state = newAgent(config(0, agents));
  }

  static async of(agents = 3): Promise<World> {
    const storage = await newDisk();
    let names = 0;
    const snapshots = await Snapshots.open({
      storage,
      directory: DIRECTORY,
      draw: () => String(names++).padStart(8, '0'),
      log: () => undefined,
    });
    const world = new World(agents, storage, snapshots);
    world.#build();
    return world;
  }

  #build(): void {
    const journal: Pick<Journal, 'appended' | 'bytesSince' | 'compact' | 'readRange'> = {
      readRange: () => Promise.resolve([]),
      appended: position(0),
      bytesSince: (from) => (this.state.learner.committed - from) * ENTRY_BYTES,
      compact: (first) => {
        this.cuts.push(first);
        return Promise.resolve();
      },
    };
    const { state, snapshots } = this;
    const isAble = (): boolean => this.can_save;
    this.keeper = new SnapshotScheduler({
      state,
      journal,
      snapshots,
      app: {
        get can_save() {
          return isAble();
        },
        save: (at, file) => this.#save(at, file),
      },
      log_bytes: LOG_BYTES,
      dispatch: (event) => this.#dispatch(event),
      allKnow: () => this.members_know,
      copy: (least) => this.#copy(least),
      durable: () => Promise.resolve(),
      now_ms: () => this.now_ms,
      random: () => 0,
      drawHex: (bytes) => '0'.repeat(2 * bytes),
      log: (_level, code) => this.notes.push(code),
    });
  }

  #dispatch(event: Event): void {
    this.events.push(event.type);
    step(this.state, event);
  }

  async #save(at: Entry, path: string): Promise<readonly PendingAction[]> {
    if (this.failure !== undefined) throw new Error(this.failure);
    this.saves.push(at);
    const file = await this.storage.open(path, 'create');
    await file.close();
    return [];
  }

  #copy(least: Entry): Promise<void> {
    this.copies.push(least);
    return this.failure === undefined ? Promise.resolve() : Promise.reject(new Error(this.failure));
  }

  /** So many entries more are chosen. */
  async grow(entries: number): Promise<void> {
    const { learner } = this.state;
    const first = learner.committed;
    for (let e = first; e < first + entries; e++) learnChosen(learner, entry(e), decree('x', 65537, e + 1));
    step(this.state, { type: 'durable', position: this.state.journal.appended });
    this.keeper.poll();
    while (this.keeper.busy) await new Promise((resolve) => setImmediate(resolve));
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

describe('server, the keeper of snapshots (spec.md, "Snapshots")', () => {
  it('makes none before the cluster has agreed that its logs may end', async () => {
    const world = await World.of();
    await world.grow(100);
    expect([world.saves, world.copies, world.events]).to.deep.equal([[], [], []]);
  });

  it('makes none of a state before the members that a new one was told of', async () => {
    const world = (await World.of()).configure();
    world.state.learner.is_membership_ahead = true;
    await world.grow(100);
    expect([world.saves, world.copies, world.keeper.can_save]).to.deep.equal([[], [], false]);
    const members = { ...decree('{"cluster":"c","format":2}', 0, 1) };
    learnChosen(world.state.learner, world.state.learner.committed, members);
    await world.grow(0);
    expect([world.saves, world.keeper.can_save]).to.deep.equal([[101], true]);
  });

  it('has the cluster agree on it once all members can, and the application can save', async () => {
    const world = await World.of(1);
    world.lead();
    world.members_know = false;
    await world.grow(1);
    expect(world.events).to.be.empty;
    world.members_know = true;
    world.can_save = false;
    await world.grow(1);
    expect(world.events).to.be.empty;
    world.can_save = true;
    await world.grow(1);
    expect(world.events).to.deep.equal(['configure']);
    step(world.state, { type: 'durable', position: world.state.journal.appended });
    expect(world.state.learner.configuration).to.include({ format: 2 });
    expect(world.state.learner.configuration?.cluster).to.match(/^[0-9a-f]{32}$/);
  });

  it('makes one when the log has grown enough, and gives up what lies before the older of two', async () => {
    const world = (await World.of()).configure();
    await world.grow(9);
    expect(world.saves).to.be.empty;
    await world.grow(1);
    expect(world.saves).to.deep.equal([10]);
    await world.grow(10);
    expect(world.saves).to.deep.equal([10, 20]);
    expect(world.cuts).to.deep.equal([10]);
    expect(world.state.learner.first).to.equal(10);
    await world.grow(10);
    expect(world.cuts).to.deep.equal([10, 20]);
    expect(world.snapshots.whole.map(({ entry: at }) => at)).to.deep.equal([20, 30]);
  });

  it('keeps a snapshot that somebody begins with, and the log behind it, for a while', async () => {
    const world = (await World.of()).configure();
    await world.grow(10);
    await world.grow(10);
    world.keeper.hold(entry(10));
    await world.grow(10);
    await world.grow(10);
    expect(world.cuts).to.deep.equal([10]);
    expect(world.snapshots.whole.map(({ entry: at }) => at)).to.deep.equal([10, 30, 40]);
    world.now_ms += 11 * 60_000;
    await world.grow(10);
    expect(world.cuts).to.deep.equal([10, 40]);
  });

  it('copies one of another node where the application can’t save, and asks again later if there is none', async () => {
    const world = (await World.of()).configure();
    world.can_save = false;
    world.failure = 'nobody has one';
    await world.grow(10);
    expect(world.copies).to.deep.equal([1]);
    await world.grow(1);
    expect(world.copies, 'not at every entry').to.deep.equal([1]);
    await world.grow(2);
    expect(world.copies).to.deep.equal([1, 1]);
    expect(world.saves).to.be.empty;
  });

  it('leaves nothing behind when the application fails to save, and tries again much later', async () => {
    const world = (await World.of()).configure();
    world.failure = 'disk full';
    await world.grow(10);
    expect(world.notes).to.deep.equal(['snapshot-failed']);
    expect(world.storage.paths().some((path) => path.includes('snapshots'))).to.equal(false);
    world.failure = undefined;
    await world.grow(19);
    expect(world.saves).to.be.empty;
    await world.grow(1);
    expect(world.saves).to.deep.equal([30]);
  });

  it('leaves nothing behind when the disk is full, and has a snapshot as soon as there is room', async () => {
    const world = (await World.of()).configure();
    world.storage.before = ({ operation, path }) => {
      if (operation === 'write' && path.includes('.node')) throw new Error('ENOSPC');
      return undefined;
    };
    await world.grow(10);
    expect(world.notes).to.deep.equal(['snapshot-failed']);
    expect(world.storage.paths().filter((path) => path.includes('snapshots'))).to.be.empty;
    expect(world.events, 'the log goes on').not.to.include('failed');
    world.storage.before = () => undefined;
    await world.grow(20);
    expect(world.snapshots.whole.map(({ entry: at }) => at)).to.deep.equal([30]);
  });

  it('has the leader’s application save only if nobody else has in time', async () => {
    const world = (await World.of(1)).configure();
    world.lead();
    await world.grow(10);
    expect(world.saves, 'alone, there is nobody else').to.deep.equal([10]);
  });
});
