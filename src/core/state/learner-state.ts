import type { ActiveVersion, Skip } from '../types/app-version.js';
import { FORMAT, type Configuration } from '../types/configuration.js';
import type { Decree } from '../types/decree.js';
import { EntryMap } from '../collections/entry-map.js';
import { EntrySet } from '../collections/entry-set.js';
import { entry as entryOf, type AgentIndex, type Entry, type Round } from '../types/ids.js';
import type { Membership } from '../types/membership.js';
import { newSessionTable, type SessionTable } from '../collections/sessions.js';

/** What an agent knows to be chosen (spec.md, "Learning and catch-up"). Accepted is not chosen. */
export interface LearnerState {
  /** Every entry below this is chosen and folded. Never goes back. */
  committed: Entry;
  /** F: entries below this are compacted: a snapshot holds what they led to, and the journal not what they held. */
  first: Entry;
  /** The commit index as last written to the journal; at most `committed`. */
  recorded: Entry;
  /** Chosen decrees from `retained` on: those behind the commit index still in memory, and those beyond a hole. */
  readonly chosen: EntryMap<Decree>;
  /** Chosen entries below this are in the journal only. At most `committed`. */
  retained: Entry;
  /** Total length of the values from `retained` to `committed`. */
  retained_length: number;
  /** The notice of the highest round: its leader says that every entry below `committed` is chosen. */
  notice: Notice | undefined;
  /** The exactly-once table at `committed`. */
  sessions: SessionTable;
  /** Entries from `first` up to `committed` that aren't executed: no-ops, skipped duplicates, and what is in `skips`. */
  readonly skipped: EntrySet;
  /** What the cluster has agreed on about itself; undefined before. */
  configuration: Configuration | undefined;
  /** Which version of the application decides; undefined: the log names none. */
  deciding: ActiveVersion | undefined;
  /** The entries that are passed over as they end the application. */
  skips: readonly Skip[];
  /** The time as the log has it; undefined: it has none yet. */
  time: LoggedTime | undefined;
  /** The number of the last entry about the cluster that counted when it was folded. */
  configured: number;
  /** The members of the cluster by now. */
  membership: Membership;
  /** Whether an entry that isn't folded yet names these members: an added agent begins with the members of that day. */
  is_membership_ahead: boolean;
}

/** In milliseconds since 1970, UTC (spec.md, "Time"). */
export interface LoggedTime {
  /** Of all entries before the first one that has a time. */
  readonly began_ms: number;
  /** Nobody is called for what lies below this entry; absent: the application was told the time from the beginning. */
  readonly calls_from?: number;
  /** The latest that was logged so far. */
  readonly now_ms: number;
}

export interface Notice {
  readonly round: Round;
  readonly from: AgentIndex;
  readonly committed: Entry;
}

/** `cluster`: the name of a rebuilt cluster. Entries of the older log about another cluster don't count for it. */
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
    notice: undefined,
    sessions: newSessionTable(),
    skipped: new EntrySet(),
    configuration: cluster === undefined ? undefined : { cluster, format: FORMAT },
    deciding: undefined,
    skips: [],
    time: undefined,
    configured: 0,
    membership,
    is_membership_ahead,
  };
}
