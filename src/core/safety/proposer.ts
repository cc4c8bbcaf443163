/**
 * The proposer: the part of an agent that campaigns and then leads (spec.md, "Elections and leadership";
 * introduced in docs/design/paxos.md). Its rules are:
 *
 * 1. `startCampaign`: use a round only once, even across restarts.
 * 2. `campaignOutcome`: lead only after a majority has promised the round and reported its accepted values.
 * 3. `valueToPropose`: at each entry, propose the reported value with the highest round. Any two majorities
 *    share a voter, so this repeats every value that may have been chosen. New values go after those entries.
 * 4. `propose`: propose at most one value per entry in a round.
 * 5. `countVote`: a value is chosen once a majority has durably accepted it in this round.
 *
 * Rules 1 to 3 run once per leader, for the whole log. Each write then needs only rules 4 and 5. No rule
 * depends on time or on other leaders; `src/core/liveness` decides when to campaign and when to retransmit.
 */
import { isFenced, recordAcceptance, recordPromise, report } from './acceptor.js';
import { decreeOfConfiguration, type ConfigurationEntry } from '../types/configuration.js';
import { decreeOf, NO_OP, sameDecree, sameRequest, type Decree } from '../types/decree.js';
import { EntryMap } from '../collections/entry-map.js';
import {
  entry as entryOf,
  NO_ROUND,
  type AgentIndex,
  type Entry,
  type Position,
  type Round,
} from '../types/ids.js';
import { assertInvariant } from '../state/invariants.js';
import { isKnownChosen, learnChosen } from './learner.js';
import {
  BUSY_PROMISE_BYTES,
  MAX_ENTRIES_IN_FLIGHT,
  MAX_LARGE_LENGTH_IN_FLIGHT,
  MAX_PROMISE_BYTES,
  MAX_RETRANSMITTED_ENTRIES,
  MAX_VOTED_LENGTH,
  promiseCost,
} from '../types/limits.js';
import { prepareOf } from '../types/leadership-check.js';
import { changeMembers } from '../types/membership.js';
import {
  MessageType,
  type Accepted,
  type AcceptRequest,
  type Prepare,
  type Promise,
  type RoundValue,
} from '../types/message.js';
import type { Outbox } from '../state/outbox.js';
import { hasVoteOf, NO_VOTES, othersSuffice, outcome, withVoteOf, type Outcome } from '../types/quorum.js';
import { fitsDatagram } from '../types/value.js';
import { higher, nextOwnRound, outranks, compareToPromise } from '../types/round.js';
import type { AgentState } from '../state/state.js';
import {
  inheritedEnd,
  type Report,
  type Candidate,
  type LeaderState,
  type InflightProposal,
} from '../state/proposer-state.js';
import { mayLog } from './claim.js';

type ProposerContext = Pick<
  AgentState,
  'config' | 'acceptor' | 'learner' | 'proposer' | 'journal' | 'loaded' | 'seen'
>;

// Phase 1: collecting promises.

/**
 * Marks a new round above all seen rounds as used, and sends Prepare to the other voters. With `is_claim`,
 * the agent is the only voter of this round; the caller must have checked `whyNoClaim`.
 */
export function startCampaign(agent: ProposerContext, out: Outbox, is_claim = false): void {
  const { config, acceptor, learner, proposer } = agent;
  assertInvariant(proposer.candidate === undefined, 'one campaign at a time');
  const { generation, voters } = learner.membership;
  const place = voters.indexOf(config.self);
  assertInvariant(place >= 0, 'only voters start elections');
  const seen = higher(higher(agent.seen, acceptor.promised.round), proposer.used);
  const round = nextOwnRound(place, voters.length, seen);
  const first = learner.committed;
  proposer.used = round;
  agent.seen = round;
  proposer.candidate = {
    round,
    electorate: is_claim ? { generation, voters: [config.self], is_claim } : { generation, voters },
    first,
    reports: new Map(),
    complete: NO_VOTES,
    against: NO_VOTES,
    own_promise: undefined,
    progress: false,
    received_cost: undefined,
  };
  out.persist({ verdict: 'used', round, entry: first });
  sendPrepares(agent, out);
  promiseLast(agent, out, proposer.candidate);
}

