import { dirname } from 'node:path';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import type { ProgramReport, ReplicationReport } from '../cluster/members/program-status.js';
import type { ReplicationPeers } from '../cluster/members/replication-peers.js';
import type { Epochs } from './common/log-entries.js';
import { Eligibility } from './eligibility.js';
import { hasOtherFiles, type ProgramState } from './primary/state-machine.js';
import { DatabaseNames } from './program/database-names.js';
import { InitialDatabases } from './program/initial-database.js';
import { KeptDirectory, unlessUnavailable, type KeptDirectoryOptions } from './program/kept-directory.js';
import type { Marker } from './program/marker.js';
import type { Program } from './program/supervisor.js';
import { VolumeMonitor, type Volume } from './program/volume-monitor.js';
import { WorkingFiles } from './program/working-files.js';
import { ControlClient } from './replica/control.js';
import { tryResolveLinks } from './sqlite/paths.js';

/** The flags that name the program's data. */
export interface DataSettings {
  /** The directory of this node's replica. */
  readonly replica_dir: string;
  /** The program's databases as absolute paths, and as the user named them. */
  readonly files: readonly string[];
  readonly names: readonly string[];
  /** The `--keep` argument that is or may become a directory. */
  readonly directory: Pick<KeptDirectoryOptions, 'path' | 'patterns' | 'is_source'> | undefined;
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
  /** Undefined until the node has started. */
  readonly peers: () => ReplicationPeers | undefined;
}

/**
 * The program's data on this machine, which is either its databases or its directory: prepares it for an
 * epoch, maintains it on a replica, and determines whether the program could run on it.
 */
export class ProgramData {
  readonly #options: ProgramDataOptions;
  readonly files: WorkingFiles;
  readonly names: DatabaseNames;
  readonly control: ControlClient;
  readonly #directory: KeptDirectory | undefined;
  readonly #eligibility: Eligibility;
  readonly #volumes: VolumeMonitor;
  readonly #initial = new InitialDatabases();
  #directory_poll: Promise<void> | undefined;

  constructor(options: ProgramDataOptions) {
    const { replica_dir, files: paths, names, directory, is_shared, ports, program, peers, log } = options;
    const isOwn = ({ journal, entry }: Pick<Marker, 'journal' | 'entry'>): boolean =>
      peers()?.isMemberJournal(journal) === true && (peers()?.committed ?? 0) >= entry;
    const cluster: KeptDirectoryOptions['cluster'] = () => ({
      journal: peers()?.journal ?? '',
      entry: peers()?.committed ?? 0,
    });
    const control = (this.control = new ControlClient(replica_dir, log));
    this.#options = options;
    this.names = new DatabaseNames(replica_dir, names);
    this.#directory =
      directory &&
      new KeptDirectory({
        ...directory,
        databases: paths,
        is_shared,
        replica_dir,
        control,
        cluster,
        isOwn,
        log,
      });
    this.files = new WorkingFiles({
      paths,
      replica_dir,
      log,
      isOwn,
      isActive: () => this.#directory?.is_exclusive !== true,
      isStalled: () => this.#volumes.is_stalled,
    });
    this.#eligibility = new Eligibility({ replica_dir, ports, files: this.files, program, log });
    this.#volumes = new VolumeMonitor({ volumes: () => this.#listVolumes(), log });
  }

  /** The databases of `--keep DIR` are on the volume of the directory. */
  #listVolumes(): Volume[] {
    const { replica_dir, files } = this.#options;
    const program =
      this.#directory?.is_certain === true
        ? [this.#directory.volume]
        : files.map((name) => ({ name, directory: dirname(tryResolveLinks(name)) }));
    return [...program, { name: replica_dir, directory: replica_dir }];
  }

