import type { Mutant } from '../../mutants/switches.js';

/**
 * The mutants whose violations a reader can trigger interactively. The others require snapshots, reads or
 * membership changes, and can be enabled by a scenario.
 */
export const MUTANT_DESCRIPTIONS: Readonly<Partial<Record<Mutant, string>>> = {
  promise_not_durable: 'A Promise is sent before it is on disk',
  acceptance_not_durable: 'An Accepted is sent before the value is on disk',
  reply_before_fsync: 'A leader counts its own vote before it is on disk',
  quorum_one_short: 'A quorum is one vote short of a majority',
  duplicates_counted: 'A duplicated reply counts twice',
  commit_at_acceptor: 'A node treats an accepted value as chosen',
  leader_at_round_zero: 'A leader starts in round 0 without collecting promises',
  most_votes_for_highest_round:
    'A new leader proposes the most common value instead of the one with the highest round',
  accept_without_raising: 'Accepting a value does not raise the promised round',
  round_reused_after_restart: 'A node reuses its last round after a restart',
  stale_promise_counted: 'A promise for an earlier round counts',
  promise_for_one_entry: 'A promise reports only one entry',
  length_read_as_empty: 'A new leader treats the logs of other nodes as empty',
  vote_over_a_hole: 'A vote for several entries also covers the holes between them',
  notice_of_any_round: 'A commit notification also commits values accepted in older rounds',
  notice_after_foreign_learn: 'A leader continues after another value was chosen for one of its entries',
  duplicate_executed: 'A retried request is executed twice',
  sessions_keyed_by_node: 'Two leaders assign the same session id to two clients',
};
