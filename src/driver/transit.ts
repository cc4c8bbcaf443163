/**
 * Data that a working connection still carries is late, but not lost (spec.md, "Data in transit"). Two timers
 * would otherwise answer a slow link with more traffic on that link: `catch-up` fetches the same entries again,
 * and `progress` starts a new term, which proposes them again.
 */
import type { AgentState } from '../core/state/state.js';
import type { TimerName } from '../core/types/event.js';
import { hasVoteOf, quorumSize } from '../core/types/quorum.js';
import type { PeerConnections } from './ports.js';

/** Whether the data for which an expired timer has waited is in transit. */
export function isInTransit(timer: TimerName, state: AgentState, connections: PeerConnections): boolean {
  if (timer === 'catch-up') return isReceivingNextEntry(state, connections);
  return timer === 'progress' && isSendingOldestProposal(state, connections);
}

function isReceivingNextEntry({ election, learner }: AgentState, connections: PeerConnections): boolean {
  return election.leader !== undefined && connections.isReceiving(election.leader, learner.committed);
}

/**
 * Whether the oldest proposal is on its way to enough voters to complete a quorum. Later proposals do not count,
 * because a loaded leader has some in transit even if it never receives a vote.
 */
function isSendingOldestProposal(
  { config, proposer: { term } }: AgentState,
  connections: PeerConnections,
): boolean {
  const [oldest] = term?.in_flight ?? [];
  if (term === undefined || oldest === undefined) return false;
  const [entry, { votes }] = oldest;
  const { electorate, round } = term;
  const expected = electorate.voters.filter(
    (voter) =>
      voter === config.self ||
      hasVoteOf(votes, electorate, voter) ||
      connections.isSending(voter, round, entry),
  );
  return expected.length >= quorumSize(electorate.voters.length);
}
