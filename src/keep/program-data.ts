/**
 * The program's data on this machine: prepares it for an epoch, maintains it on a replica, and determines
 * whether the program could run on it.
 *
 * The data is a directory or a set of databases (`mode.ts`). This class makes that choice, so that
 * `ProgramManager` treats both alike. The mode is fixed at a promotion and lasts for the whole epoch. A node
 * whose flags contradict the log or the other members is ineligible, and its checkout fails, because it would
 * serve the wrong data.
 */
import { dirname } from 'node:path';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import type { ProgramReport, ReplicationReport } from '../cluster/program/program-status.js';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import {
  contentsOf,
  databasesIn,
  entryFormatOf,
  type Epochs,
  type LogContents,
} from './common/log-entries.js';
import { setAsideDirectories } from './checkout/displaced.js';
import { Eligibility } from './eligibility.js';
import type { Candidates } from './primary/candidates.js';
import { DatabaseNames } from './databases/node/database-names.js';
import { InitialDatabases } from './databases/node/initial-database.js';
import { KeptDatabases, type KeptDatabasesOptions } from './databases/node/kept-databases.js';
import { DirectoryRecord } from './program/paths/directory-record.js';
import { EarlierInstance } from './program/locks/earlier-instance.js';
import { KeptDirectory, type KeptDirectoryOptions } from './program/files/kept-directory.js';
import type { EpochState, Marker } from './program/locks/marker.js';
import { forStatus } from './common/for-status.js';
import { LastRole } from './program/files/last-role.js';
import { whyInsideOtherNode } from './program/locks/nested-paths.js';
import { ProgramPaths } from './program/paths/program-paths.js';
import type { PathAlias } from './fs/aliases.js';
import type { Program } from './program/process/supervisor.js';
import { NO_DEMAND, VolumeMonitor, type Demand, type Volume } from './program/files/volume-monitor.js';
import { ControlClient, unlessUnavailable } from './replica/control.js';
import { tryResolveLinks } from './sqlite/paths.js';
import { hasOtherFiles } from './primary/state-machine.js';
import type { ProgramState } from './primary/state.js';
import { conditionIf, type Condition } from '../cluster/conditions/condition.js';
import { chooseMode, type EpochEnd, type KeepFlags, type KeptData, type Mode } from './program/files/mode.js';
import { PauseReporter } from './primary/pause-reporter.js';
import { Migration } from './primary/migration.js';
import type { MixedCluster } from './legacy/mixed-cluster.js';
import { removePlaceholders } from './legacy/placeholder.js';
import { assertInvariant } from '../core/state/invariants.js';
import type { PrimaryProgram } from './program/health/port-owner.js';

/** The flags that name the program's data. */
export interface DataSettings {
  /** The directory of this node's replica. */
  readonly replica_dir: string;
  /** The program's databases as absolute paths, and as the user named them. */
  readonly files: readonly string[];
  readonly names: readonly string[];
  /** The `--keep` argument that is or may become a directory. */
  readonly directory: Pick<KeptDirectoryOptions, 'path' | 'patterns' | 'has_adopt_flag'> | undefined;
  /** Whether names that differ from those of the last run are intended. */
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
  readonly #databases: KeptDatabases;
  readonly names: DatabaseNames;
  readonly control: ControlClient;
  readonly #directory: KeptDirectory | undefined;
  readonly #eligibility: Eligibility;
  readonly #volumes: VolumeMonitor;
  readonly #initial = new InitialDatabases();
  #directory_poll: Promise<void> | undefined;
  readonly migration: Migration;
  /** The mode of the epoch in which this node was last promoted. */
  #epoch_mode: Mode = 'databases';
  /** Whether this node was ineligible or lacked files when it last saw a primary serve. */
  #was_unready = false;
  readonly pauses: PauseReporter;
  readonly earlier_instance: EarlierInstance;
  readonly #last_role = new LastRole();
  readonly #directory_record: DirectoryRecord | undefined;
  readonly #paths: ProgramPaths;
  #aliases: readonly PathAlias[] = [];