/**
 * Handles Promise. It counts only for the round of the current campaign, and once per agent. Returns whether
 * it added information.
 */
export function onPromise(agent: ProposerContext, out: Outbox, from: AgentIndex, m: Promise): boolean {
  const { candidate } = agent.proposer;
  if (candidate === undefined || candidate.round !== m.round) {
    out.ignore('stale-promise', 'ignoring a Promise for a round that is no longer active', {
      from,
      round: m.round,
    });
    return false;
  }
  const accepted_here = outranks(m.roundvalue.round, NO_ROUND);
  const reported = candidate.reports.get(from) ?? newReport(candidate.first);
  candidate.reports.set(from, reported);
  const is_new = !reported.values.has(m.entry);
  reported.values.set(m.entry, m.roundvalue);
  const length = Math.max(m.length, accepted_here ? m.entry + 1 : 0);
  reported.length = Math.max(reported.length, length);
  if (m.committed > reported.committed) reported.committed = m.committed;
  const cost = m.entry < length ? promiseCost(m.roundvalue.value) : 0;
  if (is_new && m.entry !== reported.requested) reported.extra_cost += cost;
  // A gap is requested at every interval, so the duplicates after it must not delay the other voters.
  if (is_new || m.entry <= reported.missing) candidate.received_cost = (candidate.received_cost ?? 0) + cost;

  recountComplete(candidate);
  // One Prepare yields at most MAX_PROMISE_BYTES, so request the rest of a long tail immediately.
  if (
    reported.extra_cost >= MAX_PROMISE_BYTES &&
    !hasVoteOf(candidate.complete, candidate.electorate, from)
  ) {
    sendPrepare(out, from, candidate);
  }
  candidate.progress ||= is_new;
  promiseLast(agent, out, candidate);
  return is_new;
}

/**
 * The local acceptor promises only when its vote would complete the quorum, so a campaign that fails earlier
 * leaves its promise unchanged.
 */
function promiseLast(agent: ProposerContext, out: Outbox, candidate: Candidate): void {
  const { config, acceptor, learner } = agent;
  const { electorate, first, round } = candidate;
  if (candidate.own_promise !== undefined || !othersSuffice(electorate.voters.length, candidate.complete)) {
    return;
  }
  const prepare = prepareOf({ entry: first, round }, electorate);
  if (compareToPromise(acceptor.promised, round, config.self) !== 'above' || isFenced(acceptor, prepare)) {
    return;
  }
  candidate.own_promise = recordPromise(agent, out, prepare, config.self) as Position;
  candidate.reports.set(config.self, {
    ...newReport(candidate.first),
    values: ownValues(agent, candidate),
    length: acceptor.length,
    committed: learner.committed,
  });
}

/** Counts a voter that refused because it has a live leader. A quorum may be impossible without it. */
export function countAgainst(candidate: Candidate, agent: AgentIndex): void {
  candidate.against = withVoteOf(candidate.against, candidate.electorate, agent);
}

/** The campaign is won when a quorum of reports is complete and the local promise is durable. */
export function campaignOutcome(agent: ProposerContext): Outcome {
  const { candidate } = agent.proposer;
  if (candidate === undefined) return 'open';
  const own = candidate.own_promise;
  const ownCounts = own !== undefined && own <= agent.journal.durable;
  const { electorate, complete, against } = candidate;
  const in_favor = ownCounts ? withVoteOf(complete, electorate, agent.config.self) : complete;
  const decided = outcome(electorate.voters.length, in_favor, against);
  return decided === 'won' && !ownCounts ? 'open' : decided;
}

// Taking over the log of earlier leaders.

/** Starts a term after a won campaign. The values to propose again are determined here, once. */
export function beginTerm(agent: ProposerContext): LeaderState {
  const { proposer } = agent;
  const { candidate } = proposer;
  assertInvariant(
    candidate !== undefined && campaignOutcome(agent) === 'won',
    'a leadership term starts with a quorum',
  );
  const gap = highestCommitted(candidate);
  let length: number = gap;
  for (const known of candidate.reports.values()) {
    length = Math.max(length, known.length);
  }
  if (mayHideActivation(agent, candidate, length)) length++;
  const inherited: Decree[] = [];
  for (let e: number = gap; e < length; e++) inherited.push(valueToPropose(candidate, entryOf(e)));
  const term: LeaderState = {
    round: candidate.round,
    electorate: candidate.electorate,
    gap,
    inherited,
    inherited_next: 0,
    next: entryOf(length),
    in_flight: new EntryMap(),
    large_length: 0,
    issued: agent.config.skipped_ids ?? 0,
    configures: 0,
    gained: 0,
  };
  proposer.candidate = undefined;
  proposer.term = term;
  return term;
}

