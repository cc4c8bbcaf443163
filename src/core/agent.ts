/**
 * An agent as a pure function: `step` takes one event, updates the state and returns the effects to execute
 * (docs/design/architecture.md, "The protocol is a pure function"). Every step has the same three parts:
 *
 * 1. `handle` passes the event to the role that it concerns: the acceptor, the proposer, the election, the
 *    catch-up or the clients.
 * 2. `afterEvent` draws the consequences, whichever role has caused them. It ends an overtaken term, starts one
 *    that was won, applies the newly chosen entries and proposes the queued requests.
 * 3. The invariants of the state and of the effects are checked.
 *
 * For example, the vote that completes a majority marks its entry as chosen in part 1. Part 2 advances the
 * commit index, which gives the client its response or lets the application execute the entry.
 *
 * Invariants:
 *
 * - A step uses no I/O, clock or randomness, so the same events always give the same effects.
 * - A message that depends on a promise or a vote names the journal record that must be durable first.
 * - If a check fails, `step` throws, and none of its effects is executed.
 */
import { onAcceptRequest, onPrepare } from './safety/acceptor.js';
import { expireRequests } from './clients/request-timeouts.js';
import { onApplied, restoreResponses } from './clients/responses.js';
import * as application from './clients/application.js';
import * as catchup from './liveness/catchup.js';
import {
  drainQueue,
  forgetProposed,
  hasExhaustedIds,
  onClient,
  onKeysRefused,
  onTransportStatus,
  refuseWaiting,
  releaseWaiting,
} from './clients/clients.js';
import { onClientClosed, onClientEnded } from './clients/connections.js';
import { proposeSystemEntry } from './clients/system-entries.js';
import { onReadIndexRequest, requestOwnCheck, requestOwnReadIndex } from './clients/read-index.js';
import * as reads from './clients/reads.js';
import * as handover from './handover.js';
import {
  stepDown,
  sendHeartbeat,
  becomeLeader,
  campaignAlone,
  dropCampaign,
  failCampaign,
  stepDownAndWait,
  leaderSeen,
  onLeaderAlive,
  onProgressTimer,
  onCampaignTimer,
  endTermForRenewal,
  renewLeadership,
  startElection,
} from './leadership.js';
import type { ConfigurationEntry } from './types/configuration.js';
import type { Effect } from './types/effect.js';
import * as election from './liveness/election.js';
import type { Event, NotReadyReason } from './types/event.js';
import { nameOf } from './types/address.js';
import { names } from './types/heartbeat.js';
import { position, type AgentIndex, type Round } from './types/ids.js';
import { firstMembers, isRemoved, memberAt } from './types/membership.js';
import { checkEffects, checkProgress, checkState, watermarks } from './state/invariants.js';
import { install, restore as restoreLog } from './safety/installation.js';
import { advance, compact, evict, mustBeLoaded } from './safety/learner.js';
import { isLeadershipCheck } from './types/limits.js';
import {
  MessageType,
  type AcceptRequest,
  type Heartbeat,
  type Nack,
  type PeerMessage,
  type Prepare,
  type Promise,
} from './types/message.js';
import { sendNack } from './liveness/nack.js';
import { isLeftBehind } from './state/basic-members.js';
import { Outbox } from './state/outbox.js';
import type { JournalSummary } from './types/record.js';
import * as proposer from './safety/proposer.js';
import { higher, isPlausible, outranks, compareToPromise } from './types/round.js';
import type { Snapshot } from './types/snapshot.js';
import type { AgentConfig, AgentState } from './state/state.js';
import { newAcceptor } from './state/acceptor-state.js';
import { newResponses } from './state/responses-state.js';
import { newClients } from './state/clients-state.js';
import { newLearner } from './state/learner-state.js';
import { newProposer } from './state/proposer-state.js';
import { newElection } from './state/election-state.js';
import { newCatchup } from './state/catchup-state.js';