  get #epochs(): Epochs {
    return this.#options.state().epochs;
  }

  /** Returns why the node must not start, or undefined. */
  async check(): Promise<string | undefined> {
    const { is_renamed, program, run } = this.#options;
    const directory = this.#directory;
    if (is_renamed) this.names.confirm();
    return (
      (directory?.is_certain === true ? directory.check() : this.names.fault) ??
      (directory?.mayProvide(run) === true ? undefined : await program.fault()) ??
      (await this.files.fault())
    );
  }

  /** The owner of the start lock in the current epoch. */
  get lockable(): KeptDirectory | WorkingFiles {
    return (this.#epochs.is_directory && this.#directory) || this.files;
  }

  /** Gives the program's files the replica's state. Returns false if the replica is not in the epoch now. */
  async checkOut(epoch: number, is_first: boolean, modes: readonly number[] | undefined): Promise<boolean> {
    const { is_directory, has_tree } = this.#epochs;
    if (is_directory ? this.#directory === undefined : this.#directory?.is_exclusive === true)
      throw new Error(
        this.settings_fault ?? 'cannot replicate a directory until all members are configured for it',
      );
    if (is_first || has_tree) await this.files.adopt();
    else if (
      !(await unlessUnavailable(this.control.request('verify', {}), false)) ||
      !(await this.files.replace(epoch, modes))
    )
      return false;
    if (is_directory && (await this.#directory?.promote(epoch)) !== true) return false;
    this.#eligibility.reset();
    return true;
  }

  /** A migration to a directory that has not completed is not repeated, because it interrupts the service. */
  abandonMigration(): boolean {
    const { is_directory, has_files, has_tree } = this.#epochs;
    return is_directory === true && has_files && !has_tree && this.#directory?.abandonMigration() === true;
  }

  /** Ends the use of the directory, once the program has exited. */
  async release(): Promise<void> {
    await this.#directory?.release();
  }

  /** As `release`, on a primary whose node keeps running. */
  async endEpoch(): Promise<void> {
    await this.#directory?.endEpoch(this.#volumes.is_stalled);
  }

  close(): void {
    this.#initial.stop();
    this.control.close();
  }

  noteEpochs(epochs: Epochs): void {
    this.#directory?.noteEpochs(epochs);
    if (epochs.has_files) this.#initial.stop();
  }

  /** Called frequently. */
  pollMembers(): void {
    const { state, peers } = this.#options;
    if (peers()?.primary?.names === this.names.digests) this.names.confirm();
    if (!this.#epochs.has_files) this.#initial.poll(this.files.paths, state().primary === undefined);
  }

  get #is_idle(): boolean {
    const { primary, program } = this.#options.state();
    return primary === undefined && program === 'none';
  }

  /** Whether the program runs on another node. */
  get #is_replica(): boolean {
    const { epochs, node } = this.#options.state();
    return epochs.has_files && epochs.node !== node && this.#options.peers()?.primary !== undefined;
  }

  /** Called every second, but never during a checkout. */
  async pollDatabases(): Promise<void> {
    if (this.#is_idle && !this.#volumes.is_stalled) await this.#eligibility.pollStandby(this.#is_replica);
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
    const { state, peers, program, log } = this.#options;
    const isFollowing = (): boolean =>
      this.#is_replica && this.#is_idle && !isStopping() && peers()?.replica_problem === undefined;
    const poll = async (): Promise<void> => {
      if (isFollowing() && this.#epochs.has_tree) await this.files.adopt();
      await this.#directory?.poll(isFollowing(), () => (state().primary === undefined ? [] : program.pids()));
    };
    return (this.#directory_poll ??= poll()
      .catch((error: unknown) => log('debug', 'keep-failed', describeError(error)))
      .finally(() => (this.#directory_poll = undefined)));
  }

  /** A difference from the other members' flags that would make this node serve the wrong data. */
  get settings_fault(): string | undefined {
    const state = this.#options.state();
    const { files, epochs } = state;
    if (epochs.has_tree)
      return this.#directory === undefined
        ? 'the cluster replicates a directory, but --keep names only files. Add --keep DIR'
        : undefined;
    if (epochs.has_files && this.#directory?.is_exclusive === true)
      return `the cluster replicates SQLite databases, but --keep names only the directory ${this.#directory.path}. Name the databases too, as on the other nodes`;
    if (hasOtherFiles(state))
      return `the cluster replicates ${epochs.files} databases, but --keep names ${files}. Use the same --keep flags on all nodes; only a new cluster can change their number`;
    const other = this.#options.peers()?.members.find(({ names }) => this.names.conflictsWith(names));
    return (
      other &&
      `--keep lists the databases in a different order than on member ${other.node}. Use the same order on all nodes`
    );
  }

  /** Why the program must not run here. */
  get ineligible(): string | undefined {
    const { primary, epochs } = this.#options.state();
    if (this.#volumes.problem !== undefined) return this.#volumes.problem;
    if (primary !== undefined && primary.stage !== 'preparing') return undefined;
    const initial = epochs.has_files ? undefined : this.#initial.problem;
    const machine =
      primary === undefined ? (this.#directory?.ineligible ?? this.#eligibility.ineligible) : undefined;
    return this.settings_fault ?? initial ?? machine ?? this.#options.peers()?.replica_problem;
  }

  /** Why this replica is not ready, although it would be promoted if it were the only candidate. */
  get checkout_wait(): string | undefined {
    const { primary, epochs } = this.#options.state();
    if (primary !== undefined || this.#options.peers()?.primary === undefined) return undefined;
    if (epochs.has_tree) return this.#directory?.checkout_wait;
    // The primary serves, so the log has data that this replica has not applied yet.
    const is_behind = this.#directory !== undefined && (!epochs.has_files || epochs.is_directory === true);
    return is_behind ? 'its replica is catching up' : undefined;
  }

  /** Why the program might not work here, given `other` reasons that do not concern its data. */
  warning(other: string | undefined): string | undefined {
    return this.#eligibility.conflict ?? other ?? this.#directory?.warning;
  }

  /** Whether it is still unknown which initial databases this replica has. */
  get is_unsettled(): boolean {
    return (
      !this.#epochs.has_files && this.#options.state().primary === undefined && !this.#initial.is_settled
    );
  }

  /** The fields of this node's report to the other members. */
  get report(): Pick<ReplicationReport, 'file' | 'names' | 'directory'> {
    const file = this.#epochs.has_files ? ','.repeat(this.#options.state().files - 1) : this.#initial.digests;
    return { file, names: this.names.digests, directory: this.#directory?.report };
  }

  /** The fields of the node's status. `bytes` is absent for databases. */
  get status(): Pick<ProgramReport, 'file' | 'set_aside' | 'directory' | 'volume_problem'> & {
    readonly bytes?: number;
  } {
    const kept = this.#directory;
    const file = kept?.is_exclusive === true ? kept.path : this.#options.names.join(', ');
    const status = kept?.status;
    const volume_problem = this.#volumes.problem;
    if (status === undefined) return { file, volume_problem, set_aside: this.files.set_aside };
    const { bytes, ...directory } = status;
    return { file, volume_problem, bytes, directory };
  }

  get copy(): ProgramReport['copy'] {
    return this.#directory?.copy;
  }
}
