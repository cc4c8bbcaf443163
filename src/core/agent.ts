import { onAcceptRequest, onPrepare } from './safety/acceptor.js';
import { expireRequests } from './clients/request-timeouts.js';
import { respondTooEarly, onApplied, restoreResponses } from './clients/responses.js';
import * as application from './clients/application.js';
import * as catchup from './liveness/catchup.js';
import {
  drainQueue,
  forgetProposed,
  hasExhaustedIds,
  onClient,
  onTransportStatus,
  refuseWaiting,
  releaseWaiting,
} from './clients/clients.js';
import { onClientClosed, onClientEnded } from './clients/connections.js';
import { proposeSystemEntry } from './clients/system-entries.js';
import { onReadIndexRequest } from './clients/read-index.js';
import * as reads from './clients/reads.js';
import * as handover from './handover.js';
import {
  stepDown,
  sendHeartbeat,
  becomeLeader,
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
import type { Effect } from './types/effect.js';
import * as election from './liveness/election.js';
import type { Event, TimerName, NotReadyReason } from './types/event.js';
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
import { mutants } from './types/mutants.js';
import { sendNack } from './liveness/nack.js';
import { isLeftBehind } from './state/releases.js';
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

/** An agent with an empty log. Recovery folds the journal's records into it with `recover` before `start`. */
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
    clients: newClients(newResponses(config.has_app), config.first_question),
    journal: { appended: position(0), durable: position(0), promised: position(0) },
    seen: -1 as Round,
    loaded: undefined,
    obstacle: undefined,
    older: undefined,
  };
}

/**
 * Whether an agent knows members that its log doesn't name yet. An added agent has no vote among the members that it
 * begins with. An agent that rebuilds a cluster votes there, alone, and has all of the log before it starts.
 */
function startsWithLaterMembers({ joined, self }: AgentConfig): boolean {
  return joined !== undefined && joined.no > 0 && !joined.voters.includes(self) && !mutants.members_of_later;
}

/** Puts a new agent where a compacted journal begins: behind a snapshot. */
export function restore(agent: AgentState, facts: JournalSummary, snapshot: Snapshot): void {
  restoreLog(agent, facts, snapshot);
  restoreResponses(agent, snapshot.answers);
}

/**
 * The protocol as a function: takes an event, changes the state, returns what is to be done, in order. Throws an
 * `InvariantError` if the program itself is wrong; then nothing of the step may leave the agent.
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
    // A leader that was alone has told nobody that it leads; other voters hear of it as they are asked for their promises.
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
      agent.journal.durable = event.position;
      return proposer.onDurable(agent);
    case 'timer':
      return onTimer(agent, out, event.timer);
    case 'fetched':
      return onFetched(agent, out, event);
    case 'fetch-ended':
      return catchup.onFetchEnded(agent, out, event.peer, event.reason);
    case 'snapshot-offered':
      return onSnapshotOffered(agent, out, event.peer);
    case 'installed':
      return onInstalled(agent, out, event.snapshot);
    case 'configure':
      if (!handover.mayConfigure(agent, event.configuration)) return;
      return proposer.configure(agent, out, event.configuration);
    case 'say':
      return proposeSystemEntry(agent, out, event.decree);
    case 'way':
      return onTransportStatus(agent, out, event.refusal);
    case 'saving':
      return out.persistCommitted();
    case 'compacted':
      return compact(agent, event.first);
    case 'client':
      return onClient(agent, out, event);
    case 'client-ended':
      return onClientEnded(agent, out, event.connection);
    case 'client-closed':
      return onClientClosed(agent, event.connection);
    case 'app-attached':
    case 'app-version':
    case 'app-busy':
    case 'recalled':
    case 'app-detached':
    case 'app-response':
    case 'read-answered':
      return application.handle(agent, out, event);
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
    case 'obstacle':
      return onObstacle(agent, out, event.obstacle);
    case 'several':
      for (const one of event.events) handle(agent, out, one);
      return;
    case 'loaded':
      agent.loaded = event.stored;
      handle(agent, out, event.retry);
      agent.loaded = undefined;
  }
}

function onFetched(agent: AgentState, out: Outbox, event: Event & { type: 'fetched' }): void {
  if (!catchup.onFetched(agent, out, event.peer, event.entry, event.decrees)) {
    stepDown(agent, out, 'a different value was chosen for an entry that it proposed');
    election.scheduleElection(agent, out);
  }
  if (agent.proposer.candidate !== undefined) agent.proposer.candidate.progress = true;
}

/* --- messages of other agents ---------------------------------------------------------------------------------- */