/** Creates an agent with an empty log. Replay the journal into it with `recover` before the `start` event. */
export function newAgent(config: AgentConfig): AgentState {
  return {
    config,
    acceptor: newAcceptor(),
    learner: newLearner(
      config.joined ?? firstMembers(config.agents),
      startsWithLaterMembers(config),
      config.cluster,
    ),
    proposer: newProposer(),
    election: newElection(),
    catchup: newCatchup(),
    clients: newClients(newResponses(config.has_app), config.first_read_index_request),
    journal: { appended: position(0), durable: position(0), promised: position(0) },
    seen: -1 as Round,
    loaded: undefined,
    not_ready: undefined,
    older: undefined,
  };
}

/**
 * Whether the agent starts with a membership that its log does not contain yet. This is true of an added
 * agent, which is not a voter in its initial membership. An agent that rebuilds a cluster is the only voter
 * there, and has the complete log before it starts.
 */
function startsWithLaterMembers({ joined, self }: AgentConfig): boolean {
  return joined !== undefined && joined.no > 0 && !joined.voters.includes(self);
}

/** Initializes a new agent at the start of a compacted journal, from the snapshot that precedes it. */
export function restore(agent: AgentState, summary: JournalSummary, snapshot: Snapshot): void {
  restoreLog(agent, summary, snapshot);
  restoreResponses(agent, snapshot.answers);
}

/**
 * The protocol as a function: handles one event, updates the state and returns the effects in execution
 * order. Throws `InvariantError` on an internal bug; no effect of that step may then be executed.
 */
export function step(agent: AgentState, event: Event): Effect[] {
  const before = watermarks(agent);
  const { committed, membership } = agent.learner;
  const out = new Outbox(agent);
  handle(agent, out, event);
  out.endVote();
  afterEvent(agent, out);
  if (agent.learner.committed !== committed) {
    out.push({ type: 'committed', committed: agent.learner.committed });
  }
  if (agent.learner.membership !== membership) {
    out.push({ type: 'members' });
    // A leader that was the only member has sent no heartbeats yet. If the voters changed, `renewLeadership`
    // sends one.
    if (agent.learner.membership.generation === membership.generation) sendHeartbeat(agent, out);
    if (isForgotten(agent)) out.push({ type: 'removed' });
  }
  evict(agent);
  checkState(agent);
  checkProgress(before, watermarks(agent));
  checkEffects(out.effects);
  return out.effects;
}

function handle(agent: AgentState, out: Outbox, event: Event): void {
  switch (event.type) {
    case 'start':
      return election.start(agent, out);
    case 'message':
      return onMessage(agent, out, event);
    case 'durable':
      return onDurable(agent, event);
    case 'timer':
      return onTimer(agent, out, event);
    case 'fetched':
      return onFetched(agent, out, event);
    case 'fetch-ended':
      return catchup.onFetchEnded(agent, out, event.peer, event.reason);
    case 'snapshot-offered':
      return onSnapshotOffered(agent, out, event.peer);
    case 'installed':
      return onInstalled(agent, out, event.snapshot);
    case 'configure':
      return configure(agent, out, event.configuration);
    case 'claim':
      return campaignAlone(agent, out, event.generation);
    case 'system-entry':
      return proposeSystemEntry(agent, out, event.decree);
    case 'large-value-transport':
      return onTransportStatus(agent, out, event.refusal);
    case 'keys-refused':
      return onKeysRefused(agent, out, event.reason);
    case 'check-leadership':
      return requestOwnCheck(agent);
    case 'request-read-index':
      return requestOwnReadIndex(agent, out);
    case 'saving':
      return out.persistCommitted();
    case 'compacted':
      return compact(agent, event.first);
    case 'client':
    case 'client-ended':
    case 'client-closed':
      return onClientEvent(agent, out, event);
    case 'app-failed':
      return onAppFailed(agent, out, event.reason);
    case 'outdated':
      return catchup.onNewerMembership(agent, out, event.peer, event.committed);
    case 'older':
      agent.older = event.members;
      return;
    case 'hand-over':
      return handover.begin(agent, out, event.successor);
    case 'lead-on':
      return handover.resume(agent);
    case 'not-ready':
      return onNotReady(agent, out, event.not_ready);
    case 'several':
      for (const one of event.events) handle(agent, out, one);
      return;
    case 'loaded':
      return onLoaded(agent, out, event);
    default:
      // The type of its parameter keeps this switch exhaustive.
      return application.handle(agent, out, event);
  }
}

