/**
 * Determines which entries clients may have received a response to (spec.md, "Application
 * versions"). The log does not record that, so the voters report it.
 *
 * Activating a version without its predecessor, the first use of calls, and `paxosd skip` all depend on the
 * answer. These functions are pure and never wait: a missing report puts more entries in doubt.
 */
import { entry as entryOf, type Entry } from '../../core/types/ids.js';

/** A member's statement about its own responses. */
export interface ResponseReport {
  /** It has sent no response for this entry or any later one; undefined if it does not know. */
  readonly unanswered_from: Entry | undefined;
  /** An unreachable voter may have sent further responses after its last report. */
  readonly is_reachable: boolean;
  /** Whether the report was sent in the current term. The voter may have led since an earlier report. */
  readonly is_current: boolean;
  /** Whether it runs a version that may still be responding to clients, or could return to one unnoticed. */
  readonly may_respond: boolean;
}

/** Returns the frontier: the entry from which no voter has sent a response. Undefined is the end of the log. */
export function frontierOf(reports: readonly ResponseReport[]): Entry | undefined {
  let frontier = entryOf(0);
  for (const { unanswered_from, is_reachable, is_current, may_respond } of reports) {
    if (unanswered_from === undefined || may_respond) return undefined;
    if (!is_reachable) return undefined;
    if (!is_current) return undefined;
    frontier = entryOf(Math.max(frontier, unanswered_from));
  }
  return frontier;
}

/**
 * - `answered`: a client may have received the response, and its digest is known.
 * - `unanswered`: no client has received a response, so any version may decide the entry.
 * - `in-doubt`: a client may have received a response that no reachable member knows.
 */
export type EntryClass = 'answered' | 'unanswered' | 'in-doubt';

/** `digest` is that of the response that clients received; 0 if it is unknown. */
export function classify(entry: number, digest: number, frontier: Entry | undefined): EntryClass {
  if (digest !== 0) return 'answered';
  return entry >= (frontier ?? Infinity) ? 'unanswered' : 'in-doubt';
}

/** A standby's replay of the entries after its snapshot. */
export interface Replay {
  /** Whether the version declares `saves` and `reads`. */
  readonly loads: boolean;
  readonly reads: boolean;
  /** The first answered entry that it has executed. */
  readonly first_answered: Entry | undefined;
}

/**
 * Returns the first entry whose effect on reads the replay cannot confirm. Only responses to writes have
 * digests, and a version can return the same `ok` and yet store another value. An application without
 * snapshots can only ever replay, and its documentation accepts that.
 */
export function firstUnconfirmedRead({ loads, reads, first_answered }: Replay): Entry | undefined {
  return loads && reads ? first_answered : undefined;
}