  constructor(options: ProgramDataOptions) {
    const { replica_dir, files: paths, names, directory, is_shared, ports, program, peers, log } = options;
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
    this.#paths = new ProgramPaths(directory ? [directory.path] : paths, options.run);
    this.names = new DatabaseNames(replica_dir, names);
    const common: KeptDatabasesOptions = {
      databases: paths,
      is_shared,
      replica_dir,
      control,
      cluster,
      isOwn,
      isAlone: () => peers()?.is_only_voter === true,
      epoch: () => this.#epochs.epoch,
      aliases: () => this.#aliases,
      log,
    };
    this.#directory = directory && new KeptDirectory({ ...directory, ...common });
    this.#directory_record = directory && new DirectoryRecord(replica_dir, directory.path, options.run);
    this.#databases = new KeptDatabases(common);
    this.migration = new Migration({
      databases: this.#databases,
      directory: this.#directory,
      self: () => options.state().node,
      contents: () => this.#contents,
      epochMode: () => this.#epoch_mode,
      log,
    });
    this.#eligibility = new Eligibility({
      ports,
      databases: () => this.#active_databases,
      checkPaths: () => this.#choosePaths(),
      program,
      log,
    });
    this.#volumes = new VolumeMonitor({
      volumes: () => this.#listVolumes(),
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

  /** The databases of `--keep DIR` are on the volume of the directory. */
  #listVolumes(): Volume[] {
    const { replica_dir, files } = this.#options;
    const program =
      this.#directory !== undefined && this.#flags !== 'databases'
        ? [this.#directory.volume]
        : files.map((name) => ({ name, directory: dirname(tryResolveLinks(name)) }));
    return [...program, { name: replica_dir, directory: replica_dir }];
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

  get #flags(): KeepFlags {
    return this.#directory?.keep_flags ?? 'databases';
  }

  /** The mode that follows from the flags and the log. */
  get #configured_mode(): Mode {
    return chooseMode(this.#flags, this.#contents);
  }

  /** The mode in effect. The primary that copies the directory has changed to it before the log has. */
  get #mode(): Mode {
    return this.#is_primary && this.#epoch_mode === 'directory' ? 'directory' : this.#configured_mode;
  }

  #dataOf(mode: Mode): KeptData {
    if (mode === 'databases') return this.#databases;
    assertInvariant(this.#directory !== undefined, 'a directory is replicated only if --keep names it');
    return this.#directory;
  }

  /** Undefined if the databases are replicated as part of a directory, or there are none. */
  get #active_databases(): KeptDatabases | undefined {
    return this.#mode === 'databases' ? this.#databases : undefined;
  }

  /** The resolved paths of the databases, while only they are replicated. */
  get database_paths(): string[] {
    return this.#active_databases?.paths ?? [];
  }

  /** The path from which the user has moved the directory of `--keep DIR`. */
  get former_directory(): string | undefined {
    return forStatus(() => this.#directory_record?.former_path, undefined);
  }

  /** Returns why the node must not start, or undefined. */
  async check(): Promise<string | undefined> {
    const { is_renamed, program, run } = this.#options;
    const directory = this.#directory;
    if (is_renamed) this.names.confirm();
    this.#observeEarlierInstance();
    return (
      (is_renamed ? undefined : this.#directory_record?.fault) ??
      (this.#flags === 'databases' ? this.names.fault : directory?.check()) ??
      this.#checkNesting() ??
      (directory?.mayProvide(run) === true ? undefined : await program.fault()) ??
      (await this.#active_databases?.check())
    );
  }

  /** A failure is left to the first copy, which repeats the search. */
  #observeEarlierInstance(): void {
    const has_no_program = this.#is_idle && this.#options.peers()?.primary === undefined;
    if (this.#contents !== 'empty' || !has_no_program) return;
    forStatus(() => this.earlier_instance.observe(), undefined);
  }

  #checkNesting(): string | undefined {
    if (this.#flags !== 'databases') return this.#directory?.checkNesting();
    return this.#databases.paths.map(whyInsideOtherNode).find((fault) => fault !== undefined);
  }

  /** Chooses the mode of the epoch in which this node has been promoted. */
  beginEpoch(candidates: Candidates): Mode {
    const mode = this.#configured_mode;
    const may_supply_directory = mode === 'databases' && this.#directory !== undefined;
    this.#epoch_mode = may_supply_directory && this.migration.isSource(candidates) ? 'directory' : mode;
    return this.#epoch_mode;
  }

  /** The files of the epoch in which this node was last promoted. */
  get epoch_data(): KeptData {
    return this.#dataOf(this.#epoch_mode);
  }

  /** Gives the program's files the replica's state. Returns false if the replica is not in the epoch now. */
  async checkOut(epoch: number, legacy: MixedCluster): Promise<boolean> {
    const { mismatch, migration } = this;
    const fault = mismatch?.text ?? this.#choosePaths();
    if (fault !== undefined) throw new Error(fault);
    if (this.#epoch_mode === 'databases') legacy.requireConvertible(this.#epochs);
    if (this.#contents === 'empty' || this.#contents === 'directory') {
      removePlaceholders(this.#databases.paths);
    }
    if (migration.is_copying) {
      const is_restored = await migration.beginCopy(epoch, legacy.settings);
      if (!is_restored) return false;
    }
    const is_promoted = await this.epoch_data.promote(epoch, legacy.settings);
    if (!is_promoted) return false;
    this.#eligibility.reset();
    this.#last_role.notePromoted(epoch);
    this.pauses.reset();
    return true;
  }

  /** Call on the primary before a switchover to `successor`. See program/paths/pattern-change.ts. */
  prepareSwitchover(successor: number): void {
    if (!this.#is_primary || this.#epoch_mode !== 'directory') return;
    const member = this.#options.peers()?.members.find(({ node }) => node === successor);
    this.#directory?.adoptPatterns(member?.ignore);
  }

  /** Records the state of the epoch for `paxosd copy`. */
  record(state: EpochState): void {
    if (!this.#volumes.is_stalled) void this.epoch_data.record(state);
  }

  /** Ends the use of the files when the node stops, once the program has exited. */
  async release(): Promise<void> {
    const { is_shared, state, log } = this.#options;
    if (this.#contents !== 'empty' && !is_shared) {
      log('info', 'keep-stopped', this.#last_role.describe(this.#shown_files, state().node, this.#epochs));
    }
    await unlessUnavailable(this.control.request('finish', {}), true);
    await unlessUnavailable(this.control.request('release', {}), true);
  }

  /** As `release`, on the primary. */
  async endEpoch(end: EpochEnd): Promise<void> {
    this.migration.endEpoch();
    await this.epoch_data.endEpoch(end, this.#volumes.is_stalled);
  }

  close(): void {
    this.#initial.stop();
    this.#databases.close();
    this.control.close();
  }

  noteEpochs(epochs: Epochs): void {
    this.#directory?.noteEpochs(epochs);
    if (contentsOf(epochs) !== 'empty') this.#initial.stop();
  }

  /** Called frequently. */
  pollMembers(): void {
    const { state, peers } = this.#options;
    this.pauses.poll();
    this.#last_role.notePrimary(peers()?.primary);
    if (peers()?.primary !== undefined) {
      this.#was_unready = this.#is_unready;
      this.#directory?.promotion_delay.notePrimary();
    }
    if (this.#contents !== 'empty' && peers()?.replica_problem === undefined) {
      this.#directory?.promotion_delay.noteStoreLoaded();
    }
    if (peers()?.primary?.names === this.names.digests) this.names.confirm();
    if (this.#contents === 'directory') this.#directory_record?.write();
    if (this.#contents !== 'empty') return;
    const paths = this.#mode === 'directory' ? [] : this.#options.files;
    this.#initial.poll(paths, state().primary === undefined);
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
    return has_rival && is_current && state().last_primary_epoch === 0 && this.#directory?.is_own === true;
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

  /** The directory is polled in both modes, because a migration needs to know whether it has files. */
  async #pollFiles(isStopping: () => boolean): Promise<void> {
    const { peers, program } = this.#options;
    // These are functions because the node may be promoted during the first request.
    const mayFollow = (): boolean => this.#is_idle && !isStopping() && peers()?.replica_problem === undefined;
    const isFollowing = (): boolean => this.#is_replica && mayFollow();
    const pids = (): number[] => (this.#is_primary ? program.pids() : []);
    this.migration.cleanUp();
    this.#observeEarlierInstance();
    const is_serving = (peers()?.own?.runs ?? 0) > 0;
    const follows_directory = mayFollow() && (this.#is_replica || this.#prepares_for_promotion);
    await this.#directory?.poll(follows_directory, pids, this.#mode === 'directory', is_serving);
    if (this.#volumes.is_stalled) return;
    const has_databases = this.#contents === 'databases' && this.mismatch === undefined;
    await this.#active_databases?.poll(isFollowing() && has_databases, pids());
  }

  /** A difference from the other members' flags that would make this node serve the wrong data. */
  get mismatch(): Condition | undefined {
    return conditionIf('keep-mismatch', this.#describeMismatch());
  }

  #describeMismatch(): string | undefined {
    const directory = this.#directory;
    switch (this.#contents) {
      case 'empty':
        return this.#describeOtherDatabases();
      case 'changesets':
      case 'databases':
        if (directory?.keep_flags !== 'directory') return this.#describeOtherDatabases();
        return (
          'the cluster replicates SQLite databases, but --keep names only the directory ' +
          `${directory.shown_path}. Name the databases too, as on the other nodes`
        );
      case 'directory':
        if (directory !== undefined) return undefined;
        return 'the cluster replicates a directory, but --keep names only files. Add --keep DIR';
    }
  }

  /** The log identifies databases by position, so all members need the same number and order. */
  #describeOtherDatabases(): string | undefined {
    const state = this.#options.state();
    if (hasOtherFiles(state)) {
      return (
        `the cluster replicates ${databasesIn(state.epochs)} databases, but --keep names ${state.files}. ` +
        'Use the same --keep flags on all nodes; only a new cluster can change their number'
      );
    }
    const other = this.#options.peers()?.members.find(({ names }) => this.names.conflictsWith(names));
    if (other === undefined) return undefined;
    return `--keep lists the databases in a different order than on member ${other.node}. Use the same order on all nodes`;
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
    const initial =
      this.#contents === 'empty' ? conditionIf('initial-database-failed', this.#initial.problem) : undefined;
    const machine =
      primary === undefined ? (this.#directory?.ineligible ?? this.#eligibility.ineligible) : undefined;
    return this.mismatch ?? initial ?? machine ?? replica ?? conditionIf('foreign-copy', this.#foreign_copy);
  }

  /** Why a new cluster must not start from the files on this machine. */
  get #foreign_copy(): string | undefined {
    const peers = this.#options.peers();
    if (this.#contents !== 'empty' || peers === undefined || peers.primary !== undefined) return undefined;
    const isMemberJournal = (journal: string): boolean => peers.isMemberJournal(journal);
    return forStatus(() => this.#dataOf(this.#configured_mode).whyForeign(isMemberJournal), undefined);
  }

  /** Why this replica is not ready, although it would be promoted if it were the only candidate. */
  get checkout_wait(): Condition | undefined {
    if (this.#is_primary) return undefined;
    // No wait begins while no primary serves: a former primary cannot follow its successor yet, but holds
    // requests.
    if (this.#options.peers()?.primary === undefined && !this.#was_unready) return undefined;
    // A primary commits its files before it serves, so a replica without that commit counts as behind. With
    // `--keep FILE`, that includes the time until the program creates its first database.
    const behind: Condition = { code: 'catching-up', text: 'its replica is catching up' };
    const expects_tree = entryFormatOf(this.#epochs) === 'tree';
    switch (this.#contents) {
      case 'empty':
        return expects_tree || this.#directory !== undefined ? behind : undefined;
      case 'changesets':
        return expects_tree ? behind : undefined;
      case 'databases':
        return this.#active_databases?.checkout_wait;
      case 'directory':
        return this.#directory?.checkout_wait;
    }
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
    return this.#eligibility.conflict ?? this.#directory?.conflict;
  }

  /** Why the program might not work here, given `other` reasons that do not concern its data. */
  warning(other: string | undefined): string | undefined {
    return (
      this.conflict ??
      other ??
      this.#directory?.warning ??
      (this.#contents === 'databases' ? this.checkout_wait?.text : undefined)
    );
  }

  /**
   * Whether it is still unknown which initial databases this replica has, or whether the former primary
   * returns.
   */
  get delays_promotion(): boolean {
    if (this.#is_primary) return false;
    if (this.#contents === 'empty') return !this.#initial.is_settled;
    return this.#directory?.promotion_delay.is_active === true;
  }

  /** The fields of this node's report to the other members. */
  get report(): Pick<ReplicationReport, 'file' | 'names' | 'directory' | 'ignore'> {
    // Only the choice of the first primary needs the digests. Afterwards they are empty, and show only the
    // number.
    const empty_digests = ','.repeat(this.#options.state().files - 1);
    return {
      file: this.#contents === 'empty' ? this.#initial.digests : empty_digests,
      names: this.names.digests,
      directory: this.migration.report(this.#is_primary),
      ignore: this.#directory?.reported_patterns,
    };
  }

  get #shown_files(): string {
    const shown_directory = this.#configured_mode === 'directory' ? this.#directory?.shown_path : undefined;
    return shown_directory ?? this.#options.names.join(', ');
  }

  /** The size of the replicated files in the store; undefined until the log has a tree. */
  get bytes(): number | undefined {
    return (
      this.#directory?.status?.bytes ?? (this.#contents === 'databases' ? this.#databases.bytes : undefined)
    );
  }

  /** The fields of the node's status. `bytes` is absent until the log has a tree. */
  get status(): Pick<ProgramReport, 'file' | 'set_aside' | 'in_use' | 'directory' | 'volume_problem'> & {
    readonly bytes?: number;
  } {
    const file = this.#shown_files;
    const volume_problem = this.#volumes.problem;
    const lines = this.#dataOf(this.#mode).in_use;
    const in_use = lines.length > 0 ? lines : undefined;
    const status = this.#directory?.status;
    if (status !== undefined) {
      const { bytes, ...directory } = status;
      return { file, volume_problem, in_use, bytes, directory };
    }
    const stored = this.#contents === 'databases' && { bytes: this.#databases.bytes };
    return { file, volume_problem, in_use, set_aside: this.#active_databases?.set_aside, ...stored };
  }

  /** The number of `before-N` copies on this machine. */
  get set_aside_copies(): number {
    const { directory, set_aside } = this.status;
    // Further directories are created inside the last one.
    const nested = directory?.set_aside.flatMap((path) => forStatus(() => setAsideDirectories(path), []));
    return (directory?.set_aside.length ?? 0) + (nested?.length ?? 0) + (set_aside?.files ?? 0);
  }

  get copy(): ProgramReport['copy'] {
    return this.#dataOf(this.#mode).copy;
  }
}
