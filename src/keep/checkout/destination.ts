/**
 * Decides what happens to a file that must leave the program's directory. This is the only place that does:
 * `Checkout`, `DatabaseCheckout` and `RetiredFiles` gather the facts, call `destinationOf`, and move the file.
 *
 * Such a file usually has only the unacknowledged writes of a former primary, which no client has seen. But it
 * may be a user's only copy. Deleting every one would destroy data, and retaining every one would fill the
 * disk, because each failover can leave some.
 *
 * Invariants:
 *
 * - A file is deleted only if it has no data, or only data that the log has.
 * - A file is discarded, and thus deleted later, only if it changed while this node was watching, and the log
 *   has or had a version of it.
 * - In doubt, a file is retained until the user deletes it.
 */

/** `set-aside` is `before-N`. Only the user deletes from it, or from `unreplicated`. */
export type Destination = 'delete' | 'discarded' | 'unreplicated' | 'set-aside';

export type Contents =
  /** A SQLite database or its WAL, if another process has written to that WAL (foreign-commits.ts). */
  | 'foreign-commit'
  /** A special file, or shared memory that is rebuilt. */
  | 'no-data'
  /** Proven to be contents that the log has or had. */
  | 'replicated'
  | 'unproven';

export type Provenance =
  /** The directory marker covers its last change, and that of each directory above it. */
  | 'watched'
  | 'unwatched'
  /** It matches an ignore pattern, so it was never replicated, whenever it changed. */
  | 'ignored'
  /** The checkout cannot tell where it came from. */
  | 'unknown';

/** One name of the directory. */
export interface FileFacts {
  readonly kind: 'file';
  readonly contents: Contents;
  readonly provenance: Provenance;
  /**
   * Whether `--keep FILE` has set databases aside under such a name. With that flag, the path was private and
   * never replicated, so the marker proves nothing about it.
   */
  readonly has_reserved_name: boolean;
  /** Whether it changed, or a directory above it was moved in, after the last replicated cut. */
  readonly is_after_last_cut: boolean;
  /** Whether the store has a regular file at its path; for a journal, at the path of its database. */
  readonly is_in_store: boolean;
}

/** A file that was replaced while another process had it open, once that process has closed it. */
export interface RetiredFacts {
  readonly kind: 'retired';
  readonly contents: Exclude<Contents, 'foreign-commit'>;
}

export type Facts = FileFacts | RetiredFacts;

const DESTINATIONS = {
  'foreign-commit': 'set-aside',
  'no-data': 'delete',
  replicated: 'delete',
  retired: 'unreplicated',
  'unknown-origin': 'set-aside',
  unwatched: 'set-aside',
  ignored: 'set-aside',
  'reserved-name': 'set-aside',
  settled: 'discarded',
  superseded: 'discarded',
  'new-file': 'unreplicated',
} as const satisfies Record<string, Destination>;

export type Reason = keyof typeof DESTINATIONS;

export interface Decision {
  readonly destination: Destination;
  readonly reason: Reason;
}

export function destinationOf(facts: Facts): Decision {
  const reason = reasonOf(facts);
  return { destination: DESTINATIONS[reason], reason };
}

function reasonOf(facts: Facts): Reason {
  if (facts.contents === 'foreign-commit') return 'foreign-commit';
  if (facts.contents === 'no-data') return 'no-data';
  if (facts.contents === 'replicated') return 'replicated';

  // From here on, the file may have bytes that the log lacks. These may be a user's.
  if (facts.kind === 'retired') return 'retired';
  if (facts.provenance === 'unknown') return 'unknown-origin';
  if (facts.provenance === 'unwatched') return 'unwatched';
  if (facts.provenance === 'ignored') return 'ignored';
  if (facts.has_reserved_name) return 'reserved-name';

  // The program or the checkout wrote it, so the log has all of its acknowledged writes.
  if (!facts.is_after_last_cut) return 'settled';
  if (facts.is_in_store) return 'superseded';

  // The log may never have had it, and a user may have moved it in just before or after a crash.
  return 'new-file';
}
