import { nameOf, type Address } from '../../../../src/core/types/address.js';
import { agentIndex, entry as entryOf, type AgentIndex, type Entry } from '../../../../src/core/types/ids.js';
import { memberAt } from '../../../../src/core/types/membership.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import { DEFAULT_TIMES, type AgentConfig, type AgentState } from '../../../../src/core/state/state.js';
import { readBase } from '../../../../src/journal/base.js';
import {
  membersOf,
  RAISED_VERSION,
  writeNewJournal,
  type Identity,
} from '../../../../src/journal/identity.js';
import { JournalError } from '../../../../src/journal/journal-error.js';
import { openJournal, type Journal } from '../../../../src/journal/journal.js';
import { writeFully } from '../../../../src/journal/storage.js';
import type { LogFetch } from '../../../../src/driver/ports.js';
import type { FetchOptions } from '../../../../src/net/log/fetch-log.js';
import { snapshotsPath } from '../../../../src/snapshots/files.js';
import type { CheckedNode } from '../checkers/checker.js';
import type { JournalStart } from '../checkers/compaction.js';
import { mustHold } from '../report/failure.js';
import { damage, damageSnapshot, corrupt, CORRUPTIONS, mustBePrefix, type Damage } from '../world/damage.js';
import { CALM_HOST, DiskSession, type DiskFault, type DiskHost } from '../world/disk-session.js';
import { Disk, DIRECTORY, type DurableSnapshot } from '../world/disk.js';
import type { PeerGreeting, Listener, StreamEnd } from '../world/network.js';
import { Random } from '../world/random.js';
import { addresses, type World } from '../world/world.js';
import { newBoot, type Boot } from './boot.js';
import { DiskFaults } from './disk-faults.js';
import { Incarnation } from './incarnation.js';
import type { Machine } from './process.js';
import { openSnapshots } from './snapshots.js';
import { openResponses } from './versioned-app.js';
import { Database } from './database.js';
import { TokenDatabase } from './token-database.js';
import { filesAtStart } from '../../../../src/app/runtime/resume.js';

/** Large enough for any value that simulated clients send. Generated plans use other sizes. */
const DEFAULT_SEGMENT_BYTES = 64 * 1024;

/** Mean interval at which a new member polls for the membership. */
const JOIN_MS = 300;

const SNAPSHOTS = snapshotsPath(DIRECTORY);

/** Maps the journal's log codes to coverage counters. */
const COUNTED: Readonly<Record<string, string>> = {
  'journal-torn': 'torn tail dropped',
  'journal-segment': 'segment started',
  'journal-compacted': 'journals compacted',
};

