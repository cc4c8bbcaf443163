import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ClusterClock } from '../../../src/app/time/cluster-clock.js';
import type { BackupOptions } from '../../../src/options/backup-options.js';
import type { Log } from '../../../src/common/logging.js';
import { newAgent } from '../../../src/core/agent.js';
import { DEFAULT_TIMES, type AgentState } from '../../../src/core/state/state.js';
import { decreeOf, NO_REQUEST, type Decree } from '../../../src/core/types/decree.js';
import { clientId, entry as entryOf, requestNumber, type Entry } from '../../../src/core/types/ids.js';
import { WINDOW_ENTRIES } from '../../../src/core/types/log-hashes.js';
import { indexOf } from '../../../src/core/types/membership.js';
import { MessageType } from '../../../src/core/types/message.js';
import type { NodeBackup, NodeBackupOptions } from '../../../src/server/backup/node-backup.js';
import type { LocalSnapshot } from '../../../src/server/backup/protocol.js';
import { attachmentOf, attachmentsPath, newAttachmentName } from '../../../src/snapshots/attachments.js';
import { encodeMessage } from '../../../src/wire/codec/encode.js';
import type { Cluster, Replica } from './cluster.js';
import { saveSnapshot, type Write } from './data-directory.js';
import type { Process, Scheduler } from './scheduler.js';
import type { Subject } from './subject.js';

export const HEARTBEAT_MS = 500;

const CLIENT = clientId(65_537);

export interface NodeEnvironment {
  readonly subject: Subject;
  readonly scheduler: Scheduler;
  readonly settings: BackupOptions;
  logOf(process: Process): Log;
}

/** One run of a node: the real `NodeBackup` and `ClusterClock` on a simulated log. Its methods run in `process`. */
export class Node {
  readonly backup: NodeBackup;
  /** An isolated node exchanges no messages with its peers, but still reaches the store. */
  is_isolated = false;
  /** A leader proposes no barrier during a cutover or a leadership transfer, and loses it with its term. */
  drops_barriers = false;
  #is_halted = false;
  readonly #state: AgentState;
  readonly #clock: ClusterClock;

  constructor(
    private readonly environment: NodeEnvironment,
    private readonly cluster: Cluster,
    readonly replica: Replica,
    readonly process: Process,
  ) {
    const { subject, scheduler, settings } = environment;
    const { identity, machine } = replica;
    const self = indexOf(replica);
    const { agents, cluster: name } = identity;
    const state = newAgent({
      ...DEFAULT_TIMES,
      self,
      agents,
      cluster: name,
      has_app: true,
    });
    this.#state = state;
    state.learner.first = replica.first;
    const now_ms = (): number => scheduler.now_ms;
    const voters = (): AgentState['learner']['membership']['voters'] => state.learner.membership.voters;
    this.#copyLog();
    const wall_ms = (): number => this.#wall_ms;
    const clock = new subject.ClusterClock({ self, voters, logged: () => undefined, now_ms, wall_ms });
    this.#clock = clock;
    const options: NodeBackupOptions = {
      options: { data_dir: machine.data_dir, backup: settings, ...(cluster.has_key && { key: 'key' }) },
      state,
      identity,
      journal: { bytesSince: () => 0 },
      entries: { readLines: (first, { entries }) => Promise.resolve(this.#readLines(first, entries)) },
      snapshots: {
        forBackup: (after, may_save) => this.#snapshotAfter(after, may_save),
        hold: () => undefined,
        release: () => undefined,
        attachments: { verify: () => Promise.resolve(), bytesSince: () => 0 },
      },
      dispatch: (event) => {
        if (event.type === 'system-entry' && !this.drops_barriers) this.#propose(event.decree);
      },
      // Release 0.4.0 has no `agreed_ms`.
      time_ms: () => clock.agreed_ms ?? (clock.is_set ? clock.time_ms : this.#wall_ms),
      now_ms,
      log: environment.logOf(process),
    };
    this.backup = new subject.NodeBackup(options);
    this.backup.onUploaded((uploaded) => (cluster.uploaded = Math.max(cluster.uploaded, uploaded)));
  }

  get is_running(): boolean {
    return this.process.is_alive && !this.#is_halted;
  }

  get can_commit(): boolean {
    return this.cluster.leader === this && this.is_running && !this.is_isolated && this.cluster.has_quorum;
  }

  get #wall_ms(): number {
    return this.environment.scheduler.now_ms + this.replica.machine.clock.offset_ms;
  }

  async start(): Promise<void> {
    await this.backup.open();
    this.replica.node = this;
    this.backup.start();
    this.#heartbeat();
  }

  /** The order of a graceful shutdown in `Agent.stop`. */
  async stop(): Promise<void> {
    this.backup.beforeStop();
    // Release 0.4.0 lacks this step.
    await (this.backup as Partial<NodeBackup>).awaitTimeline?.();
    this.#is_halted = true;
    await this.backup.stop();
  }

  /** Returns undefined if the write is not acknowledged. */
  write(value: string, is_attached: boolean): Write | undefined {
    if (!this.can_commit) return undefined;
    const { log, writes, has_key } = this.cluster;
    const request = { id: CLIENT, no: requestNumber(log.length), noset: false };
    const timestamp = this.backup.ahead(
      { type: MessageType.ClientRequest, request, entry: entryOf(0), value },
      undefined,
    );
    if (timestamp !== undefined) this.#propose(timestamp);
    const write = { value, entry: log.length, has_key };
    writes.push(write);
    const text = JSON.stringify(write);
    this.#propose(decreeOf(request, is_attached ? this.#attach(Buffer.from(text)) : text));
    return write;
  }

  /** Logs so many entries that the hashes of the last barrier do not cover the end of the log. */
  leaveHashWindow(): void {
    for (let count = 0; count < WINDOW_ENTRIES; count++) this.#propose({ ...NO_REQUEST, value: '' });
  }

  async saveSnapshot(): Promise<void> {
    const { committed: entry, membership, configuration, log_hashes } = this.#state.learner;
    const { machine, snapshots } = this.replica;
    if (configuration === undefined || entry <= (snapshots.at(-1)?.entry ?? 0)) return;
    const state = { entry, membership, configuration, log_hashes };
    snapshots.push(
      await saveSnapshot(this.environment.subject, machine.data_dir, state, this.cluster.writes),
    );
  }

  /** With `is_disk_full`, also discards entries that the backup needs. */
  compact(is_disk_full: boolean): void {
    const limit = (is_disk_full ? undefined : this.backup.needed) ?? Infinity;
    const { entry = 0 } = this.replica.snapshots.findLast((snapshot) => snapshot.entry <= limit) ?? {};
    for (const [path] of this.#attachments(this.replica.first, entry)) rmSync(path);
    this.#state.learner.first = this.replica.first = entryOf(Math.max(entry, this.replica.first));
  }

  /** Returns a value that names a new attachment. */
  #attach(bytes: Buffer): string {
    const name = newAttachmentName(bytes, '0'.repeat(24));
    this.cluster.attachments.set(name, bytes);
    return JSON.stringify({ hold: 1, no: 1, part: name });
  }

  /** The local paths and the contents of the attachments of a range of entries. */
  #attachments(first: number, end?: number): [path: string, bytes: Buffer][] {
    const { log, format, attachments } = this.cluster;
    const directory = attachmentsPath(this.replica.machine.data_dir);
    const names = log.slice(first, end).flatMap(({ value }) => attachmentOf(value, format) ?? []);
    return names.map((name) => [join(directory, name), attachments.get(name)!]);
  }

  #propose(decree: Decree): void {
    if (!this.can_commit) return;
    this.#state.learner.chosen.set(entryOf(this.cluster.log.length), decree);
    this.cluster.log.push(decree);
    this.#copyLog();
    this.backup.committed();
  }

