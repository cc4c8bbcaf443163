import type { AgentIndex, Round } from '../types/ids.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import type { ElectionState } from '../state/election-state.js';
import { runsActiveVersion } from '../state/versions.js';

/**
 * Liveness: which agent leads, and when agents stand (spec.md, "Liveness"). Nothing here is needed for safety, and
 * nothing here can break it: it only decides when a try or a reign begins and ends.
 */
type ElectionContext = Pick<AgentState, 'config' | 'election' | 'proposer' | 'learner' | 'clients'>;

/** Ticks without progress after which a leader gives way: two timeouts. */
const MAX_STALLED_TICKS = 2;

/** The same while large values are in flight: what lies between the agents may take seconds for them. */
const MAX_STALLED_TICKS_LARGE = 12;

/** Start-up: others may lead already, so one leader timeout is waited for a sign of them. Alone, there are none. */
export function start(agent: ElectionContext, out: Outbox): void {
  if (isAlone(agent)) out.setTimer('election', 0);
  else out.setTimer('leader', agent.config.leader_timeout_ms);
}

/** Whether nobody else votes. */
export function isAlone({ config, learner }: Pick<AgentState, 'config' | 'learner'>): boolean {
  const { voters } = learner.membership;
  return voters.length === 1 && voters[0] === config.self;
}

/** Whether this agent votes, so that it may stand. */
export function isVoter({ config, learner }: Pick<AgentState, 'config' | 'learner'>): boolean {
  return learner.membership.voters.includes(config.self);
}

/** Whether the voters have changed since this leader was elected: it stands again, among those of today. */
export function isOutdated({ proposer, learner }: Pick<AgentState, 'proposer' | 'learner'>): boolean {
  const { reign } = proposer;
  return reign !== undefined && reign.electorate.generation < learner.membership.generation;
}

/** The leader that is alive as far as this agent knows, itself included. */
export function liveLeader(agent: ElectionContext): AgentIndex | undefined {
  return agent.proposer.reign === undefined ? agent.election.leader : agent.config.self;
}

/** The round in which this agent leads, or has led until its next one, which is about to begin (spec.md, "Completing a change"). */
export function ownRound({
  proposer,
  election,
}: Pick<AgentState, 'proposer' | 'election'>): Round | undefined {
  return proposer.reign?.round ?? election.renews;
}

/** The leader to which clients are sent: one that has shown itself. */
export function knownLeader(agent: ElectionContext): AgentIndex | undefined {
  if (agent.proposer.reign !== undefined) return agent.config.self;
  return agent.election.confirmed ? agent.election.leader : undefined;
}

/** Whether a Prepare above the promise is refused for now: another leader is alive, and hasn't called this candidate. */
export function hasLiveLeader(agent: ElectionContext, candidate: AgentIndex): boolean {
  const leader = liveLeader(agent);
  return leader !== undefined && leader !== candidate && candidate !== agent.election.successor;
}

/** Whether this agent leads and takes up nothing new, as another one is to go on in its place. */
export function isHandingOver({ election, proposer }: Pick<AgentState, 'election' | 'proposer'>): boolean {
  const { handover } = election;
  return handover !== undefined && handover.round === proposer.reign?.round;
}

/** The leader has called its successor: for one leader timeout that one may stand although the leader lives. */
export function allowSuccessor(agent: ElectionContext, out: Outbox, successor: AgentIndex): void {
  agent.election.successor = successor;
  out.setTimer('hand-over', agent.config.leader_timeout_ms);
}

export function forbidSuccessor(agent: ElectionContext, out: Outbox): void {
  if (agent.election.successor === undefined) return;
  agent.election.successor = undefined;
  out.clearTimer('hand-over');
}

/** A Heartbeat or AcceptRequest at a round not below the promise: its sender leads. */
export function onLeaderMessage(agent: ElectionContext, out: Outbox, from: AgentIndex): void {
  const { election, config } = agent;
  const isNews = election.leader !== from || !election.confirmed;
  election.leader = from;
  election.confirmed = true;
  election.failures = 0;
  if (isNews) {
    out.clearTimer('election');
    out.push({ type: 'follow', leader: from });
  }
  out.setTimer('leader', config.leader_timeout_ms);
}

