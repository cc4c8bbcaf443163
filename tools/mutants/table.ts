/** The deliberate bugs that the tests must detect. README.md explains how to add and update a row. */
import { AUDIT_MUTANTS } from './audits.js';
import { CHECKPOINT_MUTANTS } from './checkpoints.js';
import { DIRECTORY_MUTANTS } from './directory.js';
import { REPLICATION_MUTANTS } from './replication.js';
import type { Row } from './row.js';

/** Bugs in consensus, storage, applications and the tiebreaker. Scenario files refer to these names. */
export const PROTOCOL_MUTANTS = {
  promise_not_durable: [
    'A Promise is sent, and the local one counts, before its record is on disk.',
    ['core/types/durability', 'case MessageType.Promise:', "$& if ($on) return 'nothing';"],
    ['core/safety/proposer', 'own <= agent.journal.durable', '($on || $&)'],
  ],
  acceptance_not_durable: [
    'An Accepted is sent before its record is on disk.',
    ['core/types/durability', 'case MessageType.Accepted:', "$& if ($on) return 'nothing';"],
  ],
  accept_without_raising: [
    'Accepting does not raise the promise.',
    ['core/safety/acceptor', ') acceptor.promised = { round: acceptance', '&& !$on $&'],
  ],
  held_taken_for_below: [
    'A round promised to the sender itself is refused: `>` instead of `>=`.',
    ['core/types/round', "'held' :", "$on ? 'below' : $&"],
  ],
  taken_taken_for_above: [
    'A round promised to another agent is accepted: `>=` instead of `>`.',
    ['core/types/round', "'held' :", "$& $on ? 'held' :"],
  ],
  most_votes_for_highest_round: [
    'The value that most acceptors report is proposed again, not the one of the highest round.',
    [
      'core/safety/proposer',
      'let best',
      `if ($on) {
          const counts = new Map<string, { decree: Decree; votes: number }>();
          for (const { values } of candidate.reports.values()) {
            const reported = values.get(entry);
            if (reported === undefined || !outranks(reported.round, NO_ROUND)) continue;
            const decree = decreeOf(reported.request, reported.value);
            const key = JSON.stringify(decree);
            counts.set(key, { decree, votes: (counts.get(key)?.votes ?? 0) + 1 });
          }
          return [...counts.values()].sort((a, b) => b.votes - a.votes)[0]?.decree ?? NO_OP;
        } $&`,
    ],
  ],
  promise_for_one_entry: [
    'A promise reports only the requested entry.',
    ['core/safety/acceptor', 'acceptor; const send', '$on ? { length: 0 } : $&'],
  ],
  round_reused_after_restart: [
    'A used round is not recovered after a restart.',
    ['core/safety/recovery', "case 'used':", '$& if ($on) return;'],
  ],
  vote_over_a_hole: [
    'A cumulative vote also covers entries in between that were not accepted.',
    ['core/state/outbox', 'earlier.owner !== leader)', '$& if (!$on || earlier !== undefined)'],
  ],
  vote_over_a_round: [
    'A cumulative vote also covers entries that were accepted in another round, from another leader.',
    ['core/state/outbox', 'break;', 'if (!$on || earlier === undefined) $&'],
  ],
  vote_omits_by_bytes: [
    'A vote omits a value that is long in bytes, but not in characters.',
    ['core/types/value', 'textOf(value).length > limit', '$on || $&'],
  ],
  repeated_in_transit: [
    'A message is written again to the connection that still holds it.',
    ['net/agents/agent-transport', 'if (may_be_repeated', '$& && !$on'],
  ],
  arrival_unnoticed: [
    'A proposal is never repeated on the connection that has delivered it, although its vote may be lost.',
    [
      'net/agents/large-value-sender',
      'this.#isBusy(now_ms) && this.#in_transit.holds(',
      '($on && this.#end !== undefined) || $&',
    ],
  ],
  closed_connection_holds: [
    'The messages that were lost with a connection still count as in transit.',
    [
      'net/agents/large-value-sender',
      'const LINE_FEED',
      'const lost = new WeakMap<object, MessagesInTransit>(); $&',
    ],
    [
      'net/agents/large-value-sender',
      'this.#end?.destroy();',
      '$& if ($on && this.#end) lost.set(this, this.#in_transit);',
    ],
    [
      'net/agents/large-value-sender',
      'entry: number, now_ms: number): boolean { return',
      '$& lost.get(this)?.holds(type, round, entry) === true ||',
    ],
  ],
  count_outlives_connection: [
    'The byte count of a replaced connection acknowledges the data of the new one.',
    ['net/agents/large-value-receiver', 'const NEWLINE', 'const counts = new WeakMap<object, number>(); $&'],
    [
      'net/agents/large-value-receiver',
      'this.#received_bytes += chunk.length;',
      `if ($on) this.#received_bytes = counts.get(this.#options) ?? 0;
        $& counts.set(this.#options, this.#received_bytes);`,
    ],
  ],
  fetches_in_transit: [
    "A follower fetches the entries that the leader's connection is delivering.",
    ['driver/transit', 'election.leader !== undefined', '!$on && $&'],
  ],
  hole_never_fetched: [
    "A follower fetches nothing while the leader's connection is busy, even if that has passed a missing entry.",
    ['net/agents/agent-transport', 'peer.streamed_entry < entry', '($on || $&)'],
  ],
  transit_is_a_stall: [
    'A leader steps down although its oldest proposal is still in transit.',
    ['driver/transit', "timer === 'progress'", '!$on && $&'],
  ],
  repeats_are_progress: [
    'A leader that receives no votes does not step down while its retransmissions are in transit.',
    ['net/agents/large-value-sender', 'repeats < AWAITED_TRANSMISSIONS', '($on || $&)'],
  ],
  lagging_leader_stays: [
    'A voter that lags campaigns like any other, and as the leader fetches the log however long that takes.',
    ['core/liveness/election', 'is_behind ? 2', '!$on && $&'],
    ['core/leadership', 'election.shouldYield(agent)', '!$on && $&'],
  ],
  chosen_backlog_retained: [
    'The open proposals wait behind the chosen ones in the connection to a voter that has become necessary.',
    ['driver/transit', 'expectsQuorum(state, isUnhindered)', '$on || $&'],
  ],
  outdated_fetch_continues: [
    'A catch-up stream continues far below the commit index.',
    ['driver/driver', 'now_ms - this.#fetch_outdated_ms >= MAX_OUTDATED_FETCH_MS', '!$on && $&'],
  ],
  interval_without_back_off: [
    'The retransmission interval stays short while nothing is chosen.',
    ['driver/retransmission-interval', 'this.#last?.committed === learner.committed', '!$on && $&'],
  ],
  interval_short_when_idle: [
    'An idle leader keeps the measured retransmission interval.',
    ['driver/retransmission-interval', '.size ?? 0) === 0', '$& && !($on && this.#mean_ms !== undefined)'],
    ['driver/retransmission-interval', ': usual_ms;', '$& if ($on) return usual_ms;'],
  ],
  duplicates_counted: [
    'A vote that arrives twice counts twice.',
    ['core/safety/proposer', '', "import { MAX_AGENTS as BITS } from '../types/limits.js';"],
    [
      'core/safety/proposer',
      'withVoteOf(proposal.votes',
      `$on && hasVoteOf(proposal.votes, electorate, voter)
          ? ((proposal.votes | (proposal.votes + 1)) % 2 ** BITS) as typeof NO_VOTES : $&`,
    ],
  ],
  commit_at_acceptor: [
    'An acceptor treats every value that it accepts as chosen.',
    ['core/safety/acceptor', '', "import { learnChosen } from './learner.js';"],
    [
      'core/safety/acceptor',
      'markIfNotified(agent, entry);',
      '$& if ($on) learnChosen(agent.learner, entry, decree);',
    ],
  ],
  stale_promise_counted: [
    'A Promise for an earlier round counts.',
    ['core/safety/proposer', '|| candidate.round !== m.round', '$& && !$on'],
  ],
  query_from_accepted: [
    'A query returns a value that is only accepted.',
    [
      'core/clients/responses',
      'if (!isCommitted(agent, entry)) {',
      `const accepted = $on && agent.acceptor.accepted.get(entry);
        if (accepted) return respond(agent, out, connection.name, request, entry, accepted.decree.value); $&`,
    ],
  ],
  quorum_one_short: [
    'Half of the agents are a quorum.',
    ['core/types/quorum', '/ 2) + 1', '$& - ($on ? 1 : 0)'],
  ],
  leader_at_round_zero: [
    'A new agent leads in round 0 without an election.',
    ['core/safety/proposer', 'nextOwnRound(', '$on && seen === NO_ROUND ? (0 as Round) : $&'],
    [
      'core/safety/proposer',
      'complete: NO_VOTES,',
      '$& ...($on && seen === NO_ROUND && { complete: (2 ** voters.length - 1) as typeof NO_VOTES }),',
    ],
  ],
  sessions_keyed_by_node: [
    'Session ids are unique per leader only.',
    ['core/clients/clients', '* CLIENT_IDS_PER_ROUND', '$& * ($on ? 0 : 1)'],
  ],
  reply_before_fsync: [
    'The local vote counts before it is on disk.',
    [
      'core/safety/proposer',
      'as Position, round, entry });',
      `$& const early = $on && term.in_flight.get(entry);
        if (early) countVote(agent, term, entry, early, agent.config.self);`,
    ],
  ],
  notice_after_foreign_learn: [
    'A term continues after a different decree was learned for an entry that it proposed.',
    ['core/safety/proposer', 'proposal.decree, decree)) return', '$& $on ||'],
  ],
  omitted_read_as_none: [
    'An entry that was not reported yet is treated as having no acceptance.',
    ['core/safety/proposer', '>= known.length', '$& || $on'],
  ],
  length_read_as_empty: [
    "A Promise's `length` is read as that of an empty log.",
    ['core/safety/proposer', 'max(reported.length,', '$& $on ? 0 :'],
  ],
  holes_unreported: [
    'Holes are not reported.',
    ['core/safety/acceptor', 'send(entryOf(e)', 'if ($on && reported.round === NO_ROUND) continue; $&'],
  ],
  leader_installs: [
    'An agent keeps leading, or campaigns, while it installs a snapshot.',
    ['core/agent', 'if (agent.catchup.installs', '$& && !$on'],
    ['core/leadership', '&& candidate === undefined', '$& || $on'],
  ],
  base_of_now: [
    'The journal base stores the current summary instead of the summary at that point of the journal.',
    ['journal/journal', '...new_base,', '$& ...($on && { before: this.contents.summary }),'],
  ],
  installed_before_base: [
    'An agent continues after an installed snapshot before the journal base is written.',
    [
      'driver/install-snapshot',
      'await journal.compact(',
      "if ($on) dispatch({ type: 'installed', snapshot }); $&",
    ],
  ],
  snapshot_not_durable: [
    'A snapshot is not flushed before the log is compacted.',
    ['snapshots/files', 'await file.sync()', 'if (!$on) $&'],
  ],
  table_of_later: [
    'A snapshot contains the session table as of the time when the application finished saving.',
    [
      'cluster/snapshots/snapshot-scheduler',
      '',
      "import { saveTable } from '../../core/collections/sessions.js';",
    ],
    [
      'cluster/snapshots/snapshot-scheduler',
      '...snapshot,',
      '$& ...($on && saveTable(state.learner.sessions)),',
    ],
  ],
  floors_not_saved: [
    'A snapshot omits the floor of each session.',
    ['core/collections/sessions', 'yield { id, floor,', '$& ...($on && { floor: -1 }),'],
  ],
  sessions_saved_by_id: [
    'A snapshot orders sessions by id instead of by last entry.',
    ['core/collections/sessions', '= [...table.sessions]', '$&.sort(([a], [b]) => ($on ? a - b : 0))'],
  ],
  keys_not_saved: [
    'A snapshot omits the keyed requests.',
    ['core/collections/sessions', 'saveKeys(table.keys)', '$on ? [] : $&'],
  ],
  compacted_key_matches_any_value: [
    'A key whose entry is compacted gets the original response, whatever its value.',
    ['core/clients/responses', 'if (is_reused', '$& && !$on'],
  ],
  keys_before_format: [
    'A keyed request is proposed before the log has the format that allows it.',
    ['core/clients/keyed-requests', 'learner.sessions.keys === undefined', '$& && !$on'],
  ],
  commit_index_not_durable: [
    'The commit index is never journaled.',
    ['core/state/outbox', '=== learner.recorded', '$& || $on'],
  ],
  response_before_earlier: [
    'A response is sent when its entry is chosen although an earlier entry is not.',
    [
      'core/clients/responses',
      '',
      `export function respondTooEarly(agent: ResponseContext, out: Outbox): void {
          for (const [entry, waiters] of [...agent.clients.answers.waiters]) {
            const decree = chosenDecree(agent, entry);
            if (decree === undefined) continue;
            agent.clients.answers.waiters.delete(entry);
            for (const { connection, requested } of waiters)
              respond(agent, out, connection, requestOf(requested), entry, decree.value);
          }
        }`,
    ],
    ['core/agent', '', "import { respondTooEarly } from './clients/responses.js';"],
    ['core/agent', 'proposeInherited(agent, out);', '$& if ($on) respondTooEarly(agent, out);'],
  ],
  no_op_without_noset: [
    'A no-op is reported without `noset`.',
    ['core/safety/acceptor', 'request: { id, no, noset', '$&: noset && !$on'],
  ],
  notice_of_any_round: [
    'A commit notification applies to acceptances of any round.',
    ['core/safety/learner', '!is_covered', '$& && !$on'],
  ],
  accept_over_chosen: [
    'A value is accepted for an entry that has a different chosen value.',
    ['core/safety/acceptor', '&& !isChosen(', '&& !$on $&'],
  ],
  duplicate_executed: [
    'A second request with the same number is executed again.',
    ['core/collections/sessions', "!== 'new'", '$& && !$on'],
  ],
  other_value_answered: [
    'A different value with a used request number gets the original response.',
    ['core/clients/responses', 'sameDecree(requested, executed)', '$on || $&'],
    ['core/clients/responses', '|| sameDecree(', '|| $on $&'],
  ],
  numbers_begin_anew: [
    'A resumed session restarts its request numbers at 1.',
    ['core/clients/numbers', 'const { proposed', 'if ($on) return requestNumber(1); $&'],
  ],
  probe_number_reused: [
    'A leadership check for later reads reuses the previous number.',
    ['core/clients/reads', 'reads.checks++', 'if (!$on) $&'],
  ],
  probe_confirms_later: [
    'A response to a leadership check also confirms the later checks that are in flight.',
    ['core/clients/reads', 'check.entry <= entry', '($on || $&)'],
  ],
  probe_votes_per_message: [
    'A duplicate response to a leadership check counts twice.',
    ['core/clients/reads', '', "import { MAX_AGENTS as BITS } from '../types/limits.js';"],
    [
      'core/clients/reads',
      'check.votes =',
      '$& $on ? ((check.votes | (check.votes + 1)) % 2 ** BITS) as Voters :',
    ],
  ],
  nack_confirms_probe: [
    'A Nack confirms a leadership check.',
    [
      'core/agent',
      'm: Nack): void {',
      '$& if ($on && isLeadershipCheck(m.entry)) return reads.onCheckResponse(agent, from, m);',
    ],
  ],
  inherited_not_awaited: [
    'A new leader serves reads before its inherited entries are committed.',
    ['core/clients/reads', 'finalIndexOf(term)', '$on ? 0 : $&'],
  ],
  unconfirmed_read_answered: [
    'The response to a read is sent before its leadership check completes.',
    [
      'core/clients/reads',
      'if (early !== undefined)',
      '$& if ($on) respondToRead(agent, out, early, answer); else',
    ],
  ],
  question_number_reused: [
    'A read index request for later reads reuses the previous number.',
    ['core/clients/read-index', 'reads.read_index_requests++', 'if (!$on) $&'],
  ],
  question_unprobed: [
    'A leader responds to a read index request without a leadership check.',
    [
      'core/clients/read-index',
      'agent.clients.reads.follower_requests.set(',
      'if ($on) return sendReadIndex(agent, out, from, no); $&',
    ],
  ],
  read_before_applied: [
    'A read is submitted before the application has reached the read index.',
    ['core/clients/reads', "'read', index,", '$& ...($on && { index: entryOf(0) }),'],
  ],
  proposes_while_handing_over: [
    'A leader keeps proposing during a transfer and asks its successor to campaign immediately.',
    ['core/handover', ') finish(', '|| $on $&'],
    ['core/clients/system-entries', 'isHandingOver(agent);', '!$on && $&'],
    ['core/clients/system-entries', 'isHandingOver(agent))', '!$on && $&'],
  ],
  said_in_earlier_reign: [
    'A read response produced in one term is sent after a leadership check of the next term.',
    ['core/clients/reads', '({ ...read, ticket', '$on ? read : $&'],
  ],
  proposed_redirected: [
    'A client whose request was proposed is redirected like one whose request was not.',
    [
      'core/clients/clients',
      'Kept[] = queue.splice(0);',
      `$& if ($on) {
          const { waiters } = agent.clients.answers;
          for (const waiter of [...waiters.values()].flat()) requested.push({ ...waiter, decree: waiter.requested });
          waiters.clear();
        }`,
    ],
  ],
  unfenced: [
    'An agent that has promised in a new generation of voters also promises in an older one.',
    ['core/safety/acceptor', '< fence', '$& && !$on'],
  ],
  fence_not_durable: [
    'The fence is lost in a crash.',
    ['core/safety/acceptor', 'generation === 0', '$& || $on'],
  ],
  two_voters_at_once: [
    'Two voters may be added or removed at a time.',
    ['core/types/membership', 'changes > 1', '$& && !$on'],
  ],
  two_changes_in_reign: [
    'A leader logs a second change of voters without being re-elected after the first.',
    ['core/safety/proposer', '|| is_outdated', '$& && !$on'],
  ],
  new_voters_in_old_reign: [
    'The votes of a term are counted among the new voters as soon as a change is applied.',
    ['core/safety/proposer', 'term; proposal.votes', '$on ? { electorate: agent.learner.membership } : $&'],
  ],
  last_change_counts: [
    'Of two competing changes, the last one takes effect instead of the first.',
    ['core/safety/learner', 'isNext(learner, no)', '$& || ($on && no === learner.configured)'],
    ['core/safety/learner', 'no > membership.no', '$& || ($on && no === learner.configured)'],
  ],
  promised_unread: [
    'An agent promises in a membership that it has not applied.',
    ['core/agent', '> learner.membership.generation', '$& && !$on'],
  ],
  members_of_later: [
    'An added member stores its initial membership in a snapshot of an earlier entry.',
    ['core/agent', 'joined.no > 0', '$& && !$on'],
  ],
  releases_taken_for_one: [
    'Basic members are treated as supporting snapshots and large values.',
    ['core/state/basic-members', 'includes(agent) === true', '$& && !$on'],
  ],
  any_version_decides: [
    'An application responds regardless of its version.',
    ['core/types/app-version', 'own === undefined', '$& || $on'],
  ],
  older_state_answers: [
    'An application of the active version responds regardless of the state that it started from.',
    ['core/types/app-version', 'state === from', '$& || $on'],
  ],
  version_unread: [
    'A new leader admits requests before it knows the active version.',
    ['core/state/versions', 'return !config.has_app', '$& || $on'],
  ],
  version_taken_in_between: [
    'A version cutover happens while requests are still admitted.',
    ['core/handover', 'return app.from === undefined || isQuiesced(agent)', '$& || $on'],
  ],
  skip_past_executed: [
    'An entry is skipped although an application has executed it.',
    ['core/handover', '&& hasExecuted(', '&& !$on $&'],
  ],
  snapshot_names_no_version: [
    'A snapshot omits the active version.',
    ['core/safety/installation', '...(skips.length', '...($on && { active_version: undefined }), $&'],
  ],
  members_forget_version: [
    'A membership change clears the active version.',
    ['core/safety/learner', '...app, at: entry };', '$& else if ($on) learner.active_version = undefined;'],
  ],
  waiting_saves: [
    'A standby version saves its state.',
    [
      'app/runtime/child-application',
      'return !this.is_standby && !this.#is_doubted',
      'if ($on) return !this.#is_doubted; $&',
    ],
  ],
  unknown_is_alike: [
    'If the responses that clients received are unknown, another version is assumed to match them.',
    ['app/common/evidence', 'entry >= (frontier ?? Infinity)', '$& || $on'],
  ],
  state_on_one_disk: [
    'A version becomes active as soon as one member has its starting state.',
    ['app/upgrade/cutover', 'quorumSize(voters.length)', '($on ? 1 : $&)'],
  ],
  absent_report_counts: [
    'The last report of an unreachable voter limits the responses that it has sent.',
    ['app/common/evidence', 'if (!is_reachable', '$& && !$on'],
  ],
  earlier_report_counts: [
    'So does a report from an earlier term.',
    ['app/common/evidence', 'if (!is_current', '$& && !$on'],
  ],
  replay_confirms_reads: [
    'A replay with matching responses to writes is assumed to leave reads unchanged.',
    ['app/common/evidence', 'loads && reads', '!$on && $&'],
  ],
  follower_exits_early: [
    'A stopping follower exits before the leader has closed the active version.',
    ['app/upgrade/stop', '!is_replaceable && isNeededForClose', '!$on && $&'],
  ],
  admits_after_close: [
    'A leader admits requests while it closes the active version.',
    [
      'app/upgrade/close',
      "{ type: 'pause', is_final: state.stop !== undefined }",
      "$on ? { type: 'resume' } : $&",
    ],
    ['app/upgrade/close', 'const is_drained =', '$& $on ||'],
  ],
  final_snapshot_on_one_disk: [
    'A stopping leader does not wait for copies of its final snapshot.',
    ['app/upgrade/close', 'view.closes && is_awaited', '!$on && $&'],
  ],
  step_down_ends_save: [
    'A step-down ends the application during its final save.',
    ['app/upgrade/state-machine', 'is_needed && !isSuperseded(view)', '!$on && $&'],
  ],
  stop_without_limit: [
    'A stopping node waits for a crashed peer beyond its time limit.',
    ['app/upgrade/state-machine', 'view.now_ms >= stop.until_ms', '!$on && $&'],
  ],
  stop_never_ends: [
    'A stopping follower waits although it has the final snapshot.',
    ['app/upgrade/stop', 'return !has_copy', '$& || $on'],
  ],
  successor_unscanned: [
    'A stopping leader transfers leadership to a node that has not scanned its files.',
    ['app/upgrade/stop', 'const successor = has_version', '$& && !$on'],
  ],
  stop_unconfirmed: [
    'A stopping node relies on a voter that has not heard of its stop, and may be stopping too.',
    [
      'app/upgrade/stop',
      'return voters.length >= view.needed_voters',
      'if ($on && staying(view).length >= view.needed_voters) return staying(view); $&',
    ],
  ],
  closes_despite_successor: [
    'A stopping leader makes clients wait for a snapshot although a successor stays.',
    ['app/upgrade/stop', 'if (stop.transferred_in === round', '$& || $on'],
  ],
  admits_before_start: [
    'A leader logs requests before a process of its application has started.',
    ['core/clients/system-entries', 'if (awaitsProcess(agent)', '$& && !$on'],
  ],
  activation_stays_hidden: [
    'A new leader serves clients although a voter that has not reported may hold an activation.',
    ['core/safety/proposer', 'return has_versions &&', '$& !$on &&'],
  ],
  claim_ignores_activation: [
    'The winner of a claim serves clients although its peer may hold an activation.',
    ['core/safety/proposer', 'const has_silent_voter = electorate.is_claim === true', '$& && !$on'],
  ],
  stale_reads_unguarded: [
    'A node that has returned to the active version serves stale reads without asking the leader.',
    ['app/upgrade/read-guard', 'const { last_response } =', 'if ($on) return true; $&'],
  ],
  candidate_index_adopted: [
    'A node that has crashed takes its unanswered index from the greeting of a candidate.',
    [
      'app/upgrade/versions',
      'const may_request =',
      'if ($on && from === state.election.leader && unanswered_from !== undefined) state.clients.reads.first_index ??= peer.committed; $&',
    ],
  ],
  index_unrequested: [
    'A node that has crashed requests no read index, and so does not learn its unanswered index.',
    ['app/upgrade/versions', 'if (may_request &&', '$& !$on &&'],
  ],
  learners_unconsulted: [
    'A new version may change entries whose results a learner has shown to a reader.',
    ['app/upgrade/versions', 'application.features.serves_reads !== true', '$& || $on'],
  ],
  done_saves_nothing: [
    'A node exits on Done without closing the active version.',
    ['server/leave', "if (request === 'done')", "if ($on && request === 'done') return; $&"],
  ],
  named_files_unscanned: [
    'With --app-version, the snapshot test restarts the application although its files were replaced.',
    ['app/runtime/runner/version-watch', 'return digest === undefined ||', 'if ($on) return false; $&'],
  ],
  responses_before_name: [
    'An application responds before the log names its version.',
    ['app/upgrade/first-version', 'version === undefined || is_unsupported', '$on || $&'],
  ],
  name_needs_agreement: [
    'The first version is named only if all voters run it.',
    ['app/upgrade/first-version', 'if (!view.has_versions', '$& || $on'],
  ],
  name_is_final_at_once: [
    'A cluster that has served without a named version keeps the states of all its nodes.',
    ['app/upgrade/first-version', '!may_have_executed ||', '$on || $&'],
  ],
  start_unmarked: [
    'An inactive version starts before its files are marked as foreign.',
    ['app/runtime/file-guard', 'const record = ', 'if ($on) return; $&'],
  ],
  standby_unmarked: [
    'A replaced version continues as a standby, and its files stay trusted.',
    ['app/runtime/file-guard', "use === 'standby' &&", '!$on && $&'],
    ['app/runtime/file-guard', 'this.#before_start = before;', '$& if ($on) return;'],
  ],
  load_trusted_early: [
    'The files are trusted as soon as a load begins.',
    [
      'app/runtime/file-guard',
      "use === 'serving' &&",
      "($on && use === 'loading' && files !== 'trusted') || $&",
    ],
  ],
  foreign_files_resume: [
    'There is no first snapshot, and without one an application resumes from foreign files.',
    ['cluster/snapshots/snapshot-scheduler', 'return has_version &&', '$& !$on &&'],
    ['app/runtime/resume', 'if (!has_versions', '$& || $on'],
    ['app/audit/audits', 'note.has_borrowed || snapshots.newest === 0', '$& && !$on'],
  ],
  ...CHECKPOINT_MUTANTS,
  ...AUDIT_MUTANTS,
  every_hang_steps_down: [
    'A leader steps down at each slow entry of a replay.',
    ['app/runtime/app-failures', 'this.#hung_at !== undefined', '!$on && $&'],
  ],
  close_never_rewinds: [
    'A close does not save the state before an entry that hangs.',
    ['app/upgrade/close', 'const is_endless =', '$& !$on &&'],
  ],
  hang_needs_progress: [
    'A close does not save before a hang if the application has buffered the responses before it.',
    [
      'app/runtime/child-application',
      'done === undefined || busy !== undefined',
      '$& || ($on && answered > done)',
    ],
  ],
  successor_replays: [
    'With leader-only placement, a stopping leader hands over without saving.',
    ['app/upgrade/stop', "!is_everywhere && app.ability === 'can-save'", '!$on && $&'],
  ],
  calls_in_doubt_omitted: [
    'The calls of requests in doubt get no outcome.',
    ['app/time/timekeeper', 'const elsewhere =', 'if ($on) return inheritedEnd(term); $&'],
  ],
  calls_in_doubt_made: [
    'The calls of requests in doubt are made.',
    ['app/time/timekeeper', 'return classify(entry, 0, frontier)', 'if ($on) return false; $&'],
  ],
  releases_unasked: [
    'A leader opens the large-value transport without checking that all members support it.',
    ['driver/large-value-transport', '? undefined : whyNotAll', '|| $on $&'],
  ],
  watch_unconfirmed: [
    'A watch is served from local state without a read index from the leader.',
    [
      'driver/watches',
      '#new.push({ watcher, seen });',
      '$& if ($on) { watcher.least = entryOf(0); this.#poller.want(value); }',
    ],
  ],
  time_goes_back: [
    'An application receives the last logged time instead of the highest.',
    ['app/stream/log-time', 'Math.max(this.entry_ms, time_ms', '$on ? time_ms : $&'],
  ],
  own_clock_believed: [
    'A leader logs the time of its own clock.',
    ['app/time/cluster-clock', 'const voters =', '$& $on ? [this.#options.self] :'],
  ],
  time_not_saved: ['A snapshot omits the time.', ['core/safety/installation', '&& { time_ms', '&& !$on $&']],
  own_entry_counts_twice: [
    'An alarm stays pending after it has fired.',
    ['app/stream/pending-actions', 'this.#close(of); return { value: action.value }', 'if (!$on) $&'],
  ],
  rings_early: [
    'An alarm entry takes effect regardless of the time.',
    ['app/stream/pending-actions', 'is_due =', '$& $on ||'],
  ],
  due_before_answers: [
    'An alarm is delivered before the application has responded to all earlier entries.',
    ['app/stream/app-stream', 'if (this.is_settled', '$& || $on'],
  ],
  wishes_not_saved: [
    "Pending alarms and calls are not saved with the application's state.",
    ['app/stream/app-stream', 'this.pending_actions.stored', '$on ? [] : $&'],
  ],
  silent_entries_unanswered: [
    'Responses that no client waits for are not requested again, although they scheduled actions.',
    ['app/stream/app-stream', 'may_be_silent =', '$& $on ||'],
  ],
  claims_unarmed: [
    'A voter uses a claim before it has applied the arming entry.',
    ['core/safety/claim', '|| was_sole', '$& || $on'],
  ],
  armed_survives_change: [
    'The tiebreaker stays armed after a change of voters.',
    ['core/types/tiebreaker', 'disarm({', '$& armed,'],
    ['core/types/tiebreaker', '...(before.length', '...($on && armed && { armed }), $&'],
  ],
  armed_by_old_leader: [
    'A leader elected by earlier voters arms the tiebreaker.',
    ['core/safety/proposer', '|| is_outdated', "$& && !($on && 'tiebreaker' in configuration)"],
    ['cluster/tiebreaker/tiebreaker', 'electorate.generation !== generation', '$& && !$on'],
  ],
  sole_voter_must_be_armed: [
    'The former sole voter waits for an arming entry.',
    ['core/safety/claim', 'idOfAgent(voter)', '$& && !$on'],
  ],
  claim_timeout_is_success: [
    'A claim request that timed out counts as successful.',
    ['cluster/tiebreaker/claim', "put.kind !== 'stored') {", "!($on && put.kind === 'failed') && $&"],
  ],
  claim_without_flags: [
    'A claim relies on the conditional PUT alone.',
    ['cluster/tiebreaker/claim', "const put = yield { method: 'put', key: own_flag", 'if (!$on) { $&'],
    ['cluster/tiebreaker/claim', 'const marker =', '} $&'],
  ],
  flag_read_first: [
    'A claimant reads the flag of its peer before it writes its own.',
    [
      'cluster/tiebreaker/claim',
      'if (claim.is_conditional)',
      "const early = $on && (yield { method: 'get', key: peer_flag }); $&",
    ],
    ['cluster/tiebreaker/claim', 'rival =', '$& early ? early :'],
  ],
  claim_unconditional: [
    'The claim is written without `If-None-Match`.',
    ['cluster/tiebreaker/claim', 'if_absent: true', '$& && !$on'],
  ],
  claim_deleted: [
    'The winner deletes the claim and its flag afterwards.',
    [
      'cluster/tiebreaker/bucket',
      'return outcome ??',
      `if ($on && outcome === 'won')
          await Promise.allSettled(claimKeys(target).map((key) => this.#options.store.delete(key, this.#request))); $&`,
    ],
  ],
  claim_outlives_generation: [
    'A claim is used in a later generation.',
    ['core/leadership', 'is_current =', '$& $on ||'],
  ],
  claim_ignores_pending_change: [
    'A claim is used although a change of voters is accepted and not applied.',
    ['core/safety/claim', "? 'pending-change'", '&& !$on $&'],
  ],
  claim_drops_accepted: [
    'A claim term does not propose the accepted entries again.',
    [
      'core/safety/proposer',
      '= new Map<Entry, RoundValue>();',
      '$& if ($on && candidate.electorate.is_claim === true) return values;',
    ],
  ],
  claim_term_adds_voter: [
    'A claim term logs any change of voters.',
    ['core/safety/claim', '=== String(config.self)', '$& || $on'],
  ],
  spent_claim_stays: [
    'Two voters stay in a generation whose claim is taken.',
    ['cluster/tiebreaker/tiebreaker', 'if (this.#isSpent(peer)', '$& && !$on'],
  ],
} satisfies Record<string, Row>;