  #copyLog(): void {
    const { log, membership, configuration, log_hashes } = this.cluster;
    for (const [path, bytes] of this.#attachments(
      Math.max(this.#state.learner.committed, this.replica.first),
    )) {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, bytes);
    }
    Object.assign(this.#state.learner, { committed: log.length, membership, configuration, log_hashes });
  }

  /** Elects a leader, copies the log and receives the greetings of the other nodes. */
  #heartbeat(): void {
    const { cluster } = this;
    if (this.#is_halted) return;
    this.environment.scheduler.after(HEARTBEAT_MS, this.process, () => this.#heartbeat());
    if (this.is_isolated) return;
    if (cluster.leader?.is_running !== true || cluster.leader.is_isolated) {
      cluster.leader = cluster.has_quorum ? this : undefined;
    }
    const { leader } = cluster;
    if (leader === this && cluster.configuration === undefined) cluster.configure();
    // The backup only tests whether a term exists.
    this.#state.proposer.term = leader === this ? ({} as AgentState['proposer']['term']) : undefined;
    Object.assign(this.#state.election, { leader: leader && indexOf(leader.replica), confirmed: true });
    this.#copyLog();
    this.backup.committed();
    for (const peer of cluster.nodes) {
      if (peer === this || peer.is_isolated) continue;
      this.#clock.record(indexOf(peer.replica), peer.#wall_ms);
      this.backup.greeted(indexOf(peer.replica), peer.backup.greeting);
    }
  }

  #readLines(first: Entry, entries: number): { entries: number; bytes: Buffer } {
    const lines = this.cluster.log.slice(first, first + entries).map(({ value, ...request }, i) => {
      const message = { type: MessageType.LogResponse, request, entry: entryOf(first + i), value };
      return `${encodeMessage(message, undefined)}\n`;
    });
    return { entries, bytes: Buffer.from(lines.join('')) };
  }

  async #snapshotAfter(after: Entry, may_save: boolean): Promise<{ name: string; entry: Entry } | undefined> {
    const newer = (): LocalSnapshot | undefined =>
      this.replica.snapshots.findLast(({ entry }) => entry > after);
    if (may_save && newer() === undefined) await this.saveSnapshot();
    const snapshot = newer();
    return snapshot && { name: snapshot.name, entry: entryOf(snapshot.entry) };
  }
}
