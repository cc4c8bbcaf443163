import type { Mutant } from '../../core/types/mutants.js';

/**
 * The mutants whose violations a reader can trigger interactively. The others require snapshots, reads or
 * membership changes, and can be enabled by a scenario.
 */
export const MUTANT_DESCRIPTIONS: Readonly<Partial<Record<Mutant, string>>> = {
  promise_not_durable: 'A promise is given before it is on the disk',
  acceptance_not_durable: 'An acceptance is told before it is on the disk',
  reply_before_fsync: 'A leader counts its own vote before it is on its disk',
  quorum_one_short: 'Half of the nodes pass for a majority',
  duplicates_counted: 'An answer that arrives twice counts twice',
  commit_at_acceptor: 'What a node accepts, it takes for chosen',
  leader_at_round_zero: 'A leader begins at round 0 without asking anybody',
  most_votes_for_highest_round: 'A new leader proposes what most nodes hold, not what has the highest round',
  accept_without_raising: 'A node that accepts at a round doesn’t promise that round',
  round_reused_after_restart: 'After a restart a node uses its last round again',
  stale_promise_counted: 'A promise for an earlier round counts',
  promise_for_one_entry: 'A promise tells of one entry only',
  length_read_as_empty: 'A new leader takes the logs of others for empty',
  vote_over_a_hole: 'A vote for several entries covers those between them, too',
  notice_of_any_round: 'What a node accepted long ago passes for what the leader says is chosen',
  notice_after_foreign_learn: 'A leader goes on although an entry of its own was chosen otherwise',
  duplicate_executed: 'A request that comes again is logged again',
  sessions_keyed_by_node: 'Two leaders give the same session to two clients',
};
