import type { AgentIndex, Round } from '../types/ids.js';
import { isLeadershipCheck } from '../types/limits.js';
import type { Prepare } from '../types/message.js';
import type { Outbox } from '../state/outbox.js';
import { DEFAULT_TIMES, type AgentState } from '../state/state.js';
import type { ElectionState } from '../state/election-state.js';
import { runsActiveVersion } from '../state/versions.js';

/**
 * Liveness: tracks the leader and decides when to campaign (spec.md, "Liveness"). Safety does not depend on
 * this file, which only determines when campaigns and terms start and end.
 */
type ElectionContext = Pick<
  AgentState,
  'config' | 'election' | 'proposer' | 'learner' | 'clients' | 'catchup'
>;

/** A leader steps down after this many leader timeouts without progress. */
const MAX_STALLED_TICKS = 2;

/**
 * A new leader fetches missing entries for this many leader timeouts. If the rest would then take more than
 * `MAX_FETCH_TICKS`, it yields, at most `MAX_YIELDS` times in a row: the voter that has them may be unable to lead.
 */
const MIN_FETCH_TICKS = 3;
const MAX_FETCH_TICKS = 10;
const MAX_YIELDS = 3;

/** `election_wait_ms` separates the campaigns of this many voters. More voters need a longer delay. */
const VOTERS_PER_ELECTION_WAIT = 5;

/**
 * At startup a leader may already exist, so the agent waits for one leader timeout, unless it is the only
 * voter.
 */
export function start(agent: ElectionContext, out: Outbox): void {
  if (isAlone(agent)) out.setTimer('election', 0);
  else out.setTimer('leader', agent.config.leader_timeout_ms);
}

/** Whether this agent is the only voter. */
export function isAlone({ config, learner }: Pick<AgentState, 'config' | 'learner'>): boolean {
  const { voters } = learner.membership;
  return voters.length === 1 && voters[0] === config.self;
}

/** Whether this agent campaigns or leads as the winner of a claim. */
export function isUsingClaim({ proposer: { candidate, term } }: Pick<AgentState, 'proposer'>): boolean {
  return (candidate ?? term)?.electorate.is_claim === true;
}

/** Whether this agent is a voter and may therefore campaign. */
export function isVoter({ config, learner }: Pick<AgentState, 'config' | 'learner'>): boolean {
  return learner.membership.voters.includes(config.self);
}

/**
 * Whether the voters have changed since this leader was elected. It must then be re-elected by the current
 * voters.
 */
export function isOutdated({ proposer, learner }: Pick<AgentState, 'proposer' | 'learner'>): boolean {
  const { term } = proposer;
  return term !== undefined && term.electorate.generation < learner.membership.generation;
}

/** The leader that this agent believes to be alive, which may be the agent itself. */
export function liveLeader(agent: ElectionContext): AgentIndex | undefined {
  return agent.proposer.term === undefined ? agent.election.leader : agent.config.self;
}

/**
 * The round in which this agent leads, or led if it is between two terms of a renewal (spec.md, "Completing a
 * change").
 */
export function ownRound({
  proposer,
  election,
}: Pick<AgentState, 'proposer' | 'election'>): Round | undefined {
  return proposer.term?.round ?? election.renews;
}

/**
 * The leader to which clients are redirected: this agent, or one confirmed by a Heartbeat or AcceptRequest.
 */
export function knownLeader(agent: ElectionContext): AgentIndex | undefined {
  if (agent.proposer.term !== undefined) return agent.config.self;
  return agent.election.confirmed ? agent.election.leader : undefined;
}

/**
 * Leader stickiness: whether to refuse a Prepare above the promise because another leader is alive and has
 * not named the candidate as its successor.
 */
export function hasLiveLeader(agent: ElectionContext, candidate: AgentIndex): boolean {
  const leader = liveLeader(agent);
  return leader !== undefined && leader !== candidate && candidate !== agent.election.successor;
}

