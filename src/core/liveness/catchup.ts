import { sameDecree, type Decree } from '../types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../types/ids.js';
import { chosenDecree, isKnownChosen, learnChosen } from '../safety/learner.js';
import type { Outbox } from '../state/outbox.js';
import { agreesWithProposals } from '../safety/proposer.js';
import type { AgentState } from '../state/state.js';
import { isVoter } from './election.js';

/**
 * Filling gaps: an agent fetches chosen entries that it lacks from one that knows them (spec.md, "Learning and
 * catch-up").
 */
type CatchupContext = Pick<AgentState, 'config' | 'learner' | 'acceptor' | 'proposer' | 'catchup' | 'loaded'>;

/** An agent said how far it knows the log chosen. What is missing is waited for, then fetched. */
export function onPeerCommitted(
  agent: CatchupContext,
  out: Outbox,
  from: AgentIndex,
  committed: Entry,
): void {
  const { catchup } = agent;
  if (committed > (catchup.heard.get(from) ?? 0)) catchup.heard.set(from, committed);
  scheduleFetch(agent, out);
}

/**
 * An agent goes by members that this one hasn't read of: it has more of the log, at least the entry that says so. `committed`: how
 * much, if it has said so.
 */
export function onNewerMembership(
  agent: CatchupContext,
  out: Outbox,
  from: AgentIndex,
  committed: Entry = entryOf(0),
): void {
  onPeerCommitted(agent, out, from, entryOf(Math.max(committed, agent.learner.committed + 1)));
}

/** The entry up to which the log is known to be chosen somewhere. */
export function target(agent: CatchupContext): Entry {
  let highest: number = agent.proposer.reign?.gap ?? 0;
  for (const committed of agent.catchup.heard.values()) highest = Math.max(highest, committed);
  return entryOf(highest);
}

export function isBehind(agent: CatchupContext): boolean {
  return agent.learner.committed < target(agent);
}

function scheduleFetch(agent: CatchupContext, out: Outbox): void {
  const { catchup, config } = agent;
  if (catchup.source !== undefined || catchup.awaited !== undefined || !isBehind(agent)) return;
  catchup.awaited = target(agent);
  out.setTimer('catch-up', config.catch_up_ms);
}

/** The wait is over: what came by itself meanwhile is fine; for the rest a stream is opened. */
export function onCatchUpTimer(agent: CatchupContext, out: Outbox): void {
  const { catchup, learner } = agent;
  const { awaited } = catchup;
  catchup.awaited = undefined;
  if (awaited !== undefined && learner.committed < awaited) startFetch(agent, out);
  else scheduleFetch(agent, out);
}

/** Opens a stream from the peer that knows most, those that failed last. */
export function startFetch(agent: CatchupContext, out: Outbox): void {
  const { catchup, learner } = agent;
  if (catchup.source !== undefined || !isBehind(agent)) return;
  const peer = bestSource(agent);
  if (peer === undefined) return;
  catchup.source = peer;
  catchup.received = 0;
  out.push({ type: 'fetch', peer, first: learner.committed });
}

function bestSource(agent: CatchupContext): AgentIndex | undefined {
  const { catchup, config, learner } = agent;
  // Also members that this agent has yet to read of.
  const candidates = [...catchup.heard.keys()]
    .sort((a, b) => a - b)
    .filter((peer) => peer !== config.self && (catchup.heard.get(peer) ?? 0) > learner.committed);
  if (candidates.every((peer) => catchup.fruitless.has(peer))) catchup.fruitless.clear();
  const worth = (peer: AgentIndex): number => catchup.heard.get(peer) ?? 0;
  return candidates
    .filter((peer) => !catchup.fruitless.has(peer))
    .reduce<AgentIndex | undefined>((a, b) => (a === undefined || worth(b) > worth(a) ? b : a), undefined);
}

/**
 * Chosen entries arrived. Each is written down unless the acceptor holds the same decree. False if this agent, as
 * leader, proposed something else at one of them: those behind it are not looked at then.
 */
export function onFetched(
  agent: CatchupContext,
  out: Outbox,
  peer: AgentIndex,
  first: Entry,
  decrees: readonly Decree[],
): boolean {
  const { catchup } = agent;
  if (catchup.source !== peer) {
    out.ignore('stray-entry', 'ignoring an entry from a cancelled catch-up stream', { peer, entry: first });
    return true;
  }
  return decrees.every((decree, i) => onFetchedEntry(agent, out, peer, entryOf(first + i), decree));
}

function onFetchedEntry(
  agent: CatchupContext,
  out: Outbox,
  peer: AgentIndex,
  entry: Entry,
  decree: Decree,
): boolean {
  const { catchup, acceptor, learner } = agent;
  catchup.received++;
  if (isKnownChosen(agent, entry)) {
    const known = chosenDecree(agent, entry);
    if (known !== undefined) learnChosen(learner, entry, decree); // holds the two against each other
    return true;
  }
  const held = acceptor.accepted.get(entry);
  if (held === undefined || !sameDecree(held.decree, decree)) {
    out.persist({ verdict: 'learnt', entry, peer, decree });
  }
  learnChosen(learner, entry, decree);
  return agreesWithProposals(agent, entry, decree);
}

/** After the commit index moved: a stream that has brought everything ends. */
export function settleFetch(agent: CatchupContext, out: Outbox): void {
  const { catchup } = agent;
  if (catchup.source === undefined || isBehind(agent)) return;
  // A member that doesn't vote gets no proposals, but all chosen entries in this way.
  if (!isVoter(agent)) return;
  catchup.source = undefined;
  catchup.installs = false;
  catchup.fruitless.clear();
  out.push({ type: 'cancel-fetch' });
}

/** The stream ended by itself or broke; another source is tried after the usual wait. */
export function onFetchEnded(agent: CatchupContext, out: Outbox, peer: AgentIndex, reason: string): void {
  const { catchup } = agent;
  if (catchup.source !== peer) return;
  out.note('info', 'catch-up-ended', `catch-up stream ended: ${reason}`, {
    peer,
    received: catchup.received,
  });
  catchup.source = undefined;
  catchup.installs = false;
  if (catchup.received === 0) catchup.fruitless.add(peer);
  scheduleFetch(agent, out);
}
