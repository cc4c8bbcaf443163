/**
 * Deliberate mistakes, one switch each, to prove that the simulator and the explorer would see them (docs/reference/mutants.md).
 * Only tests and the laboratory turn them, by `withMutants`; when off, a switch costs the look at a field of a constant object.
 */
export const mutants = {
  /** A Promise is sent, and the local one counts, before its record is on disk. */
  promise_not_durable: false,
  /** An Accepted is sent before its record is on disk. */
  acceptance_not_durable: false,
  /** Accepting does not raise the promise. */
  accept_without_raising: false,
  /** A round promised to the sender itself is refused: `>` instead of `>=`. */
  held_taken_for_below: false,
  /** A round promised to another agent is accepted: `>=` instead of `>`. */
  taken_taken_for_above: false,
  /** The value that most acceptors report is proposed again, not the one of the highest round. */
  most_votes_for_highest_round: false,
  /** A promise reports only the requested entry. */
  promise_for_one_entry: false,
  /** A used round is not recovered after a restart. */
  round_reused_after_restart: false,
  /** A merged vote also covers entries in between that were not accepted. */
  vote_over_a_hole: false,
  /** A vote that arrives twice counts twice. */
  duplicates_counted: false,
  /** An acceptor treats every value that it accepts as chosen. */
  commit_at_acceptor: false,
  /** A Promise for an earlier round counts. */
  stale_promise_counted: false,
  /** A query returns a value that is only accepted. */
  query_from_accepted: false,
  /** Half of the agents are a quorum. */
  quorum_one_short: false,
  /** A new agent leads in round 0 without an election. */
  leader_at_round_zero: false,
  /** Session ids are unique per leader only. */
  sessions_keyed_by_node: false,
  /** The local vote counts before it is on disk. */
  reply_before_fsync: false,
  /** A term continues after a different decree was learned for an entry that it proposed. */
  notice_after_foreign_learn: false,
  /** An entry that was not reported yet is treated as having no acceptance. */
  omitted_read_as_none: false,
  /** A Promise's `length` is read as that of an empty log. */
  length_read_as_empty: false,
  /** Holes are not reported. */
  holes_unreported: false,
  /** An agent keeps leading, or campaigns, while it installs a snapshot. */
  leader_installs: false,
  /** The journal base stores the current summary instead of the summary at that point of the journal. */
  base_of_now: false,
  /** An agent continues after an installed snapshot before the journal base is written. */
  installed_before_base: false,
  /** A snapshot is not flushed before the log is compacted. */
  snapshot_not_durable: false,
  /** A snapshot contains the session table as of the time when the application finished saving. */
  table_of_later: false,
  /** A snapshot omits the floor of each session. */
  floors_not_saved: false,
  /** A snapshot orders sessions by id instead of by last entry. */
  sessions_saved_by_id: false,
  /** The commit index is never journaled. */
  commit_index_not_durable: false,
  /** A response is sent when its entry is chosen although an earlier entry is not. */
  response_before_earlier: false,
  /** A no-op is reported without `noset`. */
  no_op_without_noset: false,
  /** A commit notification applies to acceptances of any round. */
  notice_of_any_round: false,
  /**
   * A value is accepted for an entry with a different chosen value, and the commit notification applies to
   * it.
   */
  accept_over_chosen: false,
  /** A second request with the same number is executed again. */
  duplicate_executed: false,
  /** A different value with a used request number gets the original response. */
  other_value_answered: false,
  /** A resumed session restarts its request numbers at 1. */
  numbers_begin_anew: false,
  /** A leadership check for later reads reuses the previous number. */
  probe_number_reused: false,
  /** A duplicate response to a leadership check counts twice. */
  probe_votes_per_message: false,
  /** A Nack confirms a leadership check. */
  nack_confirms_probe: false,
  /** A new leader serves reads before its inherited entries are committed. */
  inherited_not_awaited: false,
  /** The response to a read is sent before its leadership check completes. */
  unconfirmed_read_answered: false,
  /** A read index request for later reads reuses the previous number. */
  question_number_reused: false,
  /** A leader responds to a read index request without a leadership check. */
  question_unprobed: false,
  /** A read is submitted before the application has reached the read index. */
  read_before_applied: false,
  /** A leader keeps proposing during a transfer and asks its successor to campaign immediately. */
  proposes_while_handing_over: false,
  /** A read response produced in one term is sent after a leadership check of the next term. */
  said_in_earlier_reign: false,
  /** A client whose request was proposed is redirected like one whose request was not. */
  proposed_redirected: false,
  /** An agent that has promised in a new generation of voters also promises in an older one. */
  unfenced: false,
  /** The fence is lost in a crash. */
  fence_not_durable: false,
  /** Two voters may be added or removed at a time. */
  two_voters_at_once: false,
  /** A leader logs a second change of voters without being re-elected after the first. */
  two_changes_in_reign: false,
  /** The votes of a term are counted among the new voters as soon as a change is applied. */
  new_voters_in_old_reign: false,
  /** Of two competing changes, the last one takes effect instead of the first. */
  last_change_counts: false,
  /** An agent promises in a membership that it has not applied. */
  promised_unread: false,
  /** An added member stores its initial membership in a snapshot of an earlier entry. */
  members_of_later: false,
  /** Members on an older release are treated as running this one. */
  releases_taken_for_one: false,
  /** An application responds regardless of its version. */
  any_version_decides: false,
  /** An application of the active version responds regardless of the state that it started from. */
  older_state_answers: false,
  /** A new leader admits requests before it knows the active version. */
  version_unread: false,
  /** A version cutover happens while requests are still admitted. */
  version_taken_in_between: false,
  /** An entry is skipped although an application has executed it. */
  skip_past_executed: false,
  /** A snapshot omits the active version. */
  snapshot_names_no_version: false,
  /** A membership change clears the active version. */
  members_forget_version: false,
  /** A standby version saves its state. */
  waiting_saves: false,
  /** If the responses that clients received are unknown, another version is assumed to match them. */
  unknown_is_alike: false,
  /** A version becomes active as soon as one member has its starting state. */
  state_on_one_disk: false,
  /** A leader opens the large-value transport without checking that all members support it. */
  releases_unasked: false,
  /** A watch is served from local state without a read index from the leader. */
  watch_unconfirmed: false,
  /** An application receives the last logged time instead of the highest. */
  time_goes_back: false,
  /** A leader logs the time of its own clock. */
  own_clock_believed: false,
  /** A snapshot omits the time. */
  time_not_saved: false,
  /** An alarm stays pending after it has fired. */
  own_entry_counts_twice: false,
  /** An alarm entry takes effect regardless of the time. */
  rings_early: false,
  /** An alarm is delivered before the application has responded to all earlier entries. */
  due_before_answers: false,
  /** Pending alarms and calls are not saved with the application's state. */
  wishes_not_saved: false,
  /** Responses that no client waits for are not requested again, although they scheduled actions. */
  silent_entries_unanswered: false,
  /** A voter uses a claim before it has applied the arming entry. */
  claims_unarmed: false,
  /** The tiebreaker stays armed after a change of voters. */
  armed_survives_change: false,
  /** A leader elected by earlier voters arms the tiebreaker. */
  armed_by_old_leader: false,
  /** The former sole voter waits for an arming entry. */
  sole_voter_must_be_armed: false,
  /** A claim request that timed out counts as successful. */
  claim_timeout_is_success: false,
  /** A claim relies on the conditional PUT alone. */
  claim_without_flags: false,
  /** A claimant reads the flag of its peer before it writes its own. */
  flag_read_first: false,
  /** The claim is written without `If-None-Match`. */
  claim_unconditional: false,
  /** The winner deletes the claim and its flag afterwards. */
  claim_deleted: false,
  /** A claim is used in a later generation. */
  claim_outlives_generation: false,
  /** A claim is used although a change of voters is accepted and not applied. */
  claim_ignores_pending_change: false,
  /** A claim term does not propose the accepted entries again. */
  claim_drops_accepted: false,
  /** A claim term logs any change of voters. */
  claim_term_adds_voter: false,
  /** Two voters stay in a generation whose claim is taken. */
  spent_claim_stays: false,
};

export type Mutant = keyof typeof mutants;

export const MUTANTS = Object.keys(mutants) as readonly Mutant[];

/** Runs `act` with one mutant enabled. */
export function withMutant<T>(mutant: Mutant, act: () => T): T {
  return withMutants([mutant], act);
}

/** Runs `act` with these mutants enabled, in addition to any that already are. */
export function withMutants<T>(some: Iterable<Mutant>, act: () => T): T {
  const added = [...some].filter((mutant) => !mutants[mutant]);
  for (const mutant of added) mutants[mutant] = true;
  try {
    return act();
  } finally {
    for (const mutant of added) mutants[mutant] = false;
  }
}