/**
 * Whether a voter that has not reported may have accepted the activation of another application version, or a
 * skip, at the end of the log. A later leader would commit that entry, and entries would then be executed again
 * whose results this leader had revealed. A no-op takes that entry first (spec.md, "Start of a term").
 */
function mayHideActivation(
  agent: ProposerContext,
  { electorate, reports }: Candidate,
  length: number,
): boolean {
  const { config, learner } = agent;
  // A skip needs no named version, and this node may not have applied the entry that names one.
  const is_possible = config.has_versions === true && length > 0;
  const has_versions = config.has_app && (learner.active_version !== undefined || is_possible);
  // The electorate of a claim omits the peer, which may still lead again.
  const has_silent_voter =
    electorate.is_claim === true || electorate.voters.some((voter) => !reports.has(voter));
  return has_versions && has_silent_voter;
}

/**
 * The value reported with the highest round. If a value was chosen, at least one report has a vote from that
 * round or a later one, and every later leader proposed the same value by this rule. If no value was
 * reported, none was chosen, and a no-op fills the hole so that later entries can be applied.
 */
function valueToPropose(candidate: Candidate, entry: Entry): Decree {
  let best: RoundValue | undefined;
  for (const known of candidate.reports.values()) {
    const reported = known.values.get(entry);
    if (reported === undefined || !outranks(reported.round, NO_ROUND)) continue;
    if (best === undefined || outranks(reported.round, best.round)) best = reported;
  }
  return best === undefined ? NO_OP : decreeOf(best.request, best.value);
}

/** Proposes the inherited entries while there is capacity. Entries known to be chosen are skipped. */
export function proposeInherited(agent: ProposerContext, out: Outbox): void {
  const { term } = agent.proposer;
  if (term === undefined) return;
  while (term.inherited_next < term.inherited.length && hasCapacity(term)) {
    const entry = entryOf(term.gap + term.inherited_next);
    const decree = term.inherited[term.inherited_next];
    assertInvariant(decree !== undefined, 'inherited entries have no holes');
    term.inherited_next++;
    if (!isKnownChosen(agent, entry)) propose(agent, out, term, entry, decree);
  }
}

/** Whether every inherited entry has been proposed, so that new values may follow. */
export function isSettled(term: LeaderState): boolean {
  return term.inherited_next >= term.inherited.length;
}

// Phase 2: proposing values and counting votes.

/** Proposes a new value at the next entry and returns that entry. Requires `isSettled` and `hasCapacity`. */
export function proposeNew(agent: ProposerContext, out: Outbox, term: LeaderState, decree: Decree): Entry {
  assertInvariant(isSettled(term) && hasCapacity(term), 'new values follow the inherited ones');
  // Entries ahead that catch-up found chosen belong to another leader. Nothing is proposed there.
  while (isKnownChosen(agent, term.next)) term.next = entryOf(term.next + 1);
  const entry = term.next;
  term.next = entryOf(entry + 1);
  propose(agent, out, term, entry, decree);
  return entry;
}

/** Sends the proposal and accepts it locally. The local vote counts later, in `onDurable`. */
function propose(agent: ProposerContext, out: Outbox, term: LeaderState, entry: Entry, decree: Decree): void {
  assertInvariant(!term.in_flight.has(entry), 'one value per entry and round', {
    entry,
    round: term.round,
  });
  const large_length = fitsDatagram(decree.value) ? 0 : decree.value.length;
  term.in_flight.set(entry, { decree, votes: NO_VOTES, ticks: 0, large_length });
  term.large_length += large_length;
  const { committed } = agent.learner;
  out.broadcast(term.electorate.voters, acceptRequest(term.round, entry, decree, committed));
  const { round } = term;
  const position = recordAcceptance(agent, out, entry, { round, owner: agent.config.self, decree });
  agent.proposer.own_votes.push({ position: position as Position, round, entry });
}

