/**
 * The program's data on this machine: prepares it for an epoch, maintains it on a replica, and determines
 * whether the program could run on it.
 */
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import type { ProgramReport, ReplicationReport } from '../cluster/program/program-status.js';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import { contentsOf, type Epochs, type LogContents } from './common/log-entries.js';
import { setAsideDirectories } from './checkout/displaced.js';
import { Eligibility } from './eligibility.js';
import { DirectoryRecord } from './program/paths/directory-record.js';
import { EarlierInstance } from './program/locks/earlier-instance.js';
import { KeptDirectory, type EpochEnd, type KeptDirectoryOptions } from './program/files/kept-directory.js';
import type { EpochState, Marker } from './program/locks/marker.js';
import { forStatus } from './common/for-status.js';
import { LastRole } from './program/files/last-role.js';
import { ProgramPaths } from './program/paths/program-paths.js';
import type { PathAlias } from './fs/aliases.js';
import type { Program } from './program/process/supervisor.js';
import { NO_DEMAND, VolumeMonitor, type Demand } from './program/files/volume-monitor.js';
import { ControlClient, unlessUnavailable } from './replica/control.js';
import type { ProgramState } from './primary/state.js';
import { conditionIf, type Condition } from '../cluster/conditions/condition.js';
import { describeDatabaseLog } from './legacy/database-cluster.js';
import { PauseReporter } from './primary/pause-reporter.js';
import type { PrimaryProgram } from './program/health/port-owner.js';

/** The flags that name the program's data. */
export interface DataSettings {
  /** The directory of this node's replica. */
  readonly replica_dir: string;
  readonly directory: Pick<KeptDirectoryOptions, 'path' | 'patterns' | 'has_adopt_flag'>;
  /** Whether a path that differs from that of the last run is intended. */
  readonly is_renamed: boolean;
  /** Whether all nodes run on this machine with the same paths. */
  readonly is_shared: boolean;
  readonly run: string;
  readonly log: Log;
}

export interface ProgramDataOptions extends DataSettings {
  readonly ports: readonly number[];
  readonly program: Program;
  readonly state: () => ProgramState;
  readonly demand: () => Demand;
  /** Undefined until the node has started. */
  readonly peers: () => ReplicationPeers | undefined;
}

export class ProgramData {
  readonly #options: ProgramDataOptions;
  readonly control: ControlClient;
  readonly directory: KeptDirectory;
  readonly #eligibility: Eligibility;
  readonly #volumes: VolumeMonitor;
  #directory_poll: Promise<void> | undefined;
  /** Whether this node was ineligible or lacked files when it last saw a primary serve. */
  #was_unready = false;
  #has_logged_mismatch = false;
  readonly pauses: PauseReporter;
  readonly earlier_instance: EarlierInstance;
  readonly #last_role = new LastRole();
  readonly #directory_record: DirectoryRecord;
  readonly #paths: ProgramPaths;
  #aliases: readonly PathAlias[] = [];