function onMessage(agent: AgentState, out: Outbox, event: Event & { type: 'message' }): void {
  const { from, message } = event;
  if (!isPlausible(message.round, agent.acceptor.promised)) {
    return out.ignore('implausible-round', 'ignoring a message whose round is implausibly high', {
      from,
      round: message.round,
    });
  }
  agent.seen = higher(agent.seen, message.round);
  const asksAcceptor = message.type === MessageType.Prepare || message.type === MessageType.AcceptRequest;
  if (asksAcceptor && mustBeLoaded(agent, message.entry)) {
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
  const isNew = compareToPromise(agent.acceptor.promised, m.round, from) === 'above';
  // If all had promised among voters that only a dead leader knew, nobody could stand there, nor among those before.
  if (isNew && hasNewerGeneration(agent, m)) {
    catchup.onNewerMembership(agent, out, from);
    return out.ignore(
      'unread-members',
      'ignoring a Prepare for a membership that this node has not applied yet',
      { from },
    );
  }
  if (isNew && isLeftBehind(agent, from, m.entry)) {
    const text =
      'ignoring a Prepare from a member whose older release cannot receive the entries that it is missing; upgrade or replace it';
    return out.note('info', 'left-behind', text, { from, entry: m.entry });
  }
  if (isNew && election.hasLiveLeader(agent, from)) return sendNack(agent, out, from, m);
  const { candidate } = agent.proposer;
  if (isNew && candidate !== undefined && outranks(candidate.round, m.round)) {
    return out.ignore('outranked-prepare', 'ignoring a Prepare below the round of this candidate', { from });
  }
  if (onPrepare(agent, out, from, m) !== undefined) return sendNack(agent, out, from, m);
  if (isNew) election.onPromiseGiven(agent, out, from, m.round);
}

function receivePromise(agent: AgentState, out: Outbox, from: AgentIndex, m: Promise): void {
  if (isLeadershipCheck(m.entry)) return reads.onCheckResponse(agent, from, m);
  proposer.onPromise(agent, out, from, m);
  catchup.onPeerCommitted(agent, out, from, m.committed);
}

/** Whether the voters have changed more often than is known here. */
function hasNewerGeneration(
  { learner }: AgentState,
  { generation = 0 }: { readonly generation?: number },
): boolean {
  return generation > learner.membership.generation && !mutants.promised_unread;
}

/** Whether two agents may stand at one round: the number of voters decides which agent owns a round. */
function roundsMayCollide(
  { learner }: AgentState,
  { generation = 0 }: { readonly generation?: number },
): boolean {
  return Math.max(generation, learner.membership.generation) > 0;
}

/** Only a Nack for an outstanding round counts; one without `promised` means nothing beyond naming a leader. */
function receiveNack(agent: AgentState, out: Outbox, from: AgentIndex, m: Nack): void {
  if (mutants.nack_confirms_probe && isLeadershipCheck(m.entry)) return reads.onCheckResponse(agent, from, m);
  const { candidate, reign } = agent.proposer;
  if (hasNewerGeneration(agent, m)) catchup.onNewerMembership(agent, out, from);
  const isOutstanding = m.round === candidate?.round || m.round === reign?.round;
  if (!isOutstanding || !isPlausible(m.promised, agent.acceptor.promised)) {
    return out.ignore('stale-nack', 'ignoring a Nack for a round that is no longer active', {
      from,
      round: m.round,
    });
  }
  agent.seen = higher(agent.seen, m.promised);
  const { agents, self } = agent.config;
  const namesOther = m.leaderaddress !== '' && !names(m, nameOf(agents, self));
  // The sender has promised this very agent's next round.
  if (m.promised === candidate?.round && reign !== undefined) return;
  if (m.promised === reign?.round && m.round > 0 && candidate === undefined && roundsMayCollide(agent, m)) {
    stepDown(agent, out, 'its round is promised to another agent');
    return startElection(agent, out);
  }
  if (outranks(m.promised, m.round)) {
    if (reign !== undefined) return onDeposed(agent, out, namesOther);
    return failCampaign(agent, out, true);
  }
  if (candidate?.round !== m.round || !namesOther) return;
  proposer.countAgainst(candidate, from);
}

/** A Nack tells of a higher promise. If it names no leader, prepare above that promise at once; else wait for that leader. */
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
  // Its sender may have come while this agent was away.
  if (hasNewerGeneration(agent, m)) catchup.onNewerMembership(agent, out, from);
  if (!names(m, nameOf(agents, from))) {
    if (m.question !== undefined && names(m, nameOf(agents, self)))
      return onReadIndexRequest(agent, out, from, m.question);
    return out.ignore('foreign-heartbeat', 'a Heartbeat names a leader other than its sender', { from });
  }
  const { promised } = agent.acceptor;
  switch (compareToPromise(promised, m.round, from)) {
    case 'below':
      // A literal peer sends no round; from the owner of the promise its Heartbeat counts all the same.
      if (m.round === 0 && promised.owner === from) return leaderSeen(agent, out, from);
      return sendNack(agent, out, from, m);
    case 'taken':
      // This agent would never follow a leader at that round: the leader has to go on at a round above.
      if (m.round > 0 && roundsMayCollide(agent, m)) return sendNack(agent, out, from, m);
      return out.ignore('foreign-heartbeat', 'a Heartbeat is at a round promised to another agent', { from });
    case 'above':
    case 'held':
      if (m.successor !== undefined && m.successor > 0)
        return handover.onTransferHeartbeat(agent, out, from, m);
      onLeaderAlive(agent, out, from, m);
      if (isRemovalComplete(agent, m)) out.push({ type: 'removed' });
      return reads.onReadIndexResponse(agent, out, m);
  }
}