/** A promise was given: its proposer gets one leader timeout, once per round, to show itself. */
export function onPromiseGiven(agent: ElectionContext, out: Outbox, to: AgentIndex, round: Round): void {
  const { election, config } = agent;
  if (election.promised === round) return;
  election.promised = round;
  const wasKnown = election.confirmed;
  election.leader = to;
  election.confirmed = false;
  out.clearTimer('election');
  out.setTimer('leader', config.leader_timeout_ms);
  if (wasKnown) out.push({ type: 'follow', leader: undefined });
}

/** The leader's time is up: forget it, and stand after a random wait. */
export function onLeaderTimeout(agent: ElectionContext, out: Outbox): void {
  forgetLeader(agent, out);
  scheduleElection(agent, out);
}

export function forgetLeader(agent: ElectionContext, out: Outbox): void {
  const { election } = agent;
  const wasKnown = election.confirmed;
  election.leader = undefined;
  election.confirmed = false;
  out.clearTimer('leader');
  if (wasKnown) out.push({ type: 'follow', leader: undefined });
}

/** An application that is no more than so many entries behind answers in time. */
const READY_ENTRIES = 4096;

/** Whether clients would be answered at once if this agent led. */
export function hasReadyApp({
  config,
  clients,
  learner,
}: Pick<AgentState, 'config' | 'clients' | 'learner'>): boolean {
  const { app, answered, busy } = clients.answers;
  if (!runsActiveVersion({ learner, clients })) return false;
  if (config.app_follows !== true || app === 'none') return true;
  return app === 'attached' && !busy && learner.committed - answered < READY_ENTRIES;
}

/**
 * A random wait in (0, 200 ms), doubled by every failed try up to 3.2 s. An agent whose application isn't ready waits
 * 200 ms longer, so that one with a ready application comes first.
 */
export function scheduleElection(agent: ElectionContext, out: Outbox): void {
  const { config, election } = agent;
  if (isAlone(agent)) return out.setTimer('election', 0);
  const longest_ms = Math.min(config.election_wait_ms * backOff(election), config.max_election_wait_ms);
  const least_ms = hasReadyApp(agent) ? 0 : config.election_wait_ms;
  out.setTimer('election', least_ms + 1, least_ms + Math.max(1, longest_ms));
}

/** How long a try may last without anything new: two timeouts, grown by the back-off. */
export function scheduleCampaignTimeout(agent: ElectionContext, out: Outbox): void {
  const { config, election } = agent;
  const factor = Math.min(backOff(election), config.max_election_wait_ms / config.election_wait_ms);
  out.setTimer('try', 2 * config.leader_timeout_ms * factor);
}

function backOff(election: ElectionState): number {
  return 2 ** Math.min(election.failures, 16);
}

/** A try failed. It counts towards the back-off unless all that stood in its way was a living leader. */
export function onCampaignFailed(agent: ElectionContext, out: Outbox, counts: boolean): void {
  if (counts) agent.election.failures++;
  scheduleElection(agent, out);
}

/** A try gave way to a higher one, whose time now runs. It has failed, too: two that overtake each other slow down. */
export function onCampaignOvertaken(agent: ElectionContext): void {
  agent.election.failures++;
}

export function onElected(agent: ElectionContext, out: Outbox): void {
  const { election, config } = agent;
  forgetLeader(agent, out);
  forbidSuccessor(agent, out);
  election.failures = 0;
  election.idle_ticks = 0;
  election.gained = 0;
  out.clearTimer('election');
  if (!isAlone(agent)) out.setTimer('progress', config.leader_timeout_ms);
  out.push({ type: 'follow', leader: config.self });
}

/** Whether the leader has gained nothing for two timeouts though work is outstanding, or its disk is silent. */
export function hasStalled(agent: AgentState, hasWork: boolean): 'no-progress' | 'silent-disk' | undefined {
  const { election, proposer, journal } = agent;
  const gained = proposer.reign?.gained ?? 0;
  const diskWaits = journal.appended > journal.durable && journal.durable === election.durable;
  const isStalled = hasWork && gained === election.gained;
  election.gained = gained;
  election.durable = journal.durable;
  election.idle_ticks = diskWaits || isStalled ? election.idle_ticks + 1 : 0;
  const carriesLarge = !diskWaits && (proposer.reign?.large_length ?? 0) > 0;
  if (election.idle_ticks <= (carriesLarge ? MAX_STALLED_TICKS_LARGE : MAX_STALLED_TICKS)) return undefined;
  return diskWaits ? 'silent-disk' : 'no-progress';
}