  constructor(options: ProgramDataOptions) {
    const { replica_dir, directory, is_shared, ports, program, peers, log } = options;
    // A marker counts only if a member of this cluster wrote it, at a point of the log that this node has
    // reached.
    const isOwn = ({ journal, entry }: Pick<Marker, 'journal' | 'entry'>): boolean =>
      peers()?.isMemberJournal(journal) === true && (peers()?.committed ?? 0) >= entry;
    const cluster: KeptDirectoryOptions['cluster'] = () => ({
      journal: peers()?.journal ?? '',
      entry: peers()?.committed ?? 0,
    });
    const control = new ControlClient(replica_dir, log);
    this.control = control;
    this.pauses = new PauseReporter(control, () => options.state().primary?.is_paused === true);
    this.#options = options;
    this.earlier_instance = new EarlierInstance(ports);
    this.#paths = new ProgramPaths(directory.path, options.run);
    this.directory = new KeptDirectory({
      ...directory,
      is_shared,
      replica_dir,
      control,
      cluster,
      isOwn,
      isAlone: () => peers()?.is_only_voter === true,
      epoch: () => this.#epochs.epoch,
      aliases: () => this.#aliases,
      log,
    });
    this.#directory_record = new DirectoryRecord(replica_dir, directory.path, options.run);
    this.#eligibility = new Eligibility({
      ports,
      checkPaths: () => this.#choosePaths(),
      isReplicated: (path) => this.directory.replicates(path),
      program,
      log,
    });
    this.#volumes = new VolumeMonitor({
      volumes: () => [this.directory.volume, { name: replica_dir, directory: replica_dir }],
      timer: () => options.peers()?.flush_timer,
      demand: () => (this.#is_primary ? options.demand() : NO_DEMAND),
      log,
    });
  }

  /** Call only between epochs. Returns why the program would not use the replicated files, or undefined. */
  #choosePaths(): string | undefined {
    const { working_directory, aliases, fault } = this.#paths.choose();
    this.#options.program.working_directory = working_directory;
    this.#aliases = aliases;
    return fault;
  }

  get #epochs(): Epochs {
    return this.#options.state().epochs;
  }

  get #contents(): LogContents {
    return contentsOf(this.#epochs);
  }

  get #is_primary(): boolean {
    return this.#options.state().primary !== undefined;
  }

  /** The path from which the user has moved the directory. */
  get former_directory(): string | undefined {
    return forStatus(() => this.#directory_record.former_path, undefined);
  }

  /** Returns why the node must not start, or undefined. */
  async check(): Promise<string | undefined> {
    const { is_renamed, program, run } = this.#options;
    const { directory } = this;
    this.#observeEarlierInstance();
    return (
      (is_renamed ? undefined : this.#directory_record.fault) ??
      directory.check() ??
      directory.checkNesting() ??
      (directory.mayProvide(run) ? undefined : await program.fault())
    );
  }

  /** A failure is left to the first copy, which repeats the search. */
  #observeEarlierInstance(): void {
    const has_no_program = this.#is_idle && this.#options.peers()?.primary === undefined;
    if (this.#contents !== 'empty' || !has_no_program) return;
    forStatus(() => this.earlier_instance.observe(), undefined);
  }

  /** Gives the program's files the replica's state. Returns false if the replica is not in the epoch now. */
  async checkOut(epoch: number): Promise<boolean> {
    const fault = this.#mismatch?.text ?? this.#choosePaths();
    if (fault !== undefined) throw new Error(fault);
    const is_promoted = await this.directory.promote(epoch);
    if (!is_promoted) return false;
    this.#eligibility.reset();
    this.#last_role.notePromoted(epoch);
    this.pauses.reset();
    return true;
  }

  /** Call on the primary before a switchover to `successor`. See program/paths/pattern-change.ts. */
  prepareSwitchover(successor: number): void {
    if (!this.#is_primary) return;
    const member = this.#options.peers()?.members.find(({ node }) => node === successor);
    this.directory.adoptPatterns(member?.ignore);
  }

  /** Records the state of the epoch for `paxosd copy`. */
  record(state: EpochState): void {
    if (!this.#volumes.is_stalled) void this.directory.record(state);
  }

  /** Ends the use of the files when the node stops, once the program has exited. */
  async release(): Promise<void> {
    const { is_shared, state, log } = this.#options;
    if (this.#contents !== 'empty' && !is_shared) {
      log(
        'info',
        'keep-stopped',
        this.#last_role.describe(this.directory.shown_path, state().node, this.#epochs),
      );
    }
    await unlessUnavailable(this.control.request('finish', {}), true);
    await unlessUnavailable(this.control.request('release', {}), true);
  }

  /** As `release`, on the primary. */
  async endEpoch(end: EpochEnd): Promise<void> {
    await this.directory.endEpoch(end, this.#volumes.is_stalled);
  }

  close(): void {
    this.control.close();
  }

  noteEpochs(epochs: Epochs): void {
    this.directory.noteEpochs(epochs);
  }

  /** Called frequently. */
  pollMembers(): void {
    const { peers } = this.#options;
    this.pauses.poll();
    this.#last_role.notePrimary(peers()?.primary);
    if (peers()?.primary !== undefined) {
      this.#was_unready = this.#is_unready;
      this.directory.promotion_delay.notePrimary();
    }
    if (this.#contents !== 'empty' && peers()?.replica_problem === undefined) {
      this.directory.promotion_delay.noteStoreLoaded();
    }
    if (this.#contents === 'directory') this.#directory_record.write();
    this.#logMismatch();
  }

  /** A log that has migrated to a directory has a mismatch too, but only while it is being replayed. */
  #logMismatch(): void {
    const { primary, has_quorum, is_replaying } = this.#options.peers() ?? {};
    if (this.#has_logged_mismatch || primary !== undefined || has_quorum !== true || is_replaying === true) {
      return;
    }
    const text = this.#mismatch?.text;
    if (text === undefined) return;
    this.#has_logged_mismatch = true;
    this.#options.log('error', 'keep-ineligible', `this node cannot become the primary: ${text}`);
  }

  get #is_idle(): boolean {
    const { primary, program } = this.#options.state();
    return primary === undefined && program === 'none';
  }

  /** Whether the program runs on another node. */
  get #is_replica(): boolean {
    const { epochs, node } = this.#options.state();
    return this.#contents !== 'empty' && epochs.node !== node && this.#options.peers()?.primary !== undefined;
  }

  /**
   * Whether this node has restarted, and competes with a last resort for the next promotion. It would lose with
   * unchecked files, so it checks them without waiting for a primary. Its store must first have the whole log,
   * or the checkout would take acknowledged writes for unreplicated ones.
   */
  get #prepares_for_promotion(): boolean {
    const { state, peers } = this.#options;
    const { own, members = [], has_quorum, is_replaying } = peers() ?? {};
    const has_rival = own?.is_last_resort !== true && members.some(({ is_last_resort }) => is_last_resort);
    const is_current = has_quorum === true && is_replaying === false;
    return has_rival && is_current && state().last_primary_epoch === 0 && this.directory.is_own;
  }

  /**
   * Undefined unless another node runs the program. The report of an earlier epoch names a process that has
   * exited.
   */
  get #primary_program(): PrimaryProgram | undefined {
    const peers = this.#options.peers();
    const primary = peers?.primary;
    if (!this.#is_replica || primary?.runs !== this.#epochs.epoch) return undefined;
    return { host: peers?.hostOf(primary.node), pid: primary.pid };
  }

  /** Called every second, but never during a checkout. */
  async pollDatabases(): Promise<void> {
    if (!this.#is_idle || this.#volumes.is_stalled) return;
    await this.#eligibility.pollStandby(this.#primary_program);
  }

  /** Called every second, also while other work waits for a volume. */
  pollVolumes(): void {
    this.#volumes
      .poll()
      .catch((error: unknown) => this.#options.log('debug', 'keep-failed', describeError(error)));
  }

  get has_hung_volume(): boolean {
    return this.#volumes.is_hung;
  }

  /** Called every second. `isStopping` is whether the node is shutting down. */
  pollDirectory(isStopping: () => boolean): Promise<void> {
    this.#directory_poll ??= this.#pollFiles(isStopping)
      .catch((error: unknown) => this.#options.log('debug', 'keep-failed', describeError(error)))
      .finally(() => (this.#directory_poll = undefined));
    return this.#directory_poll;
  }

  async #pollFiles(isStopping: () => boolean): Promise<void> {
    const { peers, program } = this.#options;
    // This is a function because the node may be promoted during the first request.
    const pids = (): number[] => (this.#is_primary ? program.pids() : []);
    this.#observeEarlierInstance();
    const is_serving = (peers()?.own?.runs ?? 0) > 0;
    const may_follow = this.#is_idle && !isStopping() && peers()?.replica_problem === undefined;
    const follows_directory = may_follow && (this.#is_replica || this.#prepares_for_promotion);
    await this.directory.poll(follows_directory, pids, is_serving);
  }

  get #mismatch(): Condition | undefined {
    return conditionIf('keep-mismatch', describeDatabaseLog(this.#epochs, this.#options.replica_dir));
  }

  /** Why the program must not run here. */
  get ineligible(): Condition | undefined {
    const { primary } = this.#options.state();
    const volume = conditionIf('volume-failed', this.#volumes.problem);
    if (volume !== undefined) return volume;
    const replica = this.#options.peers()?.replica_problem;
    // The other conditions predict whether a preparation will succeed, so they must not demote a running
    // primary.
    if (primary !== undefined && primary.stage !== 'preparing') return undefined;
    const machine =
      primary === undefined ? (this.directory.ineligible ?? this.#eligibility.ineligible) : undefined;
    return this.#mismatch ?? machine ?? replica ?? conditionIf('foreign-copy', this.#foreign_copy);
  }

  /** Why a new cluster must not start from the files on this machine. */
  get #foreign_copy(): string | undefined {
    const peers = this.#options.peers();
    if (this.#contents !== 'empty' || peers === undefined || peers.primary !== undefined) return undefined;
    const isMemberJournal = (journal: string): boolean => peers.isMemberJournal(journal);
    return forStatus(() => this.directory.whyForeign(isMemberJournal), undefined);
  }

  /** Why this replica is not ready, although it would be promoted if it were the only candidate. */
  get checkout_wait(): Condition | undefined {
    if (this.#is_primary) return undefined;
    // No wait begins while no primary serves: a former primary cannot follow its successor yet, but holds
    // requests.
    if (this.#options.peers()?.primary === undefined && !this.#was_unready) return undefined;
    // A primary commits its files before it serves, so a replica without that commit counts as behind.
    const behind: Condition = { code: 'catching-up', text: 'its replica is catching up' };
    return this.#contents === 'directory' ? this.directory.checkout_wait : behind;
  }

  get #is_unready(): boolean {
    return (this.ineligible ?? this.checkout_wait) !== undefined;
  }

  /** Whether this node is ineligible or lacks files, as it did when it last saw a primary serve. */
  get is_still_unready(): boolean {
    return this.#was_unready && this.#is_unready;
  }

  /** Another process has the program's port or files. */
  get conflict(): string | undefined {
    return this.#eligibility.conflict ?? this.directory.conflict;
  }

  /** Why the program might not work here, given `other` reasons that do not concern its data. */
  warning(other: string | undefined): string | undefined {
    return this.conflict ?? other ?? this.directory.warning;
  }

  /** Whether it is still unknown whether the former primary returns. */
  get delays_promotion(): boolean {
    if (this.#is_primary) return false;
    return this.directory.promotion_delay.is_active;
  }

  /** The fields of this node's report to the other members. */
  get report(): Pick<ReplicationReport, 'directory' | 'ignore'> {
    return {
      directory: this.directory.report,
      ignore: this.directory.reported_patterns,
    };
  }

  /** The size of the replicated files in the store; undefined until the log has the directory. */
  get bytes(): number | undefined {
    return this.directory.bytes;
  }

  /** The fields of the node's status. `bytes` is absent until the log has the directory. */
  get status(): Pick<ProgramReport, 'file' | 'in_use' | 'directory' | 'volume_problem'> & {
    readonly bytes?: number;
  } {
    const file = this.directory.shown_path;
    const volume_problem = this.#volumes.problem;
    const lines = this.directory.in_use;
    const in_use = lines.length > 0 ? lines : undefined;
    const status = this.directory.status;
    if (status !== undefined) {
      const { bytes, ...directory } = status;
      return { file, volume_problem, in_use, bytes, directory };
    }
    return { file, volume_problem, in_use };
  }

  /** The number of `before-N` copies on this machine. */
  get set_aside_copies(): number {
    const { directory } = this.status;
    // Further directories are created inside the last one.
    const nested = directory?.set_aside.flatMap((path) => forStatus(() => setAsideDirectories(path), []));
    return (directory?.set_aside.length ?? 0) + (nested?.length ?? 0);
  }

  get copy(): ProgramReport['copy'] {
    return this.directory.copy;
  }
}