function onClientEvent(
  agent: AgentState,
  out: Outbox,
  event: Event & { readonly type: 'client' | 'client-ended' | 'client-closed' },
): void {
  switch (event.type) {
    case 'client':
      return onClient(agent, out, event);
    case 'client-ended':
      return onClientEnded(agent, out, event.connection);
    case 'client-closed':
      return onClientClosed(agent, event.connection);
  }
}

function onDurable(agent: AgentState, event: Event & { type: 'durable' }): void {
  agent.journal.durable = event.position;
  proposer.onDurable(agent);
}

function configure(agent: AgentState, out: Outbox, configuration: ConfigurationEntry): void {
  if (handover.mayConfigure(agent, configuration)) proposer.configure(agent, out, configuration);
}

/** Handles an event again, now with the entries that it needed from the journal. */
function onLoaded(agent: AgentState, out: Outbox, event: Extract<Event, { type: 'loaded' }>): void {
  agent.loaded = event.stored;
  handle(agent, out, event.retry);
  agent.loaded = undefined;
}

function onFetched(agent: AgentState, out: Outbox, event: Event & { type: 'fetched' }): void {
  if (!catchup.onFetched(agent, out, event.peer, event.entry, event.decrees)) {
    stepDown(agent, out, 'a different value was chosen for an entry that it proposed');
    election.scheduleElection(agent, out);
  }
  if (agent.proposer.candidate !== undefined) agent.proposer.candidate.progress = true;
}

/* --- peer messages -------------------------------------------------------------------------------------- */

function onMessage(agent: AgentState, out: Outbox, event: Event & { type: 'message' }): void {
  const { from, message } = event;
  if (!isPlausible(message.round, agent.acceptor.promised)) {
    return out.ignore('implausible-round', 'ignoring a message whose round is implausibly high', {
      from,
      round: message.round,
    });
  }
  agent.seen = higher(agent.seen, message.round);
  const is_for_acceptor = message.type === MessageType.Prepare || message.type === MessageType.AcceptRequest;
  if (is_for_acceptor && mustBeLoaded(agent, message.entry)) {
    return out.push({ type: 'load', entry: message.entry, retry: event });
  }
  dispatch(agent, out, from, message);
}

function dispatch(agent: AgentState, out: Outbox, from: AgentIndex, message: PeerMessage): void {
  switch (message.type) {
    case MessageType.Prepare:
      return receivePrepare(agent, out, from, message);
    case MessageType.Promise:
      return receivePromise(agent, out, from, message);
    case MessageType.Nack:
      return receiveNack(agent, out, from, message);
    case MessageType.AcceptRequest:
      return receiveAcceptRequest(agent, out, from, message);
    case MessageType.Accepted:
      return proposer.onAccepted(agent, out, from, message);
    case MessageType.Heartbeat:
      return receiveHeartbeat(agent, out, from, message);
  }
}

function receivePrepare(agent: AgentState, out: Outbox, from: AgentIndex, m: Prepare): void {
  const is_new = compareToPromise(agent.acceptor.promised, m.round, from) === 'above';
  // Catch up before promising. If every agent had promised in a membership that only a dead leader knew, no
  // agent could be elected in that membership or in an earlier one.
  if (is_new && hasNewerGeneration(agent, m)) {
    catchup.onNewerMembership(agent, out, from);
    return out.ignore(
      'unread-members',
      'ignoring a Prepare for a membership that this node has not applied yet',
      { from },
    );
  }
  if (is_new && isLeftBehind(agent, from, m.entry)) {
    const text =
      'ignoring a Prepare from a basic member that cannot receive the entries that it is missing; upgrade or replace it';
    return out.note('info', 'left-behind', text, { from, entry: m.entry });
  }
  if (is_new && election.hasLiveLeader(agent, from)) return sendNack(agent, out, from, m);
  const { candidate } = agent.proposer;
  if (is_new && candidate !== undefined && outranks(candidate.round, m.round)) {
    return out.ignore('outranked-prepare', 'ignoring a Prepare below the round of this candidate', { from });
  }
  if (onPrepare(agent, out, from, m) !== undefined) return sendNack(agent, out, from, m);
  if (is_new) election.onPromiseGiven(agent, out, from, m);
  else election.onRepeatedPrepare(agent, out, from, m);
}

