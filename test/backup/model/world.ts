import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BackupOptions } from '../../../src/options/backup-options.js';
import type { Log } from '../../../src/common/logging.js';
import { formatAddress, sameAddress, type Address } from '../../../src/core/types/address.js';
import { ATTACHMENTS_FORMAT } from '../../../src/core/types/configuration.js';
import type { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import { BUCKET_URL } from './bucket.js';
import { Checker, summarize, type Point } from './checker.js';
import { Cluster, type Machine, type Origin, type Replica } from './cluster.js';
import { readContents, type Contents, type Write } from './data-directory.js';
import { HEARTBEAT_MS, Node, type NodeEnvironment } from './node.js';
import { Process, Scheduler } from './scheduler.js';
import { Simulation } from './simulation.js';
import type { Subject } from './subject.js';

export const HOUR_MS = 3_600_000;

/** More than the accuracy of `--at`. */
const WRITE_INTERVAL_MS = 20;

/** Ends a step whose processes were killed. */
export class Interruption extends Error {}

/** The machines of one run, and the operator's means of acting on them. */
export class World extends Simulation implements NodeEnvironment {
  readonly settings: BackupOptions;
  readonly checker: Checker;
  /** The cluster whose disks exist. Its nodes may be stopped. */
  cluster: Cluster | undefined;
  /** The keys of all PUTs that have taken effect. */
  readonly stored: string[] = [];
  #is_interrupted = false;
  #machines = 0;
  #writes = 0;
  /** The writes that become points in time once their timeline has them. */
  #unconfirmed: Point[] = [];

  constructor(
    subject: Subject,
    random: SeededRandom,
    trace: (line: string) => void,
    readonly directory: string,
  ) {
    const key_file = random.chance(0.2) ? join(directory, 'backup.key') : undefined;
    if (key_file !== undefined) writeFileSync(key_file, 'k'.repeat(32));
    super(subject, new Scheduler(), random, trace, key_file);
    this.settings = { url: BUCKET_URL, retain_ms: random.pick([HOUR_MS, 24 * HOUR_MS]), key_file };
    this.checker = new Checker(this, directory, this.settings.retain_ms);
    this.membersAt = (address) =>
      this.nodes.some(({ replica }) => sameAddress(replica.machine.address, address))
        ? this.cluster?.membership.members
        : undefined;
    this.bucket.onDeleted = (key) => this.checker.recordDeletion(key);
    this.bucket.onStored = (key, sender) => {
      this.stored.push(key);
      const is_current =
        this.cluster?.replicas.some(({ machine }) => machine.clock === sender.clock) === true;
      if (!is_current && !sender.is_alive) this.checker.recordRival();
    };
  }

  get nodes(): Node[] {
    return this.cluster?.nodes ?? [];
  }

  override async run(limit_ms: number, isDone: () => boolean = () => false): Promise<boolean> {
    const result = await super.run(limit_ms, () => this.#is_interrupted || isDone());
    if (!this.#is_interrupted) return result;
    this.#is_interrupted = false;
    throw new Interruption();
  }

  /** Kills all nodes and `sender`, and ends the step. */
  interrupt(sender: Process): void {
    sender.kill();
    for (const { node } of this.cluster?.replicas ?? []) node?.process.kill();
    this.#is_interrupted = true;
  }

  logOf({ name }: Process): Log {
    return (_level, code, text) => this.trace(`${name}: ${code}: ${text}`);
  }

  /** Like `call`, for work that only a fault in the model can fail. */
  async must<T>(process: Process, work: () => T | Promise<T>): Promise<T> {
    const result = await this.call(process, work);
    if (result instanceof Error) throw result;
    return result;
  }

  newMachine(offset_ms: number, address?: Address): Machine {
    const name = `m${++this.#machines}`;
    const own = address ?? { address: '127.0.0.1', port: String(7000 + this.#machines) };
    const machine = { name, address: own, data_dir: join(this.directory, name), clock: { offset_ms: 0 } };
    this.trace(`new machine ${name} at ${formatAddress(own)}`);
    if (offset_ms !== 0) this.setClock(machine, offset_ms);
    return machine;
  }

  setClock({ name, clock }: Machine, offset_ms: number): void {
    this.trace(
      `the clock of ${name} is now ${offset_ms === 0 ? 'correct' : `off by ${offset_ms / 60_000} min`}`,
    );
    clock.offset_ms = offset_ms;
    if (offset_ms !== 0) this.checker.has_wrong_clock = true;
  }

  read(machine: Machine): Promise<Contents> {
    return this.must(new Process(machine.name), () => readContents(this.subject, machine.data_dir));
  }

  /** Makes a new cluster the current one. Its nodes are not started. */
  async adopt(origin: Origin, machines: readonly Machine[]): Promise<void> {
    const { clusters } = this.checker;
    const cluster = new Cluster(`c${clusters.length + 1}`, origin, await this.read(machines[0]!));
    for (const machine of machines) {
      const { identity, membership, first, snapshots } = await this.read(machine);
      const { id } = membership.members.find(({ address }) => sameAddress(address, machine.address))!;
      cluster.replicas.push({ id, machine, identity, first, snapshots: [...snapshots] });
    }
    clusters.push((this.cluster = cluster));
    this.trace(`cluster ${cluster.name} (${origin}) begins with ${summarize(cluster.writes)}`);
  }

  /** Runs `paxosd init` for a single node. */
  async initialise({ name, address: self, data_dir }: Machine): Promise<void> {
    await this.must(new Process(name), () => this.subject.initialise(data_dir, { self, agents: [self] }));
  }

  /** Runs the part of `paxosd start` that precedes the node. Returns its error. */
  async prepare(machine: Machine, flags: { restoreIfEmpty?: true } = {}): Promise<Error | undefined> {
    const process = new Process(machine.name, machine.clock);
    const all = { ...flags, dataDir: machine.data_dir, listen: machine.address };
    const result = await this.call(process, () =>
      this.subject.prepareBackup(all, this.settings, this.logOf(process)),
    );
    if (!(result instanceof Error)) return undefined;
    this.trace(`${machine.name} does not start: ${result.message}`);
    return result;
  }

  /** Starts the nodes that are not running. A node may exit only because of a fault, or to protect the backup. */
  async start(): Promise<void> {
    const { replicas, origin } = this.cluster!;
    for (const replica of replicas.filter(({ node }) => node?.is_running !== true)) {
      const error = await this.prepare(replica.machine);
      if (error === undefined) await this.startPrepared(replica);
      else if (this.bucket.fault_rate === 0 && origin !== 'unrelated' && !this.checker.has_rival) {
        throw new Violation('progress', `${replica.machine.name} does not start: ${error.message}`);
      }
    }
  }

  async startPrepared(replica: Replica): Promise<void> {
    const { name, clock } = replica.machine;
    const node = new Node(this, this.cluster!, replica, new Process(name, clock));
    this.trace(`start ${name}`);
    await this.must(node.process, () => node.start());
  }

  async stop(nodes: readonly Node[], signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    for (const node of nodes) {
      this.trace(`${signal} ${node.process.name}`);
      if (signal === 'SIGTERM') await this.call(node.process, () => node.stop());
      node.process.kill();
    }
    this.confirmPoints();
  }

  /** Waits for an election. Returns undefined without a quorum. */
  async leader(): Promise<Node | undefined> {
    const hasLeader = (): boolean => this.cluster?.leader?.can_commit === true;
    return (await this.run(2 * HEARTBEAT_MS, hasLeader)) ? this.cluster!.leader : undefined;
  }

  /** Returns undefined if the write is not acknowledged. */
  async write(): Promise<Write | undefined> {
    const leader = await this.leader();
    const is_attached =
      leader !== undefined && this.cluster!.format >= ATTACHMENTS_FORMAT && this.random.chance(0.5);
    const write =
      leader && (await this.must(leader.process, () => leader.write(`w${++this.#writes}`, is_attached)));
    if (write === undefined) return undefined;
    const cluster = this.cluster!;
    this.trace(`${leader!.process.name} acknowledges ${write.value} at entry ${write.entry}`);
    const timeline = leader!.backup.status?.timeline;
    if (
      typeof timeline === 'string' &&
      cluster.replicas.every(({ machine }) => machine.clock.offset_ms === 0)
    ) {
      this.#unconfirmed.push({ cluster, write, timeline, time_ms: this.scheduler.now_ms });
    }
    await this.run(WRITE_INTERVAL_MS);
    return write;
  }

  /** Records the writes that are now uploaded as points in time. */
  confirmPoints(): void {
    const status = this.cluster?.leader?.backup.status;
    const pending = this.#unconfirmed.filter(
      ({ cluster, timeline }) =>
        cluster === this.cluster && cluster.origin !== 'unrelated' && timeline === status?.timeline,
    );
    this.checker.points.push(...pending.filter(({ write }) => write.entry < status!.uploaded));
    this.#unconfirmed = pending.filter(({ write }) => write.entry >= status!.uploaded);
  }
}