function acceptRequest(round: Round, entry: Entry, decree: Decree, committed: Entry): AcceptRequest {
  const { id, no, noset, value } = decree;
  return { type: MessageType.AcceptRequest, request: { id, no, noset }, entry, round, value, committed };
}

/**
 * Handles Accepted. A vote counts once per agent and entry, and only for the proposed value in the current
 * round. For the `preceding` entries the round alone identifies the value, because a term proposes one value
 * per entry.
 */
export function onAccepted(agent: ProposerContext, out: Outbox, from: AgentIndex, m: Accepted): void {
  const { term } = agent.proposer;
  if (term?.round !== m.round) {
    return out.ignore('stale-accepted', 'ignoring an Accepted for a round in which this node does not lead', {
      from,
      round: m.round,
    });
  }
  const named = term.in_flight.get(m.entry);
  if (named !== undefined && !isNamed(named, m)) {
    return out.note('error', 'accepted-otherwise', 'an Accepted names a value that was not proposed', {
      from,
      entry: m.entry,
      round: m.round,
    });
  }
  // Proposals can be in flight only in this range, however many entries the message covers.
  const first = Math.max(m.entry - m.preceding, term.gap, agent.learner.committed);
  const behind = Math.min(m.entry + 1, term.next);
  for (let e = first; e < behind; e++) {
    const entry = entryOf(e);
    const proposal = term.in_flight.get(entry);
    if (proposal !== undefined) countVote(agent, term, entry, proposal, from);
  }
}

/** Counts the local acceptances up to the durable position as votes. */
export function onDurable(agent: ProposerContext): void {
  const { proposer, journal } = agent;
  const { own_votes, term } = proposer;
  let counted = 0;
  for (const vote of own_votes) {
    if (vote.position > journal.durable) break;
    counted++;
    const proposal = term?.in_flight.get(vote.entry);
    if (term === undefined || proposal === undefined || vote.round !== term.round) continue;
    countVote(agent, term, vote.entry, proposal, agent.config.self);
  }
  if (counted > 0) own_votes.splice(0, counted);
}

/**
 * Adds a vote, and returns whether the value is now chosen. The votes are a set of voters, because the
 * network can deliver one Accepted twice.
 */
function countVote(
  agent: ProposerContext,
  term: LeaderState,
  entry: Entry,
  proposal: InflightProposal,
  voter: AgentIndex,
): boolean {
  const { electorate } = term;
  proposal.votes = withVoteOf(proposal.votes, electorate, voter);
  if (outcome(electorate.voters.length, proposal.votes) !== 'won') return false;
  removeInflight(term, entry, proposal);
  if (agent.learner.committed >= term.gap) term.gained++;
  learnChosen(agent.learner, entry, proposal.decree);
  return true;
}

/** Whether a vote is for this proposal. A vote may omit a long value, which its round identifies. */
function isNamed({ decree }: InflightProposal, { request, value }: Accepted): boolean {
  const is_left_out = value === '' && decree.value.length > MAX_VOTED_LENGTH;
  return is_left_out ? sameRequest(decree, request) : sameDecree(decree, decreeOf(request, value));
}

/**
 * Proposes a configuration entry if it is the next in sequence. Does nothing if there is no capacity, or if
 * the voters have changed since this leader was elected; the next term continues in that case.
 */
export function configure(agent: ProposerContext, out: Outbox, configuration: ConfigurationEntry): void {
  const { term } = agent.proposer;
  const { membership, committed } = agent.learner;
  if (term === undefined || term.configures >= configuration.no) return;
  const is_outdated = term.electorate.generation !== membership.generation;
  if (configuration.no !== membership.no + 1 || is_outdated) return;
  // The inherited entries may include a configuration entry, so they must be committed first.
  if (committed < inheritedEnd(term) || !hasCapacity(term)) return;
  const { list } = configuration;
  if (list !== undefined && changeMembers(membership, list) === undefined) return;
  if (!mayLog(agent, term, configuration)) return;
  const may_change_results = mayChangeResults(agent, configuration);
  // The no-op of a later term replaces only the first open entry; see `mayHideActivation`.
  if (may_change_results && term.in_flight.size > 0) {
    // Unlike a cutover, a skip has not paused the leader, which under load always has open entries.
    if (configuration.skip !== undefined) term.deferred_skip = configuration;
    return;
  }
  term.configures = configuration.no;
  const entry = proposeNew(agent, out, term, decreeOfConfiguration(configuration));
  if (may_change_results) term.changes_results_at = entry;
}

