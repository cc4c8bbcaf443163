import type { ActiveVersion, Skip } from './app-version.js';
import type { Configuration } from './configuration.js';
import type { ClientId, Entry } from './ids.js';
import type { HashWindow } from './log-hashes.js';
import type { Membership } from './membership.js';
import type { PendingAction } from './pending-action.js';
import type { Value } from './value.js';

/**
 * The result of applying all entries below `entry`, apart from the application's state (spec.md,
 * "Snapshots"). It is the same on every agent and contains nothing local: no promise, acceptance or round.
 */
export interface Snapshot {
  readonly entry: Entry;
  readonly configuration: Configuration;
  /** The active application version from `entry` on; absent if the log names none. */
  readonly active_version?: ActiveVersion | undefined;
  /** The entries that were skipped because they crash the application, if any. */
  readonly skips?: readonly Skip[];
  /** The highest time logged before `entry`, if any. */
  readonly time_ms?: number | undefined;
  /** Absent without a continuous backup, and in snapshots of releases up to 0.5.0. */
  readonly log_hashes?: readonly HashWindow[];
  /** The pending alarms and calls, if any. */
  readonly open?: Iterable<PendingAction> | undefined;
  /** Absent for the founding members. */
  readonly membership?: Membership;
  /** The exactly-once table: its sessions, least recently used first, and its floor. */
  readonly sessions: Iterable<SavedSession>;
  readonly floor: number;
  /** The retained keyed requests in log order. Absent before KEYS_FORMAT. */
  readonly keys?: Iterable<SavedKey>;
  /** The responses to entries below `entry` that were still cached. */
  readonly answers: Iterable<CachedResponse>;
}

/**
 * A response; undefined if it was too large to send. `actions_digest` is a digest of the actions that it
 * scheduled, if any.
 */
export type CachedResponse = readonly [entry: Entry, answer: Value | undefined, actions_digest?: number];

/** An executed keyed request. */
export interface SavedKey {
  /** `ID:NO`. */
  readonly name: string;
  readonly entry: Entry;
  /** Distinguishes a retry from another value after the entry is compacted. */
  readonly value_digest: number;
}

export interface SavedSession {
  readonly id: ClientId;
  readonly floor: number;
  /** Alternating request numbers and their entries. */
  readonly numbers: readonly number[];
}