function receivePromise(agent: AgentState, out: Outbox, from: AgentIndex, m: Promise): void {
  if (isLeadershipCheck(m.entry)) return reads.onCheckResponse(agent, from, m);
  proposer.onPromise(agent, out, from, m);
  catchup.onPeerCommitted(agent, out, from, m.committed);
}

/** Whether the message carries a generation of voters that this agent has not applied yet. */
function hasNewerGeneration(
  { learner }: AgentState,
  { generation = 0 }: { readonly generation?: number },
): boolean {
  return generation > learner.membership.generation;
}

/**
 * Whether two agents may campaign in the same round. Round ownership depends on the number of voters, so this
 * is possible once the voters have changed.
 */
function roundsMayCollide(
  { learner }: AgentState,
  { generation = 0 }: { readonly generation?: number },
): boolean {
  return Math.max(generation, learner.membership.generation) > 0;
}

/** Only a Nack for an active round counts. A Nack without `promised` only identifies a leader. */
function receiveNack(agent: AgentState, out: Outbox, from: AgentIndex, m: Nack): void {
  const { candidate, term } = agent.proposer;
  if (hasNewerGeneration(agent, m)) catchup.onNewerMembership(agent, out, from);
  const is_outstanding = m.round === candidate?.round || m.round === term?.round;
  if (!is_outstanding || !isPlausible(m.promised, agent.acceptor.promised)) {
    return out.ignore('stale-nack', 'ignoring a Nack for a round that is no longer active', {
      from,
      round: m.round,
    });
  }
  agent.seen = higher(agent.seen, m.promised);
  const names_other = namesOtherLeader(agent, m);
  // The sender has promised this agent's own next round.
  if (m.promised === candidate?.round && term !== undefined) return;
  if (m.promised === term?.round && m.round > 0 && candidate === undefined && roundsMayCollide(agent, m)) {
    stepDown(agent, out, 'its round is promised to another agent');
    return startElection(agent, out);
  }
  if (outranks(m.promised, m.round)) {
    if (term !== undefined) return onDeposed(agent, out, names_other);
    return failCampaign(agent, out, true);
  }
  if (candidate?.round !== m.round || !names_other) return;
  proposer.countAgainst(candidate, from);
}

function namesOtherLeader({ config }: AgentState, nack: Nack): boolean {
  return nack.leaderaddress !== '' && !names(nack, nameOf(config.agents, config.self));
}

/**
 * Handles a Nack that reports a higher promise. If it names another leader, waits for that leader; otherwise
 * starts an election above that promise immediately.
 */
function onDeposed(agent: AgentState, out: Outbox, namesOther: boolean): void {
  stepDown(agent, out, 'another agent has promised a higher round');
  if (namesOther) out.setTimer('leader', agent.config.leader_timeout_ms);
  else startElection(agent, out);
}

function receiveAcceptRequest(agent: AgentState, out: Outbox, from: AgentIndex, m: AcceptRequest): void {
  const refusal = onAcceptRequest(agent, out, from, m);
  if (refusal === 'other-value') {
    out.note(
      'error',
      'two-values-at-one-round',
      'an AcceptRequest differs from the one accepted at its round',
      {
        from,
        entry: m.entry,
        round: m.round,
      },
    );
  }
  if (refusal !== undefined) return sendNack(agent, out, from, m);
  onLeaderAlive(agent, out, from, m);
}