/** Removes and returns the skip that `configure` has deferred, once no entry is open. */
export function takeDeferredSkip({ proposer: { term } }: ProposerContext): ConfigurationEntry | undefined {
  if (term?.deferred_skip === undefined || term.in_flight.size > 0) return undefined;
  const { deferred_skip } = term;
  term.deferred_skip = undefined;
  return deferred_skip;
}

/** Whether the entry replaces the active version or skips an entry, so that earlier entries are executed again. */
function mayChangeResults({ learner }: ProposerContext, { app, skip }: ConfigurationEntry): boolean {
  return skip !== undefined || (app !== undefined && learner.active_version !== undefined);
}

// Ending a campaign or a term.

/**
 * Whether the local promise has overtaken a campaign or term in `round`. Either a higher round was promised
 * or, if peer lists differ, the same round was promised to another agent.
 */
export function isOvertaken(agent: Pick<AgentState, 'acceptor' | 'config'>, round: Round): boolean {
  const { promised } = agent.acceptor;
  return outranks(promised.round, round) || compareToPromise(promised, round, agent.config.self) === 'taken';
}

/**
 * Handles an entry learned from a peer. Returns false if this leader proposed a different decree there. The
 * term must then end before another commit notification is sent (spec.md, "Elections and leadership").
 */
export function agreesWithProposals(
  agent: Pick<AgentState, 'proposer'>,
  entry: Entry,
  decree: Decree,
): boolean {
  const { term } = agent.proposer;
  if (term === undefined) return true;
  const proposal = term.in_flight.get(entry);
  if (proposal !== undefined && !sameDecree(proposal.decree, decree)) return false;
  if (proposal !== undefined) removeInflight(term, entry, proposal);
  term.gained++;
  return true;
}

/** Discards the campaign. */
export function endCampaign(agent: Pick<AgentState, 'proposer'>): void {
  agent.proposer.candidate = undefined;
}

/**
 * Ends the term immediately. Its round is never reused; a later term may propose the in-flight values again.
 */
export function endTerm(agent: Pick<AgentState, 'proposer'>): void {
  agent.proposer.term = undefined;
  agent.proposer.own_votes.length = 0;
}

// Assembling reports. A voter sends one Promise per entry, and any of them can be lost. A missing Promise may
// contain a chosen value, so a voter counts only when its report is complete.

function newReport(requested: Entry): Report {
  return {
    values: new Map(),
    length: 0,
    committed: entryOf(0),
    missing: requested,
    requested,
    extra_cost: 0,
  };
}

function ownValues(agent: ProposerContext, candidate: Candidate): Map<Entry, RoundValue> {
  const { acceptor } = agent;
  const values = new Map<Entry, RoundValue>();
  for (let e: number = highestCommitted(candidate); e < acceptor.length; e++) {
    const reported = report(agent, entryOf(e), candidate.round);
    if (reported !== undefined) values.set(entryOf(e), reported);
  }
  return values;
}

/**
 * The highest commit index among the reports and the candidate's own, called C in spec.md. Entries below it
 * are already chosen, so the new leader fetches them instead of proposing them.
 */
function highestCommitted(candidate: Candidate): Entry {
  let highest = candidate.first;
  for (const { committed } of candidate.reports.values()) if (committed > highest) highest = committed;
  return highest;
}

/**
 * The first entry missing from a report, starting at C because nothing is proposed below C. At least `length`
 * if the report is complete.
 */
function firstMissing(candidate: Candidate, known: Report): Entry {
  let entry = Math.max(highestCommitted(candidate), known.missing);
  while (entry < known.length && known.values.has(entryOf(entry))) entry++;
  known.missing = entryOf(entry);
  return known.missing;
}