/**
 * Whether the cluster can do without this agent, which was removed. Until the others have a leader among themselves it serves as
 * before: they may need it to elect one.
 */
function isRemovalComplete({ learner, config }: AgentState, { generation = 0 }: Heartbeat): boolean {
  const { membership } = learner;
  return memberAt(membership, config.self)?.role === 'gone' && generation >= membership.generation;
}

/** Whether this agent was removed long ago, as its own log says. */
export function isForgotten({ learner, config }: Pick<AgentState, 'learner' | 'config'>): boolean {
  return isRemoved(learner.membership, config.self);
}

/* --- what others of this node say ------------------------------------------------------------------------------- */

/** Lets others lead on while this agent gets what they have compacted: they know it. */
function onSnapshotOffered(agent: AgentState, out: Outbox, peer: AgentIndex): void {
  if (agent.catchup.source !== peer) return;
  agent.catchup.installs = true;
  stepDownAndWait(agent, out, 'its peers have compacted the entries that it is missing');
}

/** A snapshot tells less than the notices of a leader say: an agent that takes one over doesn't lead, and its try ends. */
function onInstalled(agent: AgentState, out: Outbox, snapshot: Snapshot): void {
  stepDownAndWait(agent, out, 'it is installing a snapshot');
  agent.catchup.installs = false;
  const { deciding, skips } = agent.learner;
  install(agent, snapshot);
  // First, as the answers of the snapshot hold.
  application.onLogged(agent, out, { deciding, skips });
  restoreResponses(agent, snapshot.answers);
}

/** The others' applications may do better: all others have had their time to stand before this agent does again. */
function onAppFailed(agent: AgentState, out: Outbox, reason: string): void {
  if (election.ownRound(agent) === undefined || election.isAlone(agent)) return;
  stepDown(agent, out, reason);
  const { leader_timeout_ms, election_wait_ms } = agent.config;
  out.setTimer('leader', leader_timeout_ms + 2 * election_wait_ms);
}

