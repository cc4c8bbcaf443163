import { restore } from '../../core/agent.js';
import type { AgentState } from '../../core/state/state.js';
import {
  entry as entryOf,
  position,
  type AgentIndex,
  type Entry,
  type Position,
} from '../../core/types/ids.js';
import { nameOf } from '../../core/types/address.js';
import { indexOf } from '../../core/types/membership.js';
import { readBase } from '../../journal/base.js';
import { membersOf, type Identity } from '../../journal/identity.js';
import { JournalError } from '../../journal/journal-error.js';
import type { Journal } from '../../journal/journal.js';
import type { Storage } from '../../journal/storage.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import type { Log } from '../../common/logging.js';
import { NEWEST_SNAPSHOT, type OpenSnapshot } from '../../net/log/snapshot-stream.js';
import { Snapshots } from '../../snapshots/snapshots.js';
import { SnapshotSelector } from './snapshot-selector.js';
import type { Driver } from '../../driver/driver.js';
import { DurableWaits } from '../common/flushes.js';
import { listOf } from '../common/member-lists.js';
import type { CopyOptions } from './snapshot-copy.js';
import { SnapshotScheduler, type SavingApp } from './snapshot-scheduler.js';
import { SnapshotTransfer, type TransferStatus } from './snapshot-transfer.js';
import { peerAddress } from '../common/listening.js';

/** Snapshots, which take the place of the log's beginning. */
export interface SnapshotStatus {
  /** The first entry of this node's log. */
  readonly log_from: number;
  /** Oldest first. `bytes`: of the application's state. */
  readonly kept: readonly { readonly entry: number; readonly bytes: number }[];
  /** One that is coming from another node, and how much of how much is there; null: none is. */
  readonly coming: TransferStatus | null;
}

/** The machine that a node runs on, as its snapshots need it. */
export interface Host {
  readonly storage: Storage;
  /** The node's data directory. */
  readonly directory: string;
  /** Draws so many bytes, as hexadecimal digits. */
  readonly drawHex: (bytes: number) => string;
  readonly random: () => number;
  readonly now_ms: () => number;
  /** How long a snapshot stays with which somebody has begun; see the keeper. */
  readonly hold_ms?: number;
  readonly copy: (options: CopyOptions) => Promise<void>;
  readonly log: Log;
}

/** The parts of a node that make and use its snapshots. */
export interface SnapshotDeps {
  readonly state: AgentState;
  /** Where this node listens, by number. */
  readonly here: LocalEndpoint;
  readonly journal: Journal;
  readonly driver: Pick<Driver, 'dispatch' | 'install'>;
  readonly app: SavingApp;
  /** How much the journal grows until a snapshot is due, at least. */
  readonly log_bytes: number;
  /** Whether every other member, as it runs now, knows this format of data directories. */
  readonly allKnow: (format: number) => boolean;
}

/** All that a running node does with snapshots: its own, those that it gets, and those that it gives to others. */
export class NodeSnapshots {
  /** What the application can begin with. */
  readonly states: SnapshotSelector;
  /** What takes the place of entries that this node lacks. */
  readonly transfer: SnapshotTransfer;
  readonly #flushes = new DurableWaits(() => this.#deps?.journal.durable ?? position(0));
  readonly #stopping = new AbortController();
  #deps: SnapshotDeps | undefined;
  #scheduler: SnapshotScheduler | undefined;

