/**
 * The entry point to the snapshots and attachments of a node. `src/snapshots` has their files and formats,
 * and this class connects the components that decide when to use them:
 *
 *     SnapshotScheduler    saves or fetches a snapshot when the log has grown or the state has shrunk
 *     SnapshotTransfer     receives a snapshot in place of entries that no peer has any more
 *     SnapshotSelector     selects the snapshot that the application loads
 *     SnapshotRepair       fetches damaged objects from peers
 *     Drafts               saves the files of audits, which may become snapshots
 *     LogHolds             retains a snapshot and the log after it for a peer, the application or the backup
 *
 * A node starts in three steps. `open` reads the directory, `restore` initializes the core's state before the
 * journal is replayed, and `attach` completes an installation or a compaction that a crash has interrupted.
 *
 * Invariants:
 *
 * - If the journal does not begin with entry 0, a complete snapshot covers the earlier entries. Otherwise
 *   `restore` refuses to start the node.
 * - A snapshot beyond the commit index is one to install. A snapshot that is only fetched as a copy is
 *   therefore stored after the journal has durably reached its entry (`#copy`).
 */
import { describeError } from '../../common/errors.js';
import { restore } from '../../core/agent.js';
import type { AgentState } from '../../core/state/state.js';
import {
  entry as entryOf,
  position,
  type AgentIndex,
  type Entry,
  type Position,
} from '../../core/types/ids.js';
import { formatAddress, nameOf } from '../../core/types/address.js';
import { FIRST_FORMAT } from '../../core/types/configuration.js';
import { indexOf } from '../../core/types/membership.js';
import { readBase } from '../../journal/base.js';
import { membersOf, type Identity } from '../../journal/identity.js';
import { JournalError } from '../../journal/journal-error.js';
import type { Journal } from '../../journal/journal.js';
import type { Storage } from '../../journal/storage.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import type { Log } from '../../common/logging.js';
import { AttachmentClient, type AttachmentPeer } from '../../net/log/fetch-attachment.js';
import { fetchTimeouts } from '../../net/log/fetch-log.js';
import { objectsFromPeer } from '../../net/log/fetch-objects.js';
import { NEWEST_SNAPSHOT, type OpenSnapshot, type WantedObjects } from '../../net/log/snapshot-stream.js';
import { AttachmentStore, type AttachmentSource } from '../../snapshots/attachment-store.js';
import { ObjectFault } from '../../snapshots/object-reader.js';
import { parseObjectNames } from '../../snapshots/objects.js';
import type { ObjectFetch } from '../../snapshots/snapshot-objects.js';
import { SetAsideStates } from '../../snapshots/set-aside-states.js';
import { savedBytes, Snapshots, stateBytes, type StoredSnapshot } from '../../snapshots/snapshots.js';
import { Drafts } from './drafts.js';
import { newestVerified, NO_AUDITS, type SnapshotAudits } from './snapshot-audits.js';
import { LogHolds, type Hold } from './log-holds.js';
import { SnapshotRepair } from './snapshot-repair.js';
import { SnapshotSelector } from './snapshot-selector.js';
import type { Driver } from '../../driver/driver.js';
import type { LaggingDownload } from '../../driver/ports.js';
import { type After, afterTimeout } from '../../common/platform.js';
import { DurableWaits } from '../../journal/flushes.js';
import { listOf } from '../members/member-lists.js';
import type { CopyOptions } from './snapshot-copy.js';
import { SnapshotScheduler, type SavingApp } from './snapshot-scheduler.js';
import { SnapshotTransfer, type TransferStatus } from './snapshot-transfer.js';
import { peerAddress } from '../endpoint/listening.js';

/** A peer's hold outlasts its connection by this time, because it may resume or request further objects. */
const RECONNECT_MS = 60_000;

type Peer = Pick<CopyOptions, 'self' | 'peer' | 'name' | 'members'>;

type AttachmentConnection = Pick<AttachmentClient, 'fetch' | 'close'>;

/** The state of a node's snapshots, which replace the start of its log. */
export interface SnapshotStatus {
  /** The first entry of this node's log. */
  readonly log_from: number;
  /** Oldest first. `bytes` is the size of the application's state. */
  readonly kept: readonly { readonly entry: number; readonly bytes: number }[];
  /** Progress of the snapshot being received; null if there is none. */
  readonly coming: TransferStatus | null;
  /**
   * While the application loads a snapshot: the bytes that its process has read and written. An application
   * reports no progress itself, and this may reach a multiple of the snapshot's size.
   */
  readonly load_io_bytes?: number;
}