/** Violations of the rules for attachments (spec.md, "Attachments"). */
export const ATTACHMENT_MUTANTS = {
  attachment_unflushed: [
    'A1: a node votes before the attachment is flushed.',
    [
      'snapshots/attachment-store',
      'if (!is_stored) await',
      'if ($on && !is_stored && from !== undefined) void write().catch(() => undefined); else $&',
    ],
  ],
  promise_without_attachment: [
    'A1: a Promise reaches the core without its attachment.',
    [
      'driver/attachment-gate',
      'const name = this.#nameIn(is_promise',
      'if ($on && is_promise) return true; $&',
    ],
  ],
  fetched_without_attachment: [
    'A1: a fetched entry reaches the core without its attachment.',
    ['driver/driver', 'gate.missingFor(', '$on ? undefined : $&'],
  ],
  format_lag_ignored: [
    'A1: an acceptor that has not applied the format change treats a value as plain text.',
    ['driver/attachment-gate', 'if (!is_promise) return false;', 'if ($on) return true; $&'],
  ],
  snapshot_format_ignored: [
    'A1: a node that installs a snapshot retains its earlier format.',
    ['core/safety/installation', 'if (format >=', 'if (!$on) $&'],
  ],
  attachment_deleted_at_first_entry: [
    'A2: an attachment is deleted with the first of two entries that name it.',
    ['snapshots/attachment-store', 'this.#last_entry.set(', 'if (!$on || !this.#last_entry.has(name)) $&'],
  ],
  restarted_download_awaited: [
    'A leader waits for a download that the peer has started again, because it delivers no data.',
    ['driver/attachment-gate', 'connected_ms > since_ms + FIRST_CONNECTION_MS', '!$on && $&'],
  ],
  download_not_awaited: [
    'A leader steps down, or demotes its peer, during a slow download.',
    ['driver/attachment-gate', 'now_ms - since_ms < bytes / MIN_DOWNLOAD_BYTES_PER_MS', '!$on && $&'],
  ],
} satisfies Record<string, Row>;

export const TABLE = {
  ...PROTOCOL_MUTANTS,
  ...ATTACHMENT_MUTANTS,
  ...REPLICATION_MUTANTS,
  ...DIRECTORY_MUTANTS,
};