function receiveHeartbeat(agent: AgentState, out: Outbox, from: AgentIndex, m: Heartbeat): void {
  const { agents, self } = agent.config;
  // The sender may have joined while this agent was offline.
  if (hasNewerGeneration(agent, m)) catchup.onNewerMembership(agent, out, from);
  if (!names(m, nameOf(agents, from))) {
    if (m.question !== undefined && names(m, nameOf(agents, self))) {
      return onReadIndexRequest(agent, out, from, m.question);
    }
    return out.ignore('foreign-heartbeat', 'a Heartbeat names a leader other than its sender', { from });
  }
  const { promised } = agent.acceptor;
  switch (compareToPromise(promised, m.round, from)) {
    case 'below':
      // A peer that implements only the original specification sends no round and no commit index. Its
      // Heartbeat counts if it owns the promise.
      if (m.round === 0 && m.committed === 0 && promised.owner === from) return leaderSeen(agent, out, from);
      return sendNack(agent, out, from, m);
    case 'taken':
      // This agent can never follow the sender in this round, so the Nack makes the sender move to a higher
      // one.
      if (m.round > 0 && roundsMayCollide(agent, m)) return sendNack(agent, out, from, m);
      return out.ignore('foreign-heartbeat', 'a Heartbeat is at a round promised to another agent', { from });
    case 'above':
    case 'held':
      if (m.successor !== undefined && m.successor > 0) {
        return handover.onTransferHeartbeat(agent, out, from, m);
      }
      onLeaderAlive(agent, out, from, m);
      if (isRemovalComplete(agent, m)) out.push({ type: 'removed' });
      return reads.onReadIndexResponse(agent, out, m);
  }
}

/**
 * Whether this removed agent is no longer needed. It keeps serving until the new voters have elected a
 * leader, because they may need it for that election.
 */
function isRemovalComplete({ learner, config }: AgentState, { generation = 0 }: Heartbeat): boolean {
  const { membership } = learner;
  return memberAt(membership, config.self)?.role === 'gone' && generation >= membership.generation;
}

/** Whether the agent's own log shows that it was removed and is no longer listed even as `gone`. */
export function isForgotten({ learner, config }: Pick<AgentState, 'learner' | 'config'>): boolean {
  return isRemoved(learner.membership, config.self);
}

/* --- local events --------------------------------------------------------------------------------------- */

/**
 * The peer has compacted entries that this agent is missing. Steps down so that another agent can lead during
 * the transfer.
 */
function onSnapshotOffered(agent: AgentState, out: Outbox, peer: AgentIndex): void {
  if (agent.catchup.source !== peer) return;
  agent.catchup.installs = true;
  stepDownAndWait(agent, out, 'its peers have compacted the entries that it is missing');
}

/**
 * An agent that installs a snapshot must not lead or campaign: its commit notifications would vouch for
 * decrees that the snapshot does not identify.
 */
function onInstalled(agent: AgentState, out: Outbox, snapshot: Snapshot): void {
  stepDownAndWait(agent, out, 'it is installing a snapshot');
  agent.catchup.installs = false;
  const { active_version, skips } = agent.learner;
  install(agent, snapshot);
  // This may discard cached responses, so it runs before those of the snapshot are restored.
  application.onLogged(agent, out, { active_version, skips });
  restoreResponses(agent, snapshot.answers);
}

/**
 * Steps down because another node's application may be healthy, and waits long enough for the others to
 * campaign first.
 */
function onAppFailed(agent: AgentState, out: Outbox, reason: string): void {
  if (election.ownRound(agent) === undefined || election.isAlone(agent)) return;
  stepDown(agent, out, reason);
  const { leader_timeout_ms, election_wait_ms } = agent.config;
  out.setTimer('leader', leader_timeout_ms + Math.round(2 * election_wait_ms * election.voterFactor(agent)));
}

/**
 * Fails waiting clients with the reason why the node is not ready. An agent that is barred from taking part
 * also forgets its leader.
 */
