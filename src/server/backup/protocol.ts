/** The interface between a node and its uploader process (docs/design/backup.md). */
import type { ActiveVersion } from '../../core/types/app-version.js';
import type { RequestCounts } from '../../object-store/object-store.js';
import type { Predecessor } from '../../journal/identity.js';
import type { BackupOptions } from '../../options/backup-options.js';
import type { Successor } from '../../cluster/members/member-list.js';
import type { BackupNote } from './note.js';

/** The uploader's temporary files, in the data directory. */
export const VERIFICATION_DIRECTORY = 'backup-verification';

/** The facts about a cluster that a restore needs in addition to its log. */
export interface ClusterDescription {
  /** The `members` of its greetings, which distinguish it from a restored cluster. */
  readonly origin: string;
  readonly agents: readonly string[];
  readonly cluster?: string | undefined;
  readonly before: readonly Predecessor[];
  /** In the form of `writeMembership`. */
  readonly membership: object;
  readonly round: number;
  readonly has_key: boolean;
  readonly has_program: boolean;
  /** The directory format that the log has reached, which decides whether values name attachments. */
  readonly log_format?: number | undefined;
  /** In a segment, from release 0.6.0 on: a log hash that covers its entries. */
  readonly log_hash?: number | undefined;
}

/** The part of a description that orders a cluster among those that were restored from each other. */
export type ClusterLineage = Pick<ClusterDescription, 'origin' | 'cluster' | 'before'>;

export interface LogState extends BackupNote {
  /** The first entry that is not compacted. */
  readonly first: number;
  readonly committed: number;
  /** The cluster's clock. */
  readonly time_ms: number;
  /** Determines the snapshots from which a restored application can start. */
  readonly active_version: ActiveVersion | undefined;
  /** The longest retention period of the members. */
  readonly retain_ms: number;
}

export interface LocalSnapshot {
  readonly name: string;
  readonly entry: number;
}

/** The calls that the uploader makes to its node. */
export interface UploadSource {
  state(): Promise<LogState>;
  cluster(): Promise<ClusterDescription>;
  /** Returns one batch of chosen entries in [`first`, `end`) as LogResponse lines. */
  read(first: number, end: number): Promise<Uint8Array>;
  /**
   * Logs a unique entry and resolves when it is chosen, which proves that this node's log is current.
   * `uploaded` is an entry that the backup is known to have reached, so that earlier log hashes may be
   * discarded.
   */
  barrier(uploaded: number): Promise<void>;
  /**
   * Has the other members continue a backup that ends at `end`, beyond a new barrier. Also resolves if none
   * can.
   */
  delegate(end: number): Promise<void>;
  /**
   * Returns a log hash that only a log with this node's entries below `end` can have. May propose a barrier.
   */
  logHash(end: number, uploaded: number): Promise<number>;
  /** The log hashes that this node retains, including those of compacted entries. */
  logHashes(): Promise<number[]>;
  /** Returns the newest snapshot later than `after`. With `may_save`, saves one if there is none. */
  snapshot(after: number, may_save: boolean): Promise<LocalSnapshot | undefined>;
  /**
   * Protects a snapshot from deletion until `release`, unless the upload stalls or the disk is nearly full.
   */
  hold(entry: number): Promise<void>;
  /** Ends the protection that `snapshot` or `hold` has started. */
  release(entry: number): Promise<void>;
  /** Replaces missing and damaged attachments with those of other members, as far as possible. */
  repair(): Promise<void>;
}

/** The reason why a timeline was started. */
export type TimelineReason = 'first' | 'restored' | 'diverged' | 'gap' | 'damaged';

/** The state of the backup in the store. */
export interface BackupProgress {
  readonly timeline: string;
  readonly reason: string;
  readonly started_ms: number;
  /** The store has acknowledged all entries below this one. */
  readonly uploaded: number;
  /** The next leader needs the log from this entry to resume the timeline. */
  readonly needed: number;
  /** The earliest restorable time. */
  readonly from_ms: number;
  /** The time of the last verification; 0 if there was none. */
  readonly verified_ms: number;
}

export interface UploaderSettings extends BackupOptions {
  readonly data_dir: string;
  /** Whether responses may wait for uploads. */
  readonly is_sync: boolean;
}

export type NodeMessage =
  | { readonly type: 'start'; readonly settings: UploaderSettings }
  | { readonly type: 'upload' }
  | { readonly type: 'result'; readonly id: number; readonly value?: unknown; readonly error?: string };

export interface UploaderReport {
  readonly type: 'report';
  readonly progress: BackupProgress | undefined;
  /** The cause of the last failure; empty once the operation has succeeded. */
  readonly error: string;
  readonly requests: RequestCounts;
  /** Present if this report completes an `upload` message. */
  readonly outcome?: 'uploaded' | 'failed' | undefined;
}

export type UploaderMessage =
  | UploaderReport
  | {
      readonly type: 'call';
      readonly id: number;
      readonly name: keyof UploadSource;
      readonly args: unknown[];
    };

/** The message that starts the search for a successor, and its only response. */
export interface SuccessorRequest extends Pick<BackupOptions, 'url' | 'key_file'> {
  readonly data_dir: string;
  readonly own: ClusterLineage;
}

export interface SuccessorResponse {
  readonly successor?: Successor | undefined;
  readonly error?: string;
}
