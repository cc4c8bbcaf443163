import type { ActiveVersion, Skip } from './app-version.js';
import type { Configuration } from './configuration.js';
import type { ClientId, Entry } from './ids.js';
import type { Membership } from './membership.js';
import type { PendingAction } from './pending-action.js';

/**
 * What all entries below `entry` led to, but for the application's state: the same on every agent (spec.md, "Snapshots").
 * Nothing in it is one agent's own: no promise, no acceptance, no round.
 */
export interface Snapshot {
  readonly entry: Entry;
  readonly configuration: Configuration;
  /** The version of the application that decides from `entry` on; absent: the log names none. */
  readonly deciding?: ActiveVersion | undefined;
  /** The entries that were passed over as they end the application; absent: there is none. */
  readonly skips?: readonly Skip[];
  /** The latest time that was logged before `entry`; absent: there was none. */
  readonly time_ms?: number | undefined;
  /** What the application has wished and not heard of yet; absent: nothing. */
  readonly open?: Iterable<PendingAction> | undefined;
  /** Absent: the members that the cluster began with. */
  readonly membership?: Membership;
  /** The exactly-once table: sessions, the one whose last entry is oldest first, and its floor. */
  readonly sessions: Iterable<SavedSession>;
  readonly floor: number;
  /** Answers to entries below `entry` that were still kept. */
  readonly answers: Iterable<CachedResponse>;
}

/** The answer to an entry; undefined: too large to be passed on. `wishes`: a digest of what it wishes; absent: nothing. */
export type CachedResponse = readonly [entry: Entry, answer: string | undefined, wishes?: number];

export interface SavedSession {
  readonly id: ClientId;
  readonly floor: number;
  /** The numbers of its requests, each with the entry behind it. */
  readonly numbers: readonly number[];
}