function onNotReady(agent: AgentState, out: Outbox, not_ready: NotReadyReason | undefined): void {
  agent.not_ready = not_ready;
  if (not_ready === undefined) {
    if (election.liveLeader(agent) === undefined) election.scheduleElection(agent, out);
    return;
  }
  const led = election.ownRound(agent) !== undefined;
  stepDown(agent, out, not_ready.text);
  if (not_ready.blocks_election) {
    if (agent.proposer.candidate !== undefined) dropCampaign(agent, out);
    election.forgetLeader(agent, out);
  } else if (led) out.setTimer('leader', agent.config.leader_timeout_ms);
  refuseWaiting(agent, out, not_ready.text);
}

/* --- timers --------------------------------------------------------------------------------------------- */

function onTimer(agent: AgentState, out: Outbox, event: Event & { type: 'timer' }): void {
  const is_in_transit = event.is_in_transit === true;
  switch (event.timer) {
    case 'leader':
      if (agent.proposer.term !== undefined || agent.proposer.candidate !== undefined) return;
      return election.onLeaderTimeout(agent, out);
    case 'election':
      if (election.liveLeader(agent) !== undefined) return;
      if (agent.catchup.installs) return election.scheduleElection(agent, out);
      return startElection(agent, out);
    case 'try':
      return onCampaignTimer(agent, out);
    case 'prepare':
      if (agent.proposer.candidate === undefined) return;
      proposer.sendPrepares(agent, out);
      return out.setTimer('prepare', agent.config.retransmit_ms);
    case 'accept':
      if (agent.proposer.term === undefined) return;
      proposer.retransmit(agent, out);
      return out.setTimer('accept', agent.config.retransmit_ms);
    case 'heartbeat':
      return sendHeartbeat(agent, out);
    case 'progress':
      return onProgressTimer(agent, out, is_in_transit);
    case 'catch-up':
      return catchup.onCatchUpTimer(agent, out, is_in_transit);
    case 'requests':
      return expireRequests(agent, out);
    case 'probe':
      return reads.onCheckTimer(agent, out);
    case 'hand-over':
      return handover.onTimer(agent, out);
  }
}

/* --- after every event ---------------------------------------------------------------------------------- */

/**
 * Work shared by all handlers: ends overtaken campaigns and terms, advances the commit index and proposes
 * queued values.
 */
function afterEvent(agent: AgentState, out: Outbox): void {
  const { proposer: state } = agent;
  if (state.candidate && proposer.isOvertaken(agent, state.candidate.round)) {
    dropCampaign(agent, out);
    election.onCampaignOvertaken(agent);
  }
  if (state.term && proposer.isOvertaken(agent, state.term.round)) {
    if (state.candidate?.own_promise !== undefined) endTermForRenewal(agent, out);
    else stepDown(agent, out, 'its own acceptor has promised a higher round');
  }
  const decided = proposer.campaignOutcome(agent);
  if (decided === 'won') becomeLeader(agent, out);
  else if (decided === 'lost' && state.term === undefined) failCampaign(agent, out, false);
  else if (decided === 'lost') stepDownAndWait(agent, out, 'too many voters follow another leader');

  proposer.proposeInherited(agent, out);
  const { active_version, skips } = agent.learner;
  for (const folded of advance(agent.learner)) {
    forgetProposed(agent, folded.decree);
    onApplied(agent, out, folded);
  }
  application.onLogged(agent, out, { active_version, skips });
  catchup.settleFetch(agent, out);
  const skip = proposer.takeDeferredSkip(agent);
  if (skip !== undefined) configure(agent, out, skip);
  drainQueue(agent, out);
  releaseWaiting(agent, out);
  reads.advanceReads(agent, out);
  handover.advance(agent, out);
  if (state.term !== undefined && hasExhaustedIds(state.term)) {
    stepDown(agent, out, 'the session ids of its round are exhausted');
    startElection(agent, out);
  }
  renewLeadership(agent, out);
}

export { recover } from './safety/recovery.js';
