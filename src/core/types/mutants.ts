/**
 * Deliberate mistakes, one switch each, to prove that the simulator and the explorer would see them (docs/explanation/testing.md).
 * Only tests and the laboratory turn them, by `withMutants`; when off, a switch costs the look at a field of a constant object.
 */
export const mutants = {
  /** A Promise leaves, and the own one counts, before its record is on the disk. */
  promise_not_durable: false,
  /** An Accepted leaves before its record is on the disk. */
  acceptance_not_durable: false,
  /** Accepting does not raise the promise. */
  accept_without_raising: false,
  /** A round promised to its very sender is refused: `>` where `>=` belongs. */
  held_taken_for_below: false,
  /** A round promised to another agent is open: `>=` where `>` belongs. */
  taken_taken_for_above: false,
  /** The value that most acceptors report is proposed again, not the one of the highest round. */
  most_votes_for_highest_round: false,
  /** A promise speaks of its own entry only. */
  promise_for_one_entry: false,
  /** A round is spent without being written down. */
  round_reused_after_restart: false,
  /** A vote for several entries covers those between them that were not accepted. */
  vote_over_a_hole: false,
  /** A vote that arrives twice counts twice. */
  duplicates_counted: false,
  /** An acceptor takes what it accepts for chosen. */
  commit_at_acceptor: false,
  /** A Promise for an earlier round counts. */
  stale_promise_counted: false,
  /** A query is answered from what is merely accepted. */
  query_from_accepted: false,
  /** Half of the agents are a quorum. */
  quorum_one_short: false,
  /** A fresh agent leads at round 0 without asking anybody. */
  leader_at_round_zero: false,
  /** Session ids are unique per leader only. */
  sessions_keyed_by_node: false,
  /** The own vote counts before it is on the disk. */
  reply_before_fsync: false,
  /** A reign goes on after an entry that it proposed was learnt otherwise. */
  notice_after_foreign_learn: false,
  /** An entry that was not reported yet is read as one where nothing was accepted. */
  omitted_read_as_none: false,
  /** A Promise's `length` is read as that of an empty log. */
  length_read_as_empty: false,
  /** Holes are not reported. */
  holes_unreported: false,
  /** An agent that takes over a snapshot leads on, or stands meanwhile. */
  leader_installs: false,
  /** Where a journal begins is written down with what is known now, and not with what was known there. */
  base_of_now: false,
  /** An agent that takes over a snapshot goes on behind it before its journal begins there. */
  installed_before_base: false,
  /** A snapshot isn't flushed, and the log before it is given up. */
  snapshot_not_durable: false,
  /** The session table of a snapshot is that of the moment in which the application has written its state. */
  table_of_later: false,
  /** A snapshot doesn't say up to which number the requests of a session are forgotten. */
  floors_not_saved: false,
  /** A snapshot has sessions in the order of their ids, and not in that of their last entries. */
  sessions_saved_by_id: false,
  /** The commit index is never written down. */
  commit_index_not_durable: false,
  /** A response leaves when its own entry is chosen, though an earlier one is not. */
  response_before_earlier: false,
  /** A no-op is reported without the mark that makes it one. */
  no_op_without_noset: false,
  /** A notice counts for what was accepted at any round. */
  notice_of_any_round: false,
  /** A value is accepted over an entry known to be chosen otherwise, and the notice counts for it. */
  accept_over_chosen: false,
  /** A second request with the same number is executed again. */
  duplicate_executed: false,
  /** Another value under a used number gets the answer to the first one. */
  other_value_answered: false,
  /** A client that goes on with a session is told to number its requests from 1 again. */
  numbers_begin_anew: false,
  /** A probe on behalf of later reads bears the number of the one before it. */
  probe_number_reused: false,
  /** An answer to a probe that arrives twice counts twice. */
  probe_votes_per_message: false,
  /** A Nack to a probe counts for it. */
  nack_confirms_probe: false,
  /** A new leader answers reads before it knows chosen what it has inherited. */
  inherited_not_awaited: false,
  /** What the application has answered is told before its probe is back. */
  unconfirmed_read_answered: false,
  /** A question to the leader on behalf of later reads bears the number of the one before it. */
  question_number_reused: false,
  /** A leader answers such a question at once, without asking whether it still leads. */
  question_unprobed: false,
  /** The application is asked before it has been given what the answer must rest on. */
  read_before_applied: false,
  /** A leader goes on proposing when it hands over, and calls its successor at once. */
  proposes_while_handing_over: false,
  /** What the application has answered for a probe of one reign is told when the next reign's is back. */
  said_in_earlier_reign: false,
  /** A client that waits for the answer to a proposed request is redirected like those whose request was not proposed. */
  proposed_redirected: false,
  /** An agent that has promised among new voters promises among older ones, too. */
  unfenced: false,
  /** That it has promised among new voters is forgotten in a crash. */
  fence_not_durable: false,
  /** Two voters may come or go at a time. */
  two_voters_at_once: false,
  /** A leader logs a second change of voters while it is still elected by those before the first. */
  two_changes_in_reign: false,
  /** As soon as a change of voters is known, the votes of the reign are counted among the new ones. */
  new_voters_in_old_reign: false,
  /** Of two rival changes the last one counts, and not the first. */
  last_change_counts: false,
  /** An agent that is asked among voters that it hasn't read of promises at once. */
  promised_unread: false,
  /** A member that was added saves the members that it began with beside an entry before them. */
  members_of_later: false,
  /** Members of an older release are spoken to as if they were of this one. */
  releases_taken_for_one: false,
  /** An application answers whatever its version is. */
  any_version_decides: false,
  /** An application of the version that decides answers, whatever state it has begun with. */
  older_state_answers: false,
  /** A new leader takes up requests before it has read whether its application's version decides. */
  version_unread: false,
  /** Another version takes over while requests are still taken up. */
  version_taken_in_between: false,
  /** An entry is passed over although an application has executed it. */
  skip_past_executed: false,
  /** A snapshot doesn't say which version of the application decides. */
  snapshot_names_no_version: false,
  /** Members that come and go have the log name no version any more. */
  members_forget_version: false,
  /** An application whose version doesn't decide saves its state. */
  waiting_saves: false,
  /** Where nobody knows what clients were told, another version is taken to answer alike. */
  unknown_is_alike: false,
  /** Another version takes over as soon as one member has the state that it begins with. */
  state_on_one_disk: false,
  /** A leader opens the way for large values without asking whether all members know them. */
  releases_unasked: false,
  /** A watched read is answered from what its node knows, though the leader has not been asked what that must be. */
  watch_unconfirmed: false,
  /** An application is told the time that was logged last, and not the greatest. */
  time_goes_back: false,
  /** The time that a leader logs is that of its own clock. */
  own_clock_believed: false,
  /** A snapshot doesn't say which time it is. */
  time_not_saved: false,
  /** An alarm that has rung stays open. */
  own_entry_counts_twice: false,
  /** An entry about an alarm counts whatever time it is. */
  rings_early: false,
  /** An application hears of an alarm before it has answered all that was logged before. */
  due_before_answers: false,
  /** What an application has wished isn't saved with its state. */
  wishes_not_saved: false,
  /** An application isn't asked again for answers that nobody waits for, although it has wished something with them. */
  silent_entries_unanswered: false,
};

export type Mutant = keyof typeof mutants;

export const MUTANTS = Object.keys(mutants) as readonly Mutant[];

/** Runs `act` with one deliberate mistake in the core. */
export function withMutant<T>(mutant: Mutant, act: () => T): T {
  return withMutants([mutant], act);
}

/** Runs `act` with these mistakes, and those that were there before. */
export function withMutants<T>(some: Iterable<Mutant>, act: () => T): T {
  const added = [...some].filter((mutant) => !mutants[mutant]);
  for (const mutant of added) mutants[mutant] = true;
  try {
    return act();
  } finally {
    for (const mutant of added) mutants[mutant] = false;
  }
}