  private constructor(
    private readonly snapshots: Snapshots,
    private readonly host: Host,
  ) {
    this.states = new SnapshotSelector(snapshots, host.log, (entry) => this.#scheduler?.hold(entry));
    this.transfer = new SnapshotTransfer(snapshots, host.log);
  }

  /** Finds those in a data directory. */
  static async open(host: Host): Promise<NodeSnapshots> {
    return new NodeSnapshots(await Snapshots.open({ ...host, draw: () => host.drawHex(4) }), host);
  }

  /** Puts a new agent where its journal begins: with the snapshot that has taken the place of what is gone. */
  async restore(state: AgentState, identity: Identity): Promise<void> {
    const { storage, directory } = this.host;
    const { first, before } = await readBase(storage, directory, membersOf(identity));
    if (first === 0) return;
    const whole = this.snapshots.whole.find(({ entry }) => entry >= first);
    if (whole !== undefined) {
      restore(state, before, await this.snapshots.read(whole));
      return;
    }
    const refused = this.snapshots.refusalFrom(first);
    if (refused !== undefined) throw refused;
    const text =
      `The log in ${directory} begins with entry ${first}, and no whole snapshot of what was before is there. ` +
      'Stop another member for a moment, and copy its folder "snapshots" there.';
    throw new JournalError('missing', text, directory);
  }

  /**
   * Connects the snapshots with the other parts. A snapshot that came whole in the last life, and was not installed any more,
   * is installed now.
   */
  async attach(deps: SnapshotDeps): Promise<void> {
    this.#deps = deps;
    const { state, driver } = deps;
    const { newest } = this.snapshots;
    if (newest !== undefined && newest.entry > state.learner.committed) {
      await driver.install(await this.snapshots.read(newest));
    }
    const arrival = await this.snapshots.resume(state.learner.committed);
    if (arrival !== undefined) this.transfer.resume(arrival);
    this.#scheduler = new SnapshotScheduler({
      ...this.host,
      ...deps,
      snapshots: this.snapshots,
      dispatch: (event) => driver.dispatch(event),
      copy: (least) => this.#copy(deps, least),
      durable: (known) => this.#flushes.until(known),
    });
    // The last life may have died between a new snapshot and giving up what it stands for.
    await this.#scheduler.compact();
  }

  /** The entries of those that are here, the oldest first. */
  get kept(): readonly Entry[] {
    return this.snapshots.whole.map(({ entry }) => entry);
  }

  /** How long the application's state is: as it was when it was saved last, or else as much as the log, at most. */
  get state_bytes(): number {
    const { newest } = this.snapshots;
    if (newest !== undefined) return newest.app_bytes;
    const { journal, state } = this.#deps ?? {};
    return journal === undefined || state === undefined ? 0 : journal.bytesSince(state.learner.first);
  }

  /** All entries below this one have led to the newest one. */
  get newest(): Entry {
    return this.snapshots.newest?.entry ?? entryOf(0);
  }

  get status(): Omit<SnapshotStatus, 'log_from'> {
    const kept = this.snapshots.whole.map(({ entry, app_bytes: bytes }) => ({ entry, bytes }));
    return { kept, coming: this.transfer.status ?? null };
  }

  /** To be called when the commit index has moved. */
  poll(): void {
    if (this.#deps !== undefined) this.transfer.overtaken(this.#deps.state.learner.committed);
    this.#scheduler?.poll();
  }

  /** Everything up to `known` is on the disk. */
  durable(known: Position): void {
    this.#flushes.reached(known);
  }

  /**
   * Opens a snapshot for another node. That node needs the entries behind it next, which stay in the log as long as the
   * snapshot is being sent, and for a while longer.
   */
  async lend(name: string, entry: Entry): Promise<OpenSnapshot | undefined> {
    const opened = await this.snapshots.open(name, entry);
    if (opened === undefined || name === NEWEST_SNAPSHOT) return opened;
    const hold = (): void => this.#scheduler?.hold(opened.entry);
    hold();
    return {
      name: opened.name,
      entry: opened.entry,
      read: (file, offset) => {
        hold();
        return opened.read(file, offset);
      },
      close: () => opened.close(),
    };
  }

  /** Has the application save its state now, with its answers from an entry on. Resolves to the entry of that state. */
  saveNow(answers_from?: Entry): Promise<Entry> {
    return this.#scheduler?.saveNow(answers_from) ?? Promise.reject(new Error('the node has yet to begin'));
  }

  /** Copies a snapshot of `least` or a later entry, from this member if it can. Rejects with the reasons if nobody has one. */
  copy(least: Entry, from?: AgentIndex): Promise<void> {
    if (this.#deps === undefined) return Promise.reject(new Error('the node has yet to begin'));
    return this.#copy(this.#deps, least, from);
  }

  /** The leader is asked last, as clients wait for it; `first` before all others. */
  async #copy(
    { state, here, journal, driver }: SnapshotDeps,
    least: Entry,
    first?: AgentIndex,
  ): Promise<void> {
    const { membership } = state.learner;
    const { self } = state.config;
    const leader = state.election.leader;
    const others = membership.members.map(indexOf).filter((peer) => peer !== self);
    const rank = (peer: AgentIndex): number => (peer === first ? 0 : peer === leader ? 2 : 1);
    // The journal has to know as much before the snapshot has its place: otherwise it would be taken for one to begin with.
    const beforeAdopting = async (entry: Entry): Promise<void> => {
      if (entry > state.learner.committed) throw new Error(`entry ${entry} lies ahead of this node`);
      driver.dispatch({ type: 'saving' });
      await this.#flushes.until(journal.appended);
    };
    const reasons: string[] = [];
    for (const index of others.sort((a, b) => rank(a) - rank(b))) {
      const peer = peerAddress(state, here, index);
      if (peer === undefined) continue;
      const transfer = new SnapshotTransfer(this.snapshots, this.host.log, beforeAdopting);
      try {
        const name = nameOf(state.config.agents, index);
        const { signal } = this.#stopping;
        const members = listOf(state.config);
        await this.host.copy({ self: here, peer, name, members, least, transfer, signal });
        return;
      } catch (error) {
        reasons.push(error instanceof Error ? error.message : String(error));
      }
      await transfer.giveUp();
    }
    throw new Error(reasons.join('; '));
  }

  /** Nothing is made or received any more when this resolves. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#flushes.end();
    await this.#scheduler?.stop();
    await this.transfer.stop();
  }
}
