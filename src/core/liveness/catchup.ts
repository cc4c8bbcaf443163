import { sameDecree, type Decree } from '../types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../types/ids.js';
import { chosenDecree, isKnownChosen, learnChosen } from '../safety/learner.js';
import type { Outbox } from '../state/outbox.js';
import { agreesWithProposals } from '../safety/proposer.js';
import type { AgentState } from '../state/state.js';
import { isVoter } from './election.js';

/**
 * Catch-up: an agent fetches the chosen entries that it is missing from a peer (spec.md, "Learning and
 * catch-up").
 *
 * It opens one stream, from the peer that has the most entries. The gap does not keep it from voting, and a new
 * leader proposes above the entries that it is still fetching.
 */
type CatchupContext = Pick<AgentState, 'config' | 'learner' | 'acceptor' | 'proposer' | 'catchup' | 'loaded'>;

/** Records a peer's commit index. Missing entries are fetched if they do not arrive within `catch_up_ms`. */
export function onPeerCommitted(
  agent: CatchupContext,
  out: Outbox,
  from: AgentIndex,
  committed: Entry,
): void {
  const { catchup } = agent;
  if (committed > (catchup.commit_indexes.get(from) ?? 0)) catchup.commit_indexes.set(from, committed);
  scheduleFetch(agent, out);
}

/**
 * A peer uses a membership that this agent has not applied, so its log is longer by at least that entry.
 * `committed` is the peer's commit index, if known.
 */
export function onNewerMembership(
  agent: CatchupContext,
  out: Outbox,
  from: AgentIndex,
  committed: Entry = entryOf(0),
): void {
  onPeerCommitted(agent, out, from, entryOf(Math.max(committed, agent.learner.committed + 1)));
}

/** The highest commit index known from any agent. */
export function target(agent: CatchupContext): Entry {
  let highest: number = agent.proposer.term?.gap ?? 0;
  for (const committed of agent.catchup.commit_indexes.values()) highest = Math.max(highest, committed);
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

/** Opens a stream unless the missing entries arrived during the wait, or the next one is about to. */
export function onCatchUpTimer(agent: CatchupContext, out: Outbox, is_in_transit: boolean): void {
  const { catchup, learner } = agent;
  const { awaited } = catchup;
  catchup.awaited = undefined;
  if (awaited !== undefined && learner.committed < awaited && !is_in_transit) startFetch(agent, out);
  else scheduleFetch(agent, out);
}

/**
 * Opens a stream from the peer with the highest commit index. Peers whose last stream was empty are tried
 * last.
 */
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
  // This includes members that this agent does not know from its log yet.
  const candidates = [...catchup.commit_indexes.keys()]
    .sort((a, b) => a - b)
    .filter((peer) => peer !== config.self && (catchup.commit_indexes.get(peer) ?? 0) > learner.committed);
  if (candidates.every((peer) => catchup.failed_peers.has(peer))) catchup.failed_peers.clear();
  const worth = (peer: AgentIndex): number => catchup.commit_indexes.get(peer) ?? 0;
  return candidates
    .filter((peer) => !catchup.failed_peers.has(peer))
    .reduce<AgentIndex | undefined>((a, b) => (a === undefined || worth(b) > worth(a) ? b : a), undefined);
}

/**
 * Handles fetched entries. Each is journaled unless the acceptor holds the same decree. Returns false, and
 * ignores the remaining entries, if this agent is the leader and proposed a different decree for one of them.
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
    if (known !== undefined) learnChosen(learner, entry, decree); // asserts that the two decrees are equal
    return true;
  }
  const held = acceptor.accepted.get(entry);
  if (held === undefined || !sameDecree(held.decree, decree)) {
    out.persist({ verdict: 'learnt', entry, peer, decree });
  }
  learnChosen(learner, entry, decree);
  return agreesWithProposals(agent, entry, decree);
}

/** Cancels the stream once the commit index has reached the target. */
export function settleFetch(agent: CatchupContext, out: Outbox): void {
  const { catchup } = agent;
  if (catchup.source === undefined || isBehind(agent)) return;
  // A non-voting member receives no proposals. It keeps the stream open to get all chosen entries.
  if (!isVoter(agent)) return;
  catchup.source = undefined;
  catchup.installs = false;
  catchup.failed_peers.clear();
  out.push({ type: 'cancel-fetch' });
}

/** The stream ended or failed. Another source is tried after the usual delay. */
export function onFetchEnded(agent: CatchupContext, out: Outbox, peer: AgentIndex, reason: string): void {
  const { catchup } = agent;
  if (catchup.source !== peer) return;
  out.note('info', 'catch-up-ended', `catch-up stream ended: ${reason}`, {
    peer,
    received: catchup.received,
  });
  catchup.source = undefined;
  catchup.installs = false;
  if (catchup.received === 0) catchup.failed_peers.add(peer);
  scheduleFetch(agent, out);
}