function isComplete(candidate: Candidate, known: Report): boolean {
  return firstMissing(candidate, known) >= known.length;
}

/** A report becomes complete when its last entry arrives, or when C rises above its holes. */
function recountComplete(candidate: Candidate): void {
  for (const [agent, known] of candidate.reports) {
    if (isComplete(candidate, known)) {
      candidate.complete = withVoteOf(candidate.complete, candidate.electorate, agent);
    }
  }
}

// Flow control and retransmission: when a message is sent, never which value it proposes.

/** Whether another proposal fits. Each stays in memory until it is chosen. */
export function hasCapacity(term: LeaderState): boolean {
  return term.in_flight.size < MAX_ENTRIES_IN_FLIGHT && term.large_length < MAX_LARGE_LENGTH_IN_FLIGHT;
}

/** Removes a proposal whose entry is chosen. */
function removeInflight(term: LeaderState, entry: Entry, proposal: InflightProposal): void {
  term.in_flight.delete(entry);
  term.large_length -= proposal.large_length;
}

/**
 * Retransmits the proposals that are at least one full tick old: oldest first, in separate datagrams, to the
 * voters that have not voted.
 */
export function retransmit(agent: ProposerContext, out: Outbox): void {
  const { term } = agent.proposer;
  if (term === undefined) return;
  let sent = 0;
  for (const [entry, proposal] of term.in_flight) {
    if (sent >= MAX_RETRANSMITTED_ENTRIES) return;
    proposal.ticks++;
    if (proposal.ticks < 2) continue;
    const message = acceptRequest(term.round, entry, proposal.decree, agent.learner.committed);
    const { electorate } = term;
    out.broadcast(electorate.voters, message, (to) => !hasVoteOf(proposal.votes, electorate, to), true);
    sent++;
  }
}

/**
 * Sends Prepare to each voter whose report is incomplete and that has not refused, naming the first missing
 * entry. A campaign that is collecting long reports differs as described in spec.md, "Liveness".
 */
export function sendPrepares(agent: ProposerContext, out: Outbox): void {
  const { config, proposer } = agent;
  const { candidate } = proposer;
  if (candidate === undefined) return;
  const { electorate, complete, against, reports } = candidate;
  const is_link_busy = (candidate.received_cost ?? 0) >= BUSY_PROMISE_BYTES;
  candidate.received_cost = undefined;
  if (is_link_busy) candidate.has_long_reports = true;
  const is_collecting =
    candidate.has_long_reports === true &&
    candidate.own_promise === undefined &&
    [...reports.keys()].some((voter) => !hasVoteOf(complete, electorate, voter));
  for (const to of electorate.voters) {
    if (to === config.self) continue;
    const known = reports.get(to);
    const is_complete = hasVoteOf(complete, electorate, to);
    const is_excluded = !is_collecting && hasVoteOf(against, electorate, to);
    const is_arriving = is_link_busy && known !== undefined && !hasGap(known);
    if (!is_complete && !is_excluded && !is_arriving) sendPrepare(out, to, candidate);
    if (is_collecting && known !== undefined) out.send(to, keepaliveFor(candidate, known), true);
  }
}

function sendPrepare(out: Outbox, to: AgentIndex, candidate: Candidate): void {
  const { round, first, reports } = candidate;
  const known = reports.get(to);
  const entry = known === undefined ? first : firstMissing(candidate, known);
  if (known !== undefined) Object.assign(known, { requested: entry, extra_cost: 0 });
  out.send(to, prepareOf({ entry, round }, candidate.electorate), true);
}

/** Whether a later entry has arrived before the first missing one, which was therefore probably lost. */
function hasGap({ values, missing, length }: Report): boolean {
  return [...values.keys()].some((entry) => entry > missing && entry < length);
}

/**
 * A Prepare that keeps a voter from starting its own campaign. The entry is beyond the voter's log, so that
 * the response is short, and it rises only as the reports grow.
 */
function keepaliveFor({ round, first, reports, electorate }: Candidate, known: Report): Prepare {
  const received = [...reports.values()].reduce((sum, { missing }) => sum + missing - first, 0);
  return prepareOf({ entry: entryOf(Math.max(known.length, known.missing) + received), round }, electorate);
}
