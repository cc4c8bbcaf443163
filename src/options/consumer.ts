/**
 * A node's log has one consumer: the user's application (`--app`), or paxosd's own replica of a program's files
 * (`--keep`). Both use the application protocol. `Consumer` lists every way in which the node treats them
 * differently, so no other code of the node asks for the mode.
 */
import type { AgentOptions } from './options.js';

export interface Consumer {
  /** Names it in a message. */
  readonly subject: string;
  /** Whether operators upgrade and roll it back, so that its versions are tracked and rolled out. */
  readonly has_versions: boolean;
  /** Whether each of its snapshots is checked for being unfinished. */
  readonly needs_snapshot_check: boolean;
  /** Whether clients wait for it, so that the leader paces its proposals and a backlog is a problem. */
  readonly serves_clients: boolean;
  /** Whether it verifies each entry itself, so that its responses are rarely compared with the leader's. */
  readonly verifies_entries: boolean;
  /** Whether its values may name attachments. */
  readonly has_attachments: boolean;
  /** Whether the response to a read depends only on the log, so that it can be reused until the log grows. */
  readonly has_repeatable_reads: boolean;
  /** For how many intervals a follower may extend a batch of entries while the log grows. */
  readonly batch_intervals: number;
  /** How long one step may make no progress; undefined if `--start-timeout-ms` applies. */
  readonly step_timeout_ms: number | undefined;
  /** The remedy if it crashes repeatedly; undefined for the usual one, to fix it or skip the entry. */
  readonly crash_advice: string | undefined;
}

export const APPLICATION: Consumer = {
  subject: 'the application',
  has_versions: true,
  needs_snapshot_check: true,
  serves_clients: true,
  verifies_entries: false,
  has_attachments: false,
  has_repeatable_reads: false,
  batch_intervals: 1,
  step_timeout_ms: undefined,
  crash_advice: undefined,
};

export const REPLICA: Consumer = {
  // A reader would take "the application" for the program.
  subject: 'the replica process',
  has_versions: false,
  needs_snapshot_check: false,
  serves_clients: false,
  verifies_entries: true,
  has_attachments: true,
  has_repeatable_reads: true,
  // The promotion of a node is the last entry until that node has applied it, so it waits for two at most.
  batch_intervals: 5,
  // `--start-timeout-ms` is the program's. On a slow disk, the replica process may flush for a long time.
  step_timeout_ms: 600_000,
  // Its entries must not be skipped, and a crash has a local cause.
  crash_advice: 'Check the free space in the data directory',
};

/** Only the members of a cluster with a managed program write to the log themselves. */
export function consumerOf({ members_write }: Pick<AgentOptions, 'members_write'>): Consumer {
  return members_write === true ? REPLICA : APPLICATION;
}