/** Whether this agent leads but has paused new proposals for a leadership transfer. */
export function isHandingOver({ election, proposer }: Pick<AgentState, 'election' | 'proposer'>): boolean {
  const { handover } = election;
  return handover !== undefined && handover.round === proposer.term?.round;
}

/** Exempts the leader's designated successor from leader stickiness for one leader timeout. */
export function allowSuccessor(agent: ElectionContext, out: Outbox, successor: AgentIndex): void {
  agent.election.successor = successor;
  out.setTimer('hand-over', agent.config.leader_timeout_ms);
}

export function forbidSuccessor(agent: ElectionContext, out: Outbox): void {
  if (agent.election.successor === undefined) return;
  agent.election.successor = undefined;
  out.clearTimer('hand-over');
}

/** Follows the sender of a Heartbeat or AcceptRequest whose round is not below the promise. */
export function onLeaderMessage(agent: ElectionContext, out: Outbox, from: AgentIndex): void {
  const { election, config } = agent;
  const is_new_leader = election.leader !== from || !election.confirmed;
  election.leader = from;
  election.confirmed = true;
  election.failures = 0;
  if (is_new_leader) {
    election.yields &&= 0;
    out.clearTimer('election');
    out.push({ type: 'follow', leader: from });
  }
  out.setTimer('leader', config.leader_timeout_ms);
}

/** After a promise, gives the candidate one leader timeout to establish itself as leader. */
export function onPromiseGiven(agent: ElectionContext, out: Outbox, to: AgentIndex, m: Prepare): void {
  const { election, config } = agent;
  election.promised = m.round;
  election.prepared_entry = m.entry;
  const was_known = election.confirmed;
  election.leader = to;
  election.confirmed = false;
  out.clearTimer('election');
  out.setTimer('leader', config.leader_timeout_ms);
  if (was_known) out.push({ type: 'follow', leader: undefined });
}

/**
 * Gives the candidate another leader timeout if it names a higher entry than before, which shows that it is
 * receiving reports. Long reports would otherwise be interrupted by the next campaign indefinitely.
 */
export function onRepeatedPrepare(agent: ElectionContext, out: Outbox, from: AgentIndex, m: Prepare): void {
  const { election, proposer } = agent;
  if (election.confirmed || proposer.candidate !== undefined || isLeadershipCheck(m.entry)) return;
  if (election.promised === m.round && m.entry > (election.prepared_entry ?? Infinity)) {
    onPromiseGiven(agent, out, from, m);
  }
}

/**
 * Forgets the leader and schedules an election after a random delay.
 *
 * If a promise has expired without a leader, concurrent candidates have probably split the votes. Each such attempt
 * costs a leader timeout, and a long timeout indicates slow messages, so the delay then grows with it. The first
 * attempt keeps the short delay, because an exited leader is replaced without waiting for the timeout.
 */
export function onLeaderTimeout(agent: ElectionContext, out: Outbox): void {
  const { config, election } = agent;
  const has_election_failed = election.leader !== undefined && !election.confirmed;
  const slowness = Math.max(1, config.leader_timeout_ms / DEFAULT_TIMES.leader_timeout_ms);
  forgetLeader(agent, out);
  scheduleElection(agent, out, has_election_failed ? slowness : 1);
}

export function forgetLeader(agent: ElectionContext, out: Outbox): void {
  const { election } = agent;
  const was_known = election.confirmed;
  election.leader = undefined;
  election.confirmed = false;
  out.clearTimer('leader');
  if (was_known) out.push({ type: 'follow', leader: undefined });
}

/** An application that lags by fewer entries than this counts as ready. */
const READY_ENTRIES = 4096;

/** Whether clients would get responses immediately if this agent were the leader. */
export function hasReadyApp({
  config,
  clients,
  learner,
}: Pick<AgentState, 'config' | 'clients' | 'learner'>): boolean {
  const { app, answered, busy, is_doubted } = clients.answers;
  if (!runsActiveVersion({ learner, clients }) || is_doubted === true) return false;
  if (config.app_follows !== true || app === 'none') return true;
  return app === 'attached' && !busy && learner.committed - answered < READY_ENTRIES;
}