/** A machine of the cluster: a persistent disk and a sequence of processes. */
export class Node implements Listener, Machine, CheckedNode {
  readonly self: AgentIndex;
  /** Its identifier in peer messages. */
  readonly address: Address;
  readonly place: Address;
  /** This node's peer list: the founding members, and possibly some nonexistent ones. */
  readonly agents: readonly Address[];
  readonly disk: Disk;
  /** The process, once it has recovered its journal. */
  incarnation: Incarnation | undefined;
  readonly diskFaults: DiskFaults;
  /** Permanently down. */
  retired = false;
  /** Durable bytes were corrupted, and the node has not started since. */
  damaged = false;
  /** The snapshots that were corrupted, which the node must tolerate. */
  readonly damaged_snapshots: DurableSnapshot[] = [];
  /** It has detected damage in its journal and no longer takes part. */
  refused = false;
  /** Stands for the start record in a real node's journal. */
  #has_started = false;
  /** The version of the application's installed files. */
  app_version: number;
  knows_version: boolean;
  readonly database: Database | TokenDatabase | undefined;
  given_version: number | undefined;
  /** The next process crashes after this many file operations. */
  dies_after: number | undefined;
  readonly timerSpeed: number;
  readonly #random: Random;
  readonly #refusing: Random;
  /** Generates each incarnation's `first_read_index_request`. */
  readonly #questions: Random;
  #identity: Identity;
  /** Whether its data directory is initialised. */
  #is_made = false;
  /** Picks when and which node a new member polls. */
  readonly #joining: Random;
  readonly #segment_bytes: number;
  #boot: Boot | undefined;
  /** How long the node stays down after a disk fault. */
  #fault_down_ms = 0;
  #death = { power: false, down_ms: 0 };
  /** Whether a crash has ended the last process. */
  #has_crashed = false;
  readonly #host: DiskHost = {
    flush: (over) => this.#flush(over),
    arrive: (handler) => this.#arrive(handler),
    fails: (kind) => this.#fails(kind),
    refuses: (path) => this.#refuses(path),
    die: () => this.#dieAtDisk(),
  };

  constructor(
    readonly world: World,
    readonly index: number,
  ) {
    this.self = agentIndex(index);
    this.#random = new Random(world.plan.seed, `node ${index}`);
    this.#refusing = new Random(world.plan.seed, `refusing ${index}`);
    this.#questions = new Random(world.plan.seed, `questions ${index}`);
    const nonexistent = world.plan.strange_lists?.[index] ?? 0;
    this.agents = [...world.agents, ...addresses(world.plan.nodes, nonexistent)];
    this.#joining = new Random(world.plan.seed, `joining ${index}`);
    this.place = world.addresses[index] as Address;
    this.address = nameOf(world.agents, this.self);
    this.#identity = { self: this.place, agents: this.agents, journal: String(index).padStart(32, '0') };
    this.#segment_bytes = world.plan.segment_bytes ?? DEFAULT_SEGMENT_BYTES;
    this.disk = new Disk(this.#random);
    this.diskFaults = new DiskFaults(world, this.#random);
    const { initial, starts_unnamed, database_margin, tokens } = world.plan.versions ?? {};
    this.app_version = initial?.[index] ?? 0;
    this.knows_version = starts_unnamed !== true;
    if (tokens !== undefined) this.database = new TokenDatabase(world, tokens, index);
    else if (database_margin !== undefined) this.database = new Database(database_margin);
    this.timerSpeed = 1 + this.#random.between(-world.plan.skew, world.plan.skew);
  }

  /** Creates the journal like `paxosd init`. */
  async initialise(): Promise<void> {
    const session = new DiskSession(this.disk, CALM_HOST);
    await writeNewJournal(session, DIRECTORY, this.#identity, this.#segment_bytes);
    this.#is_made = true;
  }

  /** Retries like `paxosd init --join` until a node lists it as a member, then starts. */
  #tryToJoin(): void {
    const { checker, counters, schedule } = this.world;
    if (this.#is_made || this.retired) return;
    const membership = this.#joining.pick(checker.nodes).state?.learner.membership;
    const member = membership && memberAt(membership, this.self);
    if (membership === undefined || member === undefined || member.role === 'gone') {
      schedule.after(this.#joining.interval(JOIN_MS), () => this.#tryToJoin());
      return;
    }
    const joined = { id: member.id, membership };
    this.#identity = { ...this.#identity, joined, format: RAISED_VERSION };
    counters.add('members that joined late');
    this.world.stir();
    this.initialise().then(
      () => this.world.enter(() => this.start()),
      (error: unknown) => this.world.fail(error as Error),
    );
  }

  get journal(): string {
    return this.#identity.journal;
  }

  /** Writes the records of the initial log. */
  async write(records: readonly JournalRecord[]): Promise<void> {
    const journal = await this.#open(newBoot(new DiskSession(this.disk, CALM_HOST)));
    for (const record of records) journal.append(record);
    await journal.close();
  }

  /** Opens the real journal. Resolves before virtual time advances, or never if the process dies. */
  #open(boot: Boot): Promise<Journal> {
    const { counters } = this.world;
    return openJournal({
      directory: DIRECTORY,
      agents: this.agents,
      segment_bytes: this.#segment_bytes,
      storage: boot.session,
      onRecord: (record) => boot.records.push(record),
      onDurable: (durable) =>
        this.world.enter(() => {
          if (this.#boot === boot) boot.incarnation?.onDurable(durable);
        }),
      mayBegin: () => this.#boot !== boot || (boot.incarnation?.mayBegin() ?? true),
      onWriting: () =>
        this.world.enter(() => {
          if (this.#boot === boot) boot.incarnation?.onWriting();
        }),
      onFailure: (error) => this.world.enter(() => this.#onDiskFailure(boot, error)),
      log: (_level, code, _text, details) => {
        counters.add(COUNTED[code] ?? `journal: ${code}`);
        if (code !== 'journal-compacted') return;
        const first = Number(details?.['entry']);
        this.world.enter(() =>
          this.world.checker.onCompacted(
            this.index,
            first,
            this.disk.durableSnapshots.map(({ entry }) => entry),
          ),
        );
      },
    });
  }

  /** Finds the snapshots, restores one if the journal was compacted, and recovers the journal. */
  async #recover(boot: Boot): Promise<Journal> {
    if (this.#saves) {
      const random = new Random(
        this.world.plan.seed,
        `snapshots ${this.index} ${this.world.schedule.now_ms}`,
      );
      const open = (options: FetchOptions): LogFetch => {
        if (boot.incarnation === undefined) throw new Error('cannot fetch before the process has started');
        return boot.incarnation.fetchLog(options);
      };
      boot.snapshots = await openSnapshots(this, boot.session, random, open);
      await boot.snapshots.restore(boot.state, this.#identity);
      await boot.snapshots.restore(boot.again, this.#identity);
    }
    const { session, state } = boot;
    if (this.world.plan.versions !== undefined) {
      boot.responses = await openResponses(session, state, () => undefined);
    }
    return this.#open(boot);
  }

  get #saves(): boolean {
    const { has_app, snapshots, versions } = this.world.plan;
    return has_app && (snapshots ?? versions) !== undefined && this.world.older !== this.index;
  }

  get #config(): AgentConfig {
    const { self, agents } = this;
    const { has_app, seed } = this.world.plan;
    // Half of the clusters run the application on every node, and half only on the leader.
    const app_follows = has_app && (seed % 2 === 0 || this.world.plan.audits !== undefined);
    const first_read_index_request = Math.floor(this.#questions.next() * 2 ** 48);
    const { joined } = this.#identity;
    const later = joined && { joined: joined.membership };
    const witness = this.world.plan.witness === this.index && { is_witness: true };
    return {
      self,
      agents,
      ...later,
      ...witness,
      has_app,
      ...(this.world.plan.versions && { has_versions: true }),
      app_follows,
      first_read_index_request,
      ...DEFAULT_TIMES,
    };
  }

  /** Starts the process, which recovers and then takes part. */
  start(): void {
    if (this.#boot !== undefined || this.retired || this.refused) return;
    if (!this.#is_made) return this.#tryToJoin();
    const session = new DiskSession(this.disk, this.#host);
    const boot = newBoot(session, this.#config);
    if (this.#random.chance(this.world.plan.probes ?? 0)) boot.image = this.disk.clone();
    boot.session.dies_after = this.dies_after;
    boot.session.dies_at_share = this.#random.next();
    this.dies_after = undefined;
    this.#boot = boot;
    if (this.#has_crashed) this.world.recovered_ms = this.world.schedule.now_ms;
    this.#has_crashed = false;
    this.world.stir();
    this.#recover(boot)
      .then((journal) => this.#attach(boot, journal))
      .catch((error: unknown) => this.world.enter(() => this.#refuse(boot, error)));
  }

  async #attach(boot: Boot, journal: Journal): Promise<void> {
    const { world } = this;
    const calm = new DiskSession(this.disk, CALM_HOST);
    const beginning = await readBase(calm, DIRECTORY, membersOf(this.#identity));
    world.enter(() => this.#assemble(boot, journal, beginning));
    if (this.#boot !== boot || boot.incarnation === undefined) return;
    await boot.responses?.note.begin(entryOf(0), filesAtStart(boot.state));
    if (!this.#has_started) boot.responses?.unanswered_index.onFirstStart();
    this.#has_started = true;
    if (boot.snapshots !== undefined) await boot.incarnation.attach();
    world.enter(() => this.#begin(boot));
  }

  #assemble(boot: Boot, journal: Journal, beginning: JournalStart): void {
    // It crashed at the last file operation of its startup.
    if (this.#boot !== boot) return;
    const { checker, counters, trace } = this.world;
    const { records } = boot;
    trace.note('start', this.index, records.length, beginning.first);
    checker.onReadBack(this.index, records, beginning);
    if (this.damaged) counters.add('damage without loss');
    this.damaged = false;
    boot.incarnation = new Incarnation(this, journal, boot, (error) => this.#onDiskFailure(boot, error));
    checker.onRecovered(this.index, boot.state, records, boot.again);
    counters.add('incarnations');
    if (beginning.first > 0) counters.add('starts from a snapshot');
    if (boot.image !== undefined) this.#probe(boot.image, records);
  }

  #begin(boot: Boot): void {
    if (this.#boot !== boot) return;
    this.incarnation = boot.incarnation;
    this.incarnation?.begin();
  }

  /** File access for the application. */
  async readFile(path: string): Promise<string> {
    const file = await this.#storage.open(path, 'read');
    const bytes = Buffer.alloc(file.size);
    await file.read(bytes, 0);
    await file.close();
    return bytes.toString();
  }

  async writeFile(path: string, text: string): Promise<void> {
    const file = await this.#storage.open(path, 'create');
    await writeFully(file, Buffer.from(text), 0);
    await file.close();
  }

  get #storage(): DiskSession {
    if (this.#boot === undefined) throw new Error('no process is running');
    return this.#boot.session;
  }

  /** Recovers again from a copy of the disk whose tail may be lost, and once more after a crash. */
  #probe(image: Disk, records: readonly JournalRecord[]): void {
    const { world } = this;
    const how = this.#random.pick(CORRUPTIONS);
    corrupt(image, how, this.#random);
    const first = newBoot(new DiskSession(image, CALM_HOST));
    const again = async (): Promise<void> => {
      await this.#open(first);
      first.session.dead = true;
      image.crash(this.#random.chance(0.5));
      const second = newBoot(new DiskSession(image, CALM_HOST));
      await this.#open(second);
      world.enter(() => {
        mustBePrefix(first.records, records, how);
        mustBePrefix(second.records, first.records, 'none');
        world.counters.add(`recovered again: ${how}`);
      });
    };
    world.stir();
    again().catch((error: unknown) =>
      world.enter(() => {
        if (how === 'none' || !(error instanceof JournalError)) throw error;
        world.counters.add(`refused: ${how}`);
      }),
    );
  }

  /** Crashes the node, corrupts durable bytes and restarts it. The node must not trust those bytes. */
  damage(how: Damage | 'snapshot', down_ms: number): void {
    const { counters, schedule, trace } = this.world;
    const first = this.incarnation?.state.learner.first ?? Infinity;
    this.crash(this.#random.chance(0.5));
    if (how === 'snapshot') {
      const snapshot = damageSnapshot(this.disk, first, this.#random);
      trace.note('damage', this.index, how, snapshot !== undefined);
      if (snapshot !== undefined) this.damaged_snapshots.push(snapshot);
      schedule.after(down_ms, () => this.start());
      return;
    }
    const done = damage(this.disk, how, this.#random);
    trace.note('damage', this.index, how, done);
    if (done) counters.add(`fault: damaged, ${how}`);
    this.damaged ||= done;
    schedule.after(down_ms, () => this.start());
  }

  /** Recovery failed. A node with a damaged journal stays down, and the others continue without it. */
  #refuse(boot: Boot, error: unknown): void {
    if (this.#boot !== boot) return;
    if (boot.faulty && !(error instanceof JournalError && error.code === 'corrupt')) {
      return this.crashFor(false, this.#fault_down_ms);
    }
    const is_expected = this.damaged && error instanceof JournalError && error.offset !== undefined;
    mustHold(is_expected, 'disk', () => `node ${this.index} refuses its journal: ${String(error)}`);
    this.world.trace.note('refuse', this.index, String(error));
    this.world.counters.add('damaged journal refused');
    this.refused = true;
    this.#boot = undefined;
  }

  /** A journal write failed, so the process stops. Sometimes the power fails too. */
  #onDiskFailure(boot: Boot, error: Error): void {
    if (this.#boot !== boot) return;
    this.world.trace.note('disk-failed', this.index, error.message);
    this.crashFor(this.#random.chance(0.3), this.#fault_down_ms);
  }

  /** Kills the process. */
  crash(power: boolean): void {
    if (this.#boot === undefined) return;
    this.world.disturb();
    this.#has_crashed = true;
    this.#end(power);
  }

  /** Ends the process after an orderly stop, and restarts it later. */
  exitFor(down_ms: number): void {
    this.#end(false);
    this.world.schedule.after(down_ms, () => this.start());
  }

  #end(power: boolean): void {
    const boot = this.#boot;
    if (boot === undefined) return;
    this.world.trace.note('crash', this.index, power ? 'power' : 'kill');
    boot.session.dead = true;
    this.#boot = undefined;
    this.incarnation = undefined;
    this.diskFaults.abandon();
    boot.incarnation?.die(power);
    this.disk.crash(power);
  }

  crashFor(power: boolean, down_ms: number): void {
    this.crash(power);
    this.world.schedule.after(down_ms, () => this.start());
  }

  leave(): void {
    this.world.counters.add('members removed permanently');
    this.world.schedule.after(0, () => this.retire());
  }

  retire(): void {
    this.retired = true;
    this.crash(false);
  }

  /** Clears all faults of this machine. */
  heal(): void {
    this.dies_after = undefined;
    if (this.#boot !== undefined) this.#boot.session.dies_after = undefined;
    this.diskFaults.heal();
    if (this.incarnation === undefined) this.start();
    else this.incarnation.heal();
  }

  /* --- disk faults -------------------------------------------------------------------------------------- */

  /** Fails the next operation of this kind. The process then stops for `down_ms`. */
  failDisk(fault: DiskFault, down_ms: number): void {
    this.diskFaults.fail(fault);
    this.#fault_down_ms = down_ms;
  }

  /** Crashes the current process, or else the next one, after `calls` more file operations. */
  dieAfter(calls: number, power: boolean, down_ms: number, in_snapshot = false): void {
    this.#death = { power, down_ms };
    if (this.#boot === undefined) {
      this.dies_after = calls;
      return;
    }
    this.#boot.session.dies_after = calls;
    this.#boot.session.dies_in_snapshot = in_snapshot;
  }

  #dieAtDisk(): void {
    const { power, down_ms } = this.#death;
    this.world.counters.add(this.incarnation === undefined ? 'died in recovery' : 'died at a file operation');
    const { segments, snapshots } = this.disk.unfinished;
    if (segments > 0) this.world.counters.add('died while a segment was made');
    if (snapshots > 0) this.world.counters.add('died while a snapshot was made');
    this.crashFor(power, down_ms);
  }

  #fails(kind: 'flush' | 'write'): DiskFault | undefined {
    const fault = this.diskFaults.fails(kind);
    if (fault !== undefined && this.#boot !== undefined) this.#boot.faulty = true;
    return fault;
  }

  /** Injects a transient error for a snapshot file. */
  #refuses(path: string): boolean {
    const { plan, calm, counters } = this.world;
    const { refusals = 0 } = plan.snapshots ?? {};
    if (calm || refusals === 0 || !path.startsWith(SNAPSHOTS) || !this.#refusing.chance(refusals)) {
      return false;
    }
    counters.add('fault: a file of a snapshot is refused');
    if (this.#boot !== undefined) this.#boot.faulty = true;
    return true;
  }

  /** Flushes during recovery take no time. */
  #flush(over: () => void): void {
    if (this.incarnation === undefined) over();
    else this.diskFaults.flush(over);
  }

  #arrive(handler: () => void): void {
    const stirring = (): void => {
      this.world.stir();
      handler();
    };
    if (this.incarnation === undefined) stirring();
    else this.incarnation.arrive(stirring);
  }

  /* --- network interface -------------------------------------------------------------------------------- */

  get state(): AgentState | undefined {
    return this.incarnation?.state;
  }

  get listens(): boolean {
    return this.incarnation !== undefined;
  }

  accept(end: StreamEnd): boolean {
    if (this.incarnation === undefined) return false;
    this.incarnation.accept(end);
    return true;
  }

  receive(source: Address, datagram: Buffer): void {
    this.incarnation?.receive(source, datagram);
  }

  onGreeting(from: AgentIndex, greeting: PeerGreeting): void {
    const { incarnation } = this;
    incarnation?.arrive(() => incarnation.members?.onGreeting(from, greeting));
  }

  onClockReading(from: AgentIndex, reading: Parameters<Listener['onClockReading']>[1]): void {
    const { incarnation } = this;
    incarnation?.arrive(() => incarnation.time?.timekeeper.onGreeting(from, reading));
  }

  digests(first: Entry, count: number): string | undefined {
    return this.incarnation?.paused === false ? this.incarnation.versioned?.digests(first, count) : undefined;
  }

  responseTo(entry: Entry): string | undefined {
    return this.incarnation?.paused === false ? this.incarnation.versioned?.responseTo(entry) : undefined;
  }

  hasResponded(entry: Entry): boolean | undefined {
    return this.incarnation?.paused === false ? this.incarnation.versioned?.hasResponded(entry) : undefined;
  }
}
