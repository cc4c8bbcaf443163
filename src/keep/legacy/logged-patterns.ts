/**
 * Encodes ignore patterns for a log that nodes of release 0.4.0 may read or have written.
 *
 * In 0.4.0, a pattern such as `*.db-*` ignores `app.db-wal` although `app.db` is replicated, which loses
 * commits. Later releases replicate that WAL, but a replica of 0.4.0 would apply the logged pattern and omit
 * the WAL from its directory. Such a pattern is therefore logged with a prefix, with which it matches nothing
 * in 0.4.0.
 *
 * A pattern that 0.4.0 has logged lacks the prefix and retains its old meaning, because the log lacks those
 * journals.
 */
import { splitDatabases } from '../fs/ignore-patterns.js';

const SPARES_JOURNALS = '//journals/';

/** Returns a pattern as the primary logs it. */
export function loggedPattern(pattern: string): string {
  return splitDatabases(pattern).length > 0 ? SPARES_JOURNALS + pattern : pattern;
}

/** The inverse of `loggedPattern`. */
export function plainPattern(pattern: string): string {
  return sparesJournals(pattern) ? pattern.slice(SPARES_JOURNALS.length) : pattern;
}

/** Whether a logged pattern applies to a journal only if its database is ignored too. */
export function sparesJournals(pattern: string): boolean {
  return pattern.startsWith(SPARES_JOURNALS);
}

/**
 * Whether a logged pattern can ignore the journal of a replicated database. Only 0.4.0 logs such a pattern.
 */
export function canIgnoreJournal(pattern: string): boolean {
  return !sparesJournals(pattern) && splitDatabases(pattern).length > 0;
}