/**
 * Schedules an election after a random delay: up to 200 ms by default, doubled by each failed campaign up to
 * 3.2 s. An agent whose application is not ready waits another 200 ms, so that agents with a ready
 * application campaign first. One that is missing chosen entries waits another 400 ms, which also covers the
 * distance that may have made it lag. All these times are multiplied by `factor` and by `voterFactor`.
 */
export function scheduleElection(agent: ElectionContext, out: Outbox, factor = 1): void {
  const { config, election } = agent;
  if (isAlone(agent)) return out.setTimer('election', 0);
  const longest_ms = Math.min(config.election_wait_ms * backOff(election), config.max_election_wait_ms);
  const is_behind = [...agent.catchup.commit_indexes.values()].some(
    (index) => index > agent.learner.committed,
  );
  const least_ms = config.election_wait_ms * ((hasReadyApp(agent) ? 0 : 1) + (is_behind ? 2 : 0));
  const scaled = (ms: number): number => Math.round(ms * factor * voterFactor(agent));
  out.setTimer('election', scaled(least_ms) + 1, scaled(least_ms) + Math.max(1, scaled(longest_ms)));
}

/**
 * Scales the election delay so that the mean interval between two voters' campaigns, and with it the risk of a
 * split vote, does not depend on the number of voters.
 */
export function voterFactor({ learner }: Pick<AgentState, 'learner'>): number {
  return Math.max(1, learner.membership.voters.length / VOTERS_PER_ELECTION_WAIT);
}

/** A campaign times out after two leader timeouts without progress, multiplied by the backoff. */
export function scheduleCampaignTimeout(agent: ElectionContext, out: Outbox): void {
  const { config, election } = agent;
  const factor = Math.min(backOff(election), config.max_election_wait_ms / config.election_wait_ms);
  out.setTimer('try', 2 * config.leader_timeout_ms * factor);
}

function backOff(election: ElectionState): number {
  return 2 ** Math.min(election.failures, 16);
}

/**
 * Schedules the next election. `counts` is false if only a live leader blocked the campaign, which does not
 * increase the backoff.
 */
export function onCampaignFailed(agent: ElectionContext, out: Outbox, counts: boolean): void {
  if (counts) agent.election.failures++;
  scheduleElection(agent, out);
}

/** A campaign overtaken by a higher round also counts as failed, so that duelling candidates back off. */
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

/**
 * Whether the leader has made no progress for too long although work is outstanding, or its disk has stopped
 * completing writes.
 */
export function hasStalled(agent: AgentState, has_work: boolean): 'no-progress' | 'silent-disk' | undefined {
  const { election, proposer, journal } = agent;
  const gained = proposer.term?.gained ?? 0;
  const diskWaits = journal.appended > journal.durable && journal.durable === election.durable;
  const is_stalled = has_work && gained === election.gained;
  election.gained = gained;
  election.durable = journal.durable;
  election.idle_ticks = diskWaits || is_stalled ? election.idle_ticks + 1 : 0;
  if (election.idle_ticks <= MAX_STALLED_TICKS) return undefined;
  return diskWaits ? 'silent-disk' : 'no-progress';
}

/**
 * Whether a new leader should yield to a voter that has the entries which it is still fetching. No client is
 * served until it has them, which can take minutes on the link that made it lag. Call at each `progress` tick.
 */
export function shouldYield({ election, learner, proposer: { term } }: AgentState): boolean {
  if (term === undefined) return false;
  const missing = term.gap - learner.committed;
  if (missing <= 0) {
    election.yields &&= 0;
    return false;
  }
  term.fetch_ticks = (term.fetch_ticks ?? 0) + 1;
  // A fetch that delivers nothing is a stall.
  const is_slow = term.gained > 0 && missing > (MAX_FETCH_TICKS * term.gained) / term.fetch_ticks;
  if (!is_slow || term.fetch_ticks < MIN_FETCH_TICKS || (election.yields ?? 0) >= MAX_YIELDS) return false;
  election.yields = (election.yields ?? 0) + 1;
  return true;
}