/** The system services that snapshots need. */
export interface Host {
  readonly storage: Storage;
  /** The node's data directory. */
  readonly directory: string;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly randomHex: (bytes: number) => string;
  readonly random: () => number;
  readonly now_ms: () => number;
  /** How long a hold lasts without progress; see `LogHolds`. */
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
  /** The size of a managed program's files; undefined if it is unknown. */
  readonly fileBytes?: () => number | undefined;
  /** Minimum journal growth between snapshots. */
  readonly log_bytes: number;
  /** The first entry that the continuous backup still needs, if any. */
  readonly needed?: () => Entry | undefined;
  /** Whether the running releases of all other members support this data directory format. */
  readonly allKnow: (format: number) => boolean;
  /** The entry of the newest snapshot that another member has reported. */
  readonly newestOf?: (member: AgentIndex) => Entry | undefined;
  /** The simulator replaces these. */
  readonly connect?: (peer: AttachmentPeer) => AttachmentConnection;
  readonly after?: After;
}

export class NodeSnapshots {
  /** Selects the snapshot that the application loads. */
  readonly states: SnapshotSelector;
  /** Receives a snapshot in place of entries that this node lacks. */
  readonly transfer: SnapshotTransfer;
  readonly attachments: AttachmentStore;
  readonly set_aside: SetAsideStates;
  /** Set it before `attach`. */
  audits: SnapshotAudits = NO_AUDITS;
  #drafts: Drafts | undefined;
  /** The last copy that the scheduler has begun. */
  #routine_copy: Promise<void> | undefined;
  /** The entry after the last one whose attachment was replaced by a snapshot. */
  first_intact = entryOf(0);
  /** The connections for attachments, by address. */
  readonly #connections = new Map<string, AttachmentConnection>();
  readonly #flushes = new DurableWaits(() => this.#deps?.journal.durable ?? position(0));
  readonly #stopping = new AbortController();
  readonly #repair: SnapshotRepair;
  readonly #holds: LogHolds;
  /** The holds of the backup's uploader, by snapshot entry. */
  readonly #upload_holds = new Map<Entry, Hold>();
  /** The transfers of `copy` that are in progress. */
  readonly #copies = new Set<SnapshotTransfer>();
  /** When this node last sent a chunk of a snapshot, or received one of a copy. */
  transferred_ms = -Infinity;
  #deps: SnapshotDeps | undefined;
  #collecting: Promise<void> | undefined;
  #scheduler: SnapshotScheduler | undefined;

