/**
 * Finds the data directories that must not count towards a majority in `paxosd recover`.
 *
 * A majority has every acknowledged write only if each directory still has all the votes of its member. The
 * running nodes verify that in their greetings (cluster/members/greeting-rules.ts). These are the same checks,
 * on what the directories have recorded about each other, and a check for an interrupted copy.
 */
import { isSameJournal } from '../cluster/members/greeting-rules.js';
import type { Address } from '../core/types/address.js';
import { idOfAgent } from '../core/types/ids.js';
import { memberAt } from '../core/types/membership.js';
import { MAX_SEGMENT_HEADER_BYTES } from '../journal/format.js';
import { JournalError } from '../journal/journal-error.js';
import { readMemberMetadata, type MemberMetadataMap } from '../journal/member-metadata.js';
import type { ScanResult } from '../journal/scan.js';
import { MIN_SEGMENT_BYTES, segmentPath, unfinishedPath } from '../journal/segment.js';
import type { AgentState } from '../core/state/state.js';
import type { Identity } from '../journal/identity.js';
import { pathExists } from '../common/file-io.js';

export interface JournalEvidence {
  /** The length of the directory's own journal. */
  readonly batches: number;
  /** What its node has recorded about the journals of the other members. */
  readonly notes: MemberMetadataMap;
  /** Why the directory itself looks incomplete. */
  readonly fault?: string;
}

/** The part of a `RecoverySource` that is compared. */
interface Source {
  readonly directory: string;
  readonly identity: Identity;
  readonly state: AgentState;
  readonly journal: JournalEvidence;
}

export async function readEvidence(
  directory: string,
  agents: readonly Address[],
  scan: ScanResult,
): Promise<JournalEvidence> {
  const batches = scan.next_sequence - 1;
  try {
    const notes = await readMemberMetadata(directory, agents);
    if (!isCutOff(directory, scan)) return { batches, notes };
    return {
      batches,
      notes,
      fault: 'its journal ends early, as that of an incomplete copy or a full disk does',
    };
  } catch (error) {
    if (!(error instanceof JournalError) || error.code !== 'corrupt') throw error;
    return { batches, notes: new Map(), fault: 'its members.json is damaged' };
  }
}

/** A node begins to preallocate the next segment at once, so one that is half full has a successor. */
function isCutOff(directory: string, scan: ScanResult): boolean {
  const { torn, segment, end, size, prepared } = scan;
  if (torn?.is_truncated === true || isCutBetweenGroups(scan)) return true;
  const has_successor =
    prepared !== undefined || pathExists(unfinishedPath(segmentPath(directory, segment + 1)));
  return !has_successor && end > size / 2;
}

/**
 * A copy that ends between two groups has no torn write, but lacks the preallocated space after them. An intact
 * segment lacks that only if its first group has extended it, or if a group happens to fill it to the byte.
 */
function isCutBetweenGroups({ end, size, last_group }: ScanResult): boolean {
  const may_be_first = last_group !== undefined && last_group.start <= MAX_SEGMENT_HEADER_BYTES;
  const may_be_extended = may_be_first && size > MIN_SEGMENT_BYTES;
  return end === size && !may_be_extended;
}

/** Returns why `source` may lack votes of its member, or undefined. */
export function whyDoubted(source: Source, sources: readonly Source[]): string | undefined {
  const { self } = source.state.config;
  const { batches, fault } = source.journal;
  if (fault !== undefined) return fault;
  // A member may start over with another journal until the log records the one that votes.
  const is_logged = sources.some((other) => loggedJournal(other, source) === source.identity.journal);
  for (const other of sources) {
    if (!is_logged && hasOtherJournalFor(other, source)) {
      return `${other.directory} has recorded another journal for member ${idOfAgent(self)}, so this is a new disk`;
    }
    const note = other.journal.notes.get(self);
    if (
      note !== undefined &&
      isSameJournal(note.journal, source.identity.journal) &&
      batches < note.reached
    ) {
      return `${other.directory} has recorded a longer journal for member ${idOfAgent(self)}, so this is an older copy`;
    }
  }
  return undefined;
}

/**
 * Whether two directories have the logs of different clusters, although these were initialized with the same
 * addresses.
 */
export function haveDifferentLogs(one: Source, other: Source): boolean {
  if (one.identity.is_backup === true || other.identity.is_backup === true) return false;
  if (one.state.config.self !== other.state.config.self) {
    return hasOtherJournalFor(one, other) && hasOtherJournalFor(other, one);
  }
  const have_entries = one.state.learner.committed > 0 && other.state.learner.committed > 0;
  return have_entries && one.identity.journal !== other.identity.journal;
}

/** The journal that the membership in `holder` has for the member of `source`; empty if it has none. */
function loggedJournal(holder: Source, source: Source): string {
  return memberAt(holder.state.learner.membership, source.state.config.self)?.journal ?? '';
}

function hasOtherJournalFor(holder: Source, source: Source): boolean {
  const noted = holder.journal.notes.get(source.state.config.self)?.journal ?? '';
  return !isSameJournal(loggedJournal(holder, source) || noted, source.identity.journal);
}