/** Tells clients that wait for a leader what is in the way. An agent that may not take part also forgets its leader. */
function onObstacle(agent: AgentState, out: Outbox, obstacle: NotReadyReason | undefined): void {
  agent.obstacle = obstacle;
  if (obstacle === undefined) {
    if (election.liveLeader(agent) === undefined) election.scheduleElection(agent, out);
    return;
  }
  const led = election.ownRound(agent) !== undefined;
  stepDown(agent, out, obstacle.text);
  if (obstacle.bars) {
    if (agent.proposer.candidate !== undefined) dropCampaign(agent, out);
    election.forgetLeader(agent, out);
  } else if (led) out.setTimer('leader', agent.config.leader_timeout_ms);
  refuseWaiting(agent, out, obstacle.text);
}

/* --- timers ---------------------------------------------------------------------------------------------------- */

function onTimer(agent: AgentState, out: Outbox, timer: TimerName): void {
  switch (timer) {
    case 'leader':
      if (agent.proposer.reign !== undefined || agent.proposer.candidate !== undefined) return;
      return election.onLeaderTimeout(agent, out);
    case 'election':
      if (election.liveLeader(agent) !== undefined) return;
      if (agent.catchup.installs && !mutants.leader_installs) return election.scheduleElection(agent, out);
      return startElection(agent, out);
    case 'try':
      return onCampaignTimer(agent, out);
    case 'prepare':
      if (agent.proposer.candidate === undefined) return;
      proposer.sendPrepares(agent, out);
      return out.setTimer('prepare', agent.config.retransmit_ms);
    case 'accept':
      if (agent.proposer.reign === undefined) return;
      proposer.retransmit(agent, out);
      return out.setTimer('accept', agent.config.retransmit_ms);
    case 'heartbeat':
      return sendHeartbeat(agent, out);
    case 'progress':
      return onProgressTimer(agent, out);
    case 'catch-up':
      return catchup.onCatchUpTimer(agent, out);
    case 'requests':
      return expireRequests(agent, out);
    case 'probe':
      return reads.onCheckTimer(agent, out);
    case 'hand-over':
      return handover.onTimer(agent, out);
  }
}

/* --- what follows from any event ------------------------------------------------------------------------------- */

/** Consequences that no single handler owns: overtaken tries and reigns, the commit index, the next proposals. */
function afterEvent(agent: AgentState, out: Outbox): void {
  const { proposer: state } = agent;
  if (state.candidate && proposer.isOvertaken(agent, state.candidate.round)) {
    dropCampaign(agent, out);
    election.onCampaignOvertaken(agent);
  }
  if (state.reign && proposer.isOvertaken(agent, state.reign.round)) {
    if (state.candidate?.own_promise !== undefined) endTermForRenewal(agent, out);
    else stepDown(agent, out, 'its own acceptor has promised a higher round');
  }
  const decided = proposer.campaignOutcome(agent);
  if (decided === 'won') becomeLeader(agent, out);
  else if (decided === 'lost' && state.reign === undefined) failCampaign(agent, out, false);
  else if (decided === 'lost') stepDownAndWait(agent, out, 'too many voters follow another leader');

  proposer.proposeInherited(agent, out);
  if (mutants.response_before_earlier) respondTooEarly(agent, out);
  const { deciding, skips } = agent.learner;
  for (const folded of advance(agent.learner)) {
    forgetProposed(agent, folded.decree);
    onApplied(agent, out, folded);
  }
  application.onLogged(agent, out, { deciding, skips });
  catchup.settleFetch(agent, out);
  drainQueue(agent, out);
  releaseWaiting(agent, out);
  reads.advanceReads(agent, out);
  handover.advance(agent, out);
  if (state.reign !== undefined && hasExhaustedIds(state.reign)) {
    stepDown(agent, out, 'the session ids of its round are exhausted');
    startElection(agent, out);
  }
  renewLeadership(agent, out);
}

export { recover } from './safety/recovery.js';