  private constructor(
    private readonly snapshots: Snapshots,
    private readonly host: Host,
  ) {
    this.attachments = new AttachmentStore(host);
    this.set_aside = new SetAsideStates(host.storage, host.directory);
    this.#holds = new LogHolds(host.now_ms, host.hold_ms);
    const first = (): Entry => this.#deps?.state.learner.first ?? entryOf(0);
    this.#repair = new SnapshotRepair({
      ...host,
      snapshots,
      fetch: this.#objectFetch(),
      copy: (least) => this.copy(least),
      first,
      reload: () => this.#deps?.app.discardState?.(),
    });
    const onChosen = (entry: Entry): void => this.#scheduler?.holdForLoad(entry);
    this.states = new SnapshotSelector(snapshots, host.log, onChosen, this.#repair, first);
    this.transfer = new SnapshotTransfer(snapshots, host.log, this.#objectFetch());
  }

  /** Fetches objects from any member, starting with `first` or else with the source of the catch-up. */
  #objectFetch(first?: AgentIndex): ObjectFetch {
    const peers = (): Peer[] => this.#peers(first ?? this.#deps?.state.catchup.source);
    return {
      sources: (snapshot) => peers().map((peer) => objectsFromPeer(peer, snapshot)),
      signal: this.#stopping.signal,
    };
  }

  #attachmentSources(deps: SnapshotDeps, first: AgentIndex | undefined): AttachmentSource[] {
    const { state, connect = (peer): AttachmentConnection => new AttachmentClient(peer) } = deps;
    return this.#peers(first).map(({ index: member, ...peer }) => {
      const address = formatAddress(peer.peer);
      const connection =
        this.#connections.get(address) ??
        connect({ ...peer, ...fetchTimeouts(state.config.leader_timeout_ms) });
      this.#connections.set(address, connection);
      return { member, fetch: (name) => connection.fetch(name) };
    });
  }

  /** Makes the application and lagging peers independent of `entry`, whose attachment is lost. */
  async #replaceEntry({ state, app }: SnapshotDeps, entry: Entry): Promise<void> {
    const isApplied = (): boolean => state.clients.answers.answered > entry;
    if (this.newest <= entry) {
      await (isApplied() && this.can_save ? this.saveNow() : this.copy(entryOf(entry + 1)));
    }
    this.first_intact = entryOf(Math.max(this.first_intact, entry + 1));
    if (!isApplied()) app.discardState?.();
  }

  /** The other members: `first` first, and the leader last because it is serving clients. */
  #peers(first: AgentIndex | undefined): (Peer & { readonly index: AgentIndex })[] {
    if (this.#deps === undefined) return [];
    const { state, here: self } = this.#deps;
    const { config, learner, election } = state;
    const others = learner.membership.members.map(indexOf).filter((peer) => peer !== config.self);
    const rank = (peer: AgentIndex): number => (peer === first ? 0 : peer === election.leader ? 2 : 1);
    return others
      .sort((a, b) => rank(a) - rank(b))
      .flatMap((index) => {
        const peer = peerAddress(state, self, index);
        const name = nameOf(config.agents, index);
        return peer === undefined ? [] : [{ index, self, peer, name, members: listOf(config) }];
      });
  }

  /** Opens the snapshots in a data directory. */
  static async open(host: Host): Promise<NodeSnapshots> {
    return new NodeSnapshots(await Snapshots.open({ ...host, randomSuffix: () => host.randomHex(4) }), host);
  }

  /** Initialises a new agent from the snapshot that covers the compacted start of its journal. */
  async restore(state: AgentState, identity: Identity): Promise<void> {
    const { storage, directory } = this.host;
    await this.attachments.open(identity.format ?? FIRST_FORMAT);
    const { first, before } = await readBase(storage, directory, membersOf(identity));
    if (first === 0) return;
    const stored = this.snapshots.complete.find(({ entry }) => entry >= first);
    if (stored !== undefined) {
      restore(state, before, await this.snapshots.read(stored));
      return;
    }
    const refused = this.snapshots.refusalFrom(first);
    if (refused !== undefined) throw refused;
    const text =
      `The log in ${directory} begins with entry ${first}, but no complete snapshot covers the ` +
      'earlier entries. Replace this member with "paxosd replace". Alternatively, stop another member and ' +
      'copy its "snapshots" directory here; with three nodes, that interrupts the service.';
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
      attachments: this.attachments,
      holds: this.#holds,
      audits: this.audits,
      transfer: this.transfer,
      freeBytes: () => this.host.storage.freeBytes?.(this.host.directory),
      dispatch: (event) => driver.dispatch(event),
      copy: (least) => (this.#routine_copy = this.#copy(deps, least)),
      durable: (known) => this.#flushes.until(known),
    });
    this.#drafts = new Drafts(state, this.snapshots, this.#scheduler);
    // The previous incarnation may have crashed between saving a snapshot and compacting the log.
    await this.#scheduler.compact(false);
    this.attachments.attach({
      sources: (first) => this.#attachmentSources(deps, first),
      replace: (entry) => this.#replaceEntry(deps, entry),
      after: deps.after ?? afterTimeout,
    });
    // An interrupted transfer can leave any number of objects, so the start does not wait for their removal.
    if (this.snapshots.has_objects) this.#collecting = this.snapshots.collect(this.#stopping.signal);
  }

  /** Available after `attach`. */
  get drafts(): Drafts {
    if (this.#drafts === undefined) throw new Error('the node has not started yet');
    return this.#drafts;
  }

  /**
   * The snapshot of entry `least` or later that a peer or a backup receives. The newest may still await its audit, so a
   * verified one is preferred.
   */
  #shared(least: number): StoredSnapshot | undefined {
    const { is_available, is_suspect } = this.audits;
    const learner = this.#deps?.state.learner;
    const snapshots = this.snapshots.usable.filter(({ entry }) => entry >= least);
    if (learner === undefined || !(is_available || is_suspect)) return snapshots.at(-1);
    return newestVerified(snapshots, this.audits, learner) ?? (is_suspect ? undefined : snapshots.at(-1));
  }

  /** The entries of the local snapshots, oldest first. */
  get kept(): readonly Entry[] {
    return this.snapshots.usable.map(({ entry }) => entry);
  }

  /**
   * Estimated cost of saving the application's state: that of the last snapshot. An application's first one may
   * precede nearly all of its data, so the size of the later log is added as an upper bound.
   */
  get state_bytes(): number {
    const { newest, complete } = this.snapshots;
    const saved_bytes = newest === undefined ? 0 : savedBytes(newest);
    const { journal, state } = this.#deps ?? {};
    if (journal === undefined || state === undefined) return saved_bytes;
    const is_first = state.config.has_versions === true && state.learner.first === 0 && complete.length === 1;
    if (newest !== undefined && !is_first) return saved_bytes;
    const since = newest?.entry ?? state.learner.first;
    return saved_bytes + journal.bytesSince(since) + this.attachments.bytesSince(since);
  }

  /** The entry of the newest snapshot; 0 if there is none. */
  get newest(): Entry {
    return this.snapshots.newest?.entry ?? entryOf(0);
  }

  /** Whether the local application has saved the newest snapshot since the node's start. */
  get is_newest_own(): boolean {
    return this.#scheduler?.own_entry === this.newest;
  }

  get status(): Omit<SnapshotStatus, 'log_from'> {
    const kept = this.snapshots.usable.map((one) => ({ entry: one.entry, bytes: stateBytes(one) }));
    const coming = [this.transfer, ...this.#copies].find(({ status }) => status !== undefined)?.status;
    return { kept, coming: coming ?? null };
  }

  /** Call when the commit index advances. */
  poll(): void {
    if (this.#deps !== undefined) this.transfer.overtaken(this.#deps.state.learner.committed);
    this.#scheduler?.poll();
  }

  /** See `SnapshotScheduler.hasRoomFor`. */
  hasRoomFor(purpose: LaggingDownload): boolean {
    return this.#scheduler?.hasRoomFor(purpose) ?? true;
  }

  /** See `SnapshotScheduler.maintain`. */
  async maintain(): Promise<void> {
    await this.#scheduler?.maintain();
  }

  /** Call when all records up to `known` are durable. */
  durable(known: Position): void {
    this.#flushes.reached(known);
  }

  /**
   * Opens a snapshot for a peer. The peer needs the following entries next, so they are retained until
   * `release`.
   */
  async openForPeer(name: string, entry: Entry, objects?: WantedObjects): Promise<OpenSnapshot | undefined> {
    if (objects !== undefined) return this.#openObjects(name, objects);
    const opened = await this.snapshots.open(name, entry, () => this.#shared(entry));
    if (opened === undefined) return undefined;
    const hold = name === NEWEST_SNAPSHOT ? undefined : this.#holds.add(opened.entry);
    return {
      name: opened.name,
      entry: opened.entry,
      read: (...chunk) => {
        hold?.renew();
        this.transferred_ms = this.host.now_ms();
        return opened.read(...chunk);
      },
      close: () => opened.close(),
      release: () => hold?.release(RECONNECT_MS),
    };
  }

  #openObjects(name: string, { names, offset }: WantedObjects): OpenSnapshot {
    const reader = this.snapshots.objects.files.reader(parseObjectNames(names), offset);
    const entry = this.snapshots.complete.find((stored) => stored.name === name)?.entry;
    const hold = entry === undefined ? undefined : this.#holds.add(entry);
    const read = (): Promise<Buffer> => {
      hold?.renew();
      return reader.read().catch((error: unknown) => {
        if (error instanceof ObjectFault) this.#repair.failedToSend(error);
        throw error;
      });
    };
    return {
      name,
      entry: entry ?? entryOf(0),
      read,
      skipHole: () => reader.skipHole(),
      close: () => reader.close(),
      release: () => hold?.release(RECONNECT_MS),
    };
  }

  /** Starts or renews the uploader's hold on a snapshot and the log after it. */
  hold(entry: Entry): void {
    this.#upload_holds.get(entry)?.release();
    this.#upload_holds.set(entry, this.#holds.add(entry));
  }

  /** Ends the uploader's hold on one snapshot, or on all. */
  release(entry?: Entry): void {
    for (const [held, hold] of this.#upload_holds) {
      if (entry !== undefined && held !== entry) continue;
      hold.release();
      this.#upload_holds.delete(held);
    }
  }

  /** Returns a snapshot that is later than `after`, if any. With `may_save`, saves one if there is none. */
  async forBackup(after: Entry, may_save: boolean): Promise<{ name: string; entry: Entry } | undefined> {
    const lacks = may_save && this.newest <= after;
    const is_unverified = (this.#shared(after + 1)?.entry ?? 0) > this.audits.verified_to;
    if ((lacks || is_unverified) && this.audits.is_available) await this.audits.verify(lacks);
    if (may_save && this.newest <= after && this.can_save && !this.#scheduler?.busy) {
      await this.saveNow();
      await this.#scheduler?.compact();
    }
    const newest = this.#shared(after + 1);
    if (newest === undefined) return undefined;
    this.hold(newest.entry);
    return { name: newest.name, entry: newest.entry };
  }

  /** Whether `saveNow` may be called. */
  get can_save(): boolean {
    return this.#scheduler?.can_save === true;
  }

  /** Saves a snapshot now, including the responses from `answers_from`. Resolves to its entry. */
  saveNow(answers_from?: Entry): Promise<Entry> {
    return (
      this.#scheduler?.saveNow(answers_from) ?? Promise.reject(new Error('the node has not started yet'))
    );
  }

  /** Saves a snapshot of the committed entries below `entry`. The application must have stopped there. */
  saveBefore(entry: Entry): Promise<void> {
    return this.#scheduler?.saveBefore(entry) ?? Promise.reject(new Error('the node has not started yet'));
  }

  /**
   * Fetches a snapshot of entry `least` or later, preferably from the member `from`. Rejects with all reasons
   * if no member has one.
   */
  async copy(least: Entry, from?: AgentIndex): Promise<void> {
    if (this.#deps === undefined) throw new Error('the node has not started yet');
    const wanted = Math.max(least, this.newest + 1);
    try {
      await this.#copy(this.#deps, least, from);
    } catch (error) {
      // A snapshot cannot be received twice at once, and the scheduler may have asked for it first.
      await this.#routine_copy?.catch(() => undefined);
      if (this.newest < wanted) throw error;
    }
  }

  async #copy({ state, journal, driver }: SnapshotDeps, least: Entry, first?: AgentIndex): Promise<void> {
    // The journal must durably reach the snapshot's entry first. Otherwise recovery would mistake the
    // snapshot for one to install.
    const beforeAdopting = async (entry: Entry): Promise<void> => {
      if (entry > state.learner.committed) {
        throw new Error(`snapshot entry ${entry} is beyond the commit index of this node`);
      }
      driver.dispatch({ type: 'saving' });
      await this.#flushes.until(journal.appended);
    };
    const onPart = (): void => {
      this.transferred_ms = this.host.now_ms();
    };
    const reasons: string[] = [];
    for (const { index, ...peer } of this.#peers(first)) {
      const options = { ...this.#objectFetch(index), beforeAdopting, onPart };
      const transfer = new SnapshotTransfer(this.snapshots, this.host.log, options);
      this.#copies.add(transfer);
      try {
        await this.#copyFrom(peer, least, transfer);
        return;
      } catch (error) {
        reasons.push(describeError(error));
      } finally {
        this.#copies.delete(transfer);
      }
      await transfer.abort();
    }
    throw new Error(reasons.join('; '));
  }

  /** Resumes after a broken connection, for as long as each connection gets further than the last. */
  async #copyFrom(peer: Peer, least: Entry, transfer: SnapshotTransfer): Promise<void> {
    const { signal } = this.#stopping;
    for (let received_bytes = 0; ;) {
      try {
        await this.host.copy({ ...peer, least, transfer, signal });
        return;
      } catch (error) {
        const { bytes = 0, total_bytes = 0 } = transfer.status ?? {};
        if (signal.aborted || bytes <= received_bytes || bytes >= total_bytes) throw error;
        received_bytes = bytes;
      }
    }
  }

  /** Resolves when no snapshot is being saved or received. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#flushes.end();
    const stored = this.attachments.stop();
    for (const connection of this.#connections.values()) connection.close();
    await this.#scheduler?.stop();
    await stored;
    await this.#repair.settled();
    if (this.#collecting !== undefined) await this.#collecting;
    await this.transfer.stop();
  }
}
