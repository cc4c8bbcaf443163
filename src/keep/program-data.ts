import { dirname } from 'node:path';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { ATTACHMENTS_FORMAT } from '../core/types/configuration.js';
import type { ProgramReport, ReplicationReport } from '../cluster/members/program-status.js';
import type { ReplicationPeers } from '../cluster/members/replication-peers.js';
import { databasesIn, contentsOf, type Epochs } from './common/log-entries.js';
import { Eligibility } from './eligibility.js';
import type { Candidates } from './primary/candidates.js';
import { DatabaseNames } from './databases/node/database-names.js';
import { InitialDatabases } from './databases/node/initial-database.js';
import { KeptDatabases, type KeptDatabasesOptions } from './databases/node/kept-databases.js';
import { KeptDirectory, unlessUnavailable, type KeptDirectoryOptions } from './program/kept-directory.js';
import type { EpochState, Marker } from './program/marker.js';
import type { Program } from './program/supervisor.js';
import { VolumeMonitor, type Volume } from './program/volume-monitor.js';
import { ControlClient } from './replica/control.js';
import { tryResolveLinks } from './sqlite/paths.js';
import { hasOtherFiles } from './primary/state-machine.js';
import type { ProgramState } from './primary/state.js';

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
  readonly #databases: KeptDatabases;
  readonly names: DatabaseNames;
  readonly control: ControlClient;
  readonly #directory: KeptDirectory | undefined;
  readonly #eligibility: Eligibility;
  readonly #volumes: VolumeMonitor;
  readonly #initial = new InitialDatabases();
  #directory_poll: Promise<void> | undefined;
  /** Whether the epoch in which this node was last promoted replicates the directory. */
  #is_directory = false;
  /** Whether the markers and placeholders of the databases were removed, because a directory has replaced them. */
  #is_cleared = false;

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
    const common: KeptDatabasesOptions = {
      databases: paths,
      is_shared,
      replica_dir,
      control,
      cluster,
      isOwn,
      isAlone: () => peers()?.voters === 1,
      epoch: () => this.#epochs.epoch,
      log,
    };
    this.#directory = directory && new KeptDirectory({ ...directory, ...common });
    this.#databases = new KeptDatabases(common);
    this.#eligibility = new Eligibility({ ports, databases: () => this.#active_databases, program, log });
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

  /** Undefined if the databases are replicated as part of a directory, or there are none. */
  get #active_databases(): KeptDatabases | undefined {
    const is_copying = this.#is_directory && this.#options.state().primary !== undefined;
    return is_copying || this.#directory?.is_exclusive === true ? undefined : this.#databases;
  }

  /** The resolved paths of the databases, while only they are replicated. */
  get database_paths(): string[] {
    return this.#active_databases?.paths ?? [];
  }

  /** Returns why the node must not start, or undefined. */
  async check(): Promise<string | undefined> {
    const { is_renamed, program, run } = this.#options;
    const directory = this.#directory;
    if (is_renamed) this.names.confirm();
    return (
      (directory?.is_certain === true ? directory.check() : this.names.fault) ??
      (directory?.mayProvide(run) === true ? undefined : await program.fault()) ??
      (await this.#active_databases?.check())
    );
  }

  /** Decides what the epoch in which this node has been promoted replicates. Returns true for the directory. */
  beginEpoch(candidates: Pick<Candidates, 'is_source'>): boolean {
    const directory = this.#directory;
    return (this.#is_directory = directory !== undefined && (directory.is_exclusive || candidates.is_source));
  }

  /** The owner of the start lock in the current epoch. */
  get lockable(): KeptDirectory | KeptDatabases {
    return (this.#is_directory && this.#directory) || this.#databases;
  }

  /** Whether the current epoch adds the directory to databases that the log has. */
  get #is_migration(): boolean {
    return this.#is_directory && this.#epochs.has_files && contentsOf(this.#epochs) !== 'directory';
  }

  /** Gives the program's files the replica's state. Returns false if the replica is not in the epoch now. */
  async checkOut(epoch: number, candidates: Pick<Candidates, 'modes' | 'filter_conflict'>): Promise<boolean> {
    const { has_files, has_tree } = this.#epochs;
    const fault =
      this.settings_fault ?? (this.#is_directory || has_tree ? undefined : candidates.filter_conflict);
    if (fault !== undefined) throw new Error(fault);
    const needs_fence = (this.#options.peers()?.format ?? 0) < ATTACHMENTS_FORMAT;
    const filter = { needs_fence, modes: candidates.modes };
    if (!has_files || contentsOf(this.#epochs) === 'directory') this.#databases.removePlaceholders();
    if (this.#is_migration && !(await this.#databases.checkOut('restore', epoch, filter))) return false;
    const promotion = this.#is_directory
      ? this.#directory?.promote(epoch)
      : this.#databases.checkOut('promote', epoch, filter);
    if ((await promotion) !== true) return false;
    this.#eligibility.reset();
    return true;
  }

  /** Records the state of the epoch for `paxosd copy`. */
  record(state: EpochState): void {
    if (!this.#volumes.is_stalled) void this.lockable.record(state);
  }

  /** A migration to a directory that has not completed is not repeated, because it interrupts the service. */
  abandonMigration(): boolean {
    return this.#is_migration && this.#directory?.abandonMigration() === true;
  }

  /** Ends the use of the files, once the program has exited. */
  async release(): Promise<void> {
    await unlessUnavailable(this.control.request('release', {}), true);
  }

  /** As `release`, on the primary. `stopped`: the node shuts down, and no other has taken over. */
  async endEpoch(state: 'stopped' | 'superseded'): Promise<void> {
    const { is_stalled } = this.#volumes;
    if (this.#is_directory) {
      await Promise.all([
        is_stalled ? undefined : this.#directory?.record(state),
        this.#directory?.endEpoch(is_stalled),
      ]);
      return;
    }
    if (!is_stalled && state === 'stopped') return this.#databases.shutDown();
    try {
      if (!is_stalled) this.#databases.endEpoch();
    } finally {
      await this.release();
    }
  }

  close(): void {
    this.#initial.stop();
    this.#databases.close();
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
    if (this.#epochs.has_files) return;
    const paths = this.#active_databases === undefined ? [] : this.#options.files;
    this.#initial.poll(paths, state().primary === undefined);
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
      const pids = (): number[] => (state().primary === undefined ? [] : program.pids());
      if (contentsOf(this.#epochs) === 'directory' && this.#directory !== undefined && !this.#is_cleared) {
        this.#databases.removePlaceholders();
        this.#databases.removeMarkers();
        this.#is_cleared = true;
      }
      await this.#directory?.poll(isFollowing(), pids, this.#active_databases === undefined);
      const has_databases = this.#epochs.databases !== undefined && this.settings_fault === undefined;
      if (!this.#volumes.is_stalled) {
        await this.#active_databases?.poll(isFollowing() && has_databases, pids());
      }
    };
    return (this.#directory_poll ??= poll()
      .catch((error: unknown) => log('debug', 'keep-failed', describeError(error)))
      .finally(() => (this.#directory_poll = undefined)));
  }

  /** A difference from the other members' flags that would make this node serve the wrong data. */
  get settings_fault(): string | undefined {
    const state = this.#options.state();
    const { files, epochs } = state;
    if (contentsOf(epochs) === 'directory') {
      return this.#directory === undefined
        ? 'the cluster replicates a directory, but --keep names only files. Add --keep DIR'
        : undefined;
    }
    if (epochs.has_files && this.#directory?.is_exclusive === true) {
      return `the cluster replicates SQLite databases, but --keep names only the directory ${this.#directory.shown_path}. Name the databases too, as on the other nodes`;
    }
    if (hasOtherFiles(state)) {
      return `the cluster replicates ${databasesIn(epochs)} databases, but --keep names ${files}. Use the same --keep flags on all nodes; only a new cluster can change their number`;
    }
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
    if (epochs.has_tree) {
      return (contentsOf(epochs) === 'directory' ? this.#directory : this.#active_databases)?.checkout_wait;
    }
    // The primary serves, so the log has data that this replica has not applied yet.
    const is_behind = epochs.is_directory === true || (this.#directory !== undefined && !epochs.has_files);
    return is_behind ? 'its replica is catching up' : undefined;
  }

  /** Why the program might not work here, given `other` reasons that do not concern its data. */
  warning(other: string | undefined): string | undefined {
    return (
      this.#eligibility.conflict ??
      other ??
      this.#directory?.warning ??
      (this.#epochs.databases === undefined ? undefined : this.checkout_wait)
    );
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
    const directory = this.#directory?.report;
    const is_copying =
      directory !== undefined && this.#is_migration && this.#options.state().primary !== undefined;
    return { file, names: this.names.digests, directory: is_copying ? 'copying' : directory };
  }

  /** The fields of the node's status. `bytes` is absent until the log has a directory. */
  get status(): Pick<ProgramReport, 'file' | 'set_aside' | 'directory' | 'volume_problem'> & {
    readonly bytes?: number;
  } {
    const kept = this.#directory;
    const file = kept?.is_exclusive === true ? kept.shown_path : this.#options.names.join(', ');
    const status = kept?.status;
    const volume_problem = this.#volumes.problem;
    const stored = this.#epochs.databases !== undefined && { bytes: this.#databases.bytes };
    if (status === undefined) {
      return { file, volume_problem, set_aside: this.#active_databases?.set_aside, ...stored };
    }
    const { bytes, ...directory } = status;
    return { file, volume_problem, bytes, directory };
  }

  get copy(): ProgramReport['copy'] {
    return (this.#active_databases ?? this.#directory)?.copy;
  }
}
