import type { ActiveVersion, Skip } from '../types/app-version.js';
import { FORMAT, type Configuration } from '../types/configuration.js';
import type { Decree } from '../types/decree.js';
import { EntryMap } from '../collections/entry-map.js';
import { EntrySet } from '../collections/entry-set.js';
import { entry as entryOf, type AgentIndex, type Entry, type Round } from '../types/ids.js';
import type { HashWindow } from '../types/log-hashes.js';
import type { Membership } from '../types/membership.js';
import { newSessionTable, type SessionTable } from '../collections/sessions.js';

/**
 * The entries that an agent knows to be chosen, as opposed to merely accepted (spec.md, "Learning and
 * catch-up").
 */
export interface LearnerState {
  /** The commit index: every entry below it is chosen and applied. Never decreases. */
  committed: Entry;
  /**
   * F: entries below this are compacted. A snapshot contains their result, and the journal no longer provides
   * them.
   */
  first: Entry;
  /** The commit index as last written to the journal; at most `committed`. */
  recorded: Entry;
  /** Chosen decrees from `retained` on: committed ones that are still in memory, and those beyond a hole. */
  readonly chosen: EntryMap<Decree>;
  /** Chosen entries below this are only in the journal. At most `committed`. */
  retained: Entry;
  /** Total length of the values from `retained` to `committed`. */
  retained_length: number;
  /**
   * The commit notification of the highest round: its leader reports that every entry below `committed` is
   * chosen.
   */
  commit_notification: CommitNotification | undefined;
  /** The exactly-once table at `committed`. */
  sessions: SessionTable;
  /** Entries in [`first`, `committed`) that are not executed: no-ops, duplicates and those in `skips`. */
  readonly skipped: EntrySet;
  /** The cluster's name and format; undefined until the first configuration entry. */
  configuration: Configuration | undefined;
  /** The active application version; undefined if the log names none. */
  active_version: ActiveVersion | undefined;
  /** The entries that are skipped because they crash the application. */
  skips: readonly Skip[];
  /** The logged time; undefined until the first time entry. */
  time: LoggedTime | undefined;
  /** Identifies the log to the continuous backup. */
  log_hashes: HashWindow[];
  /** The number of the last valid configuration entry that was applied. */
  configured: number;
  /** The current membership. */
  membership: Membership;
  /**
   * Whether `membership` comes from an entry that is not applied yet. An added agent starts with the
   * membership as of its addition.
   */
  is_membership_ahead: boolean;
  /** Set if the cluster was rebuilt, so that the configuration numbers in its log have gaps. */
  readonly is_rebuilt?: true;
}

/** In milliseconds since 1970, UTC (spec.md, "Time"). */
export interface LoggedTime {
  /** The time assigned to all entries before the first time entry. */
  readonly began_ms: number;
  /**
   * No calls are made for entries below this. Absent if the application received the time from the start of
   * the log.
   */
  readonly calls_from?: number;
  /** The highest time logged so far. */
  readonly now_ms: number;
}

export interface CommitNotification {
  readonly round: Round;
  readonly from: AgentIndex;
  readonly committed: Entry;
}

/**
 * `cluster` is the name of a rebuilt cluster. It takes precedence over the configuration entries of the
 * inherited log.
 */
export function newLearner(
  membership: Membership,
  is_membership_ahead: boolean,
  cluster?: string,
): LearnerState {
  return {
    committed: entryOf(0),
    first: entryOf(0),
    recorded: entryOf(0),
    chosen: new EntryMap(),
    retained: entryOf(0),
    retained_length: 0,
    commit_notification: undefined,
    sessions: newSessionTable(),
    skipped: new EntrySet(),
    configuration: cluster === undefined ? undefined : { cluster, format: FORMAT },
    active_version: undefined,
    skips: [],
    time: undefined,
    log_hashes: [],
    configured: 0,
    membership,
    is_membership_ahead,
    ...(cluster !== undefined && { is_rebuilt: true }),
  };
}
