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

/** The state of a node's snapshots, which replace the start of its log. */
export interface SnapshotStatus {
  /** The first entry of this node's log. */
  readonly log_from: number;
  /** Oldest first. `bytes` is the size of the application's state. */
  readonly kept: readonly { readonly entry: number; readonly bytes: number }[];
  /** Progress of the snapshot being received; null if there is none. */
  readonly coming: TransferStatus | null;
}

/** The system services that snapshots need. */
export interface Host {
  readonly storage: Storage;
  /** The node's data directory. */
  readonly directory: string;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly drawHex: (bytes: number) => string;
  readonly random: () => number;
  readonly now_ms: () => number;
  /** How long a snapshot in use is retained; see `SnapshotScheduler`. */
  readonly hold_ms?: number;
  readonly copy: (options: CopyOptions) => Promise<void>;
  readonly log: Log;
}

/** The node components that create and use snapshots. */
export interface SnapshotDeps {
  readonly state: AgentState;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  readonly journal: Journal;
  readonly driver: Pick<Driver, 'dispatch' | 'install'>;
  readonly app: SavingApp;
  /** Minimum journal growth between snapshots. */
  readonly log_bytes: number;
  /** Whether the running releases of all other members support this data directory format. */
  readonly allKnow: (format: number) => boolean;
}

/** Creates, receives and serves the snapshots of a running node. */
export class NodeSnapshots {
  /** Selects the snapshot that the application loads. */
  readonly states: SnapshotSelector;
  /** Receives a snapshot in place of entries that this node lacks. */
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

  /** Opens the snapshots in a data directory. */
  static async open(host: Host): Promise<NodeSnapshots> {
    return new NodeSnapshots(await Snapshots.open({ ...host, draw: () => host.drawHex(4) }), host);
  }

  /** Initialises a new agent from the snapshot that covers the compacted start of its journal. */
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
      `The log in ${directory} begins with entry ${first}, but no complete snapshot covers the ` +
      'earlier entries. Stop another member briefly and copy its "snapshots" directory here.';
    throw new JournalError('missing', text, directory);
  }

  /**
   * Connects to the other components. Installs a snapshot that the previous incarnation received completely
   * but did not install.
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
    // The previous incarnation may have crashed between saving a snapshot and compacting the log.
    await this.#scheduler.compact();
  }

  /** The entries of the local snapshots, oldest first. */
  get kept(): readonly Entry[] {
    return this.snapshots.whole.map(({ entry }) => entry);
  }

  /**
   * Estimated size of the application's state: that of the last snapshot, or else that of the log as an upper
   * bound.
   */
  get state_bytes(): number {
    const { newest } = this.snapshots;
    if (newest !== undefined) return newest.app_bytes;
    const { journal, state } = this.#deps ?? {};
    return journal === undefined || state === undefined ? 0 : journal.bytesSince(state.learner.first);
  }

  /** The entry of the newest snapshot; 0 if there is none. */
  get newest(): Entry {
    return this.snapshots.newest?.entry ?? entryOf(0);
  }

  get status(): Omit<SnapshotStatus, 'log_from'> {
    const kept = this.snapshots.whole.map(({ entry, app_bytes: bytes }) => ({ entry, bytes }));
    return { kept, coming: this.transfer.status ?? null };
  }

  /** Call when the commit index advances. */
  poll(): void {
    if (this.#deps !== undefined) this.transfer.overtaken(this.#deps.state.learner.committed);
    this.#scheduler?.poll();
  }

  /** Call when all records up to `known` are durable. */
  durable(known: Position): void {
    this.#flushes.reached(known);
  }

  /**
   * Opens a snapshot for a peer. The peer needs the following entries next, so they are retained during the
   * transfer and for a while after it.
   */
  async openForPeer(name: string, entry: Entry): Promise<OpenSnapshot | undefined> {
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

  /** Saves a snapshot now, including the responses from `answers_from`. Resolves to its entry. */
  saveNow(answers_from?: Entry): Promise<Entry> {
    return (
      this.#scheduler?.saveNow(answers_from) ?? Promise.reject(new Error('the node has not started yet'))
    );
  }

  /**
   * Fetches a snapshot of entry `least` or later, preferably from the member `from`. Rejects with all reasons
   * if no member has one.
   */
  copy(least: Entry, from?: AgentIndex): Promise<void> {
    if (this.#deps === undefined) return Promise.reject(new Error('the node has not started yet'));
    return this.#copy(this.#deps, least, from);
  }

  /** Tries `first` first, and the leader last because it is serving clients. */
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
    // The journal must durably reach the snapshot's entry first. Otherwise recovery would mistake the
    // snapshot for one to install.
    const beforeAdopting = async (entry: Entry): Promise<void> => {
      if (entry > state.learner.committed)
        throw new Error(`snapshot entry ${entry} is beyond the commit index of this node`);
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

  /** Resolves when no snapshot is being saved or received. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#flushes.end();
    await this.#scheduler?.stop();
    await this.transfer.stop();
  }
}
