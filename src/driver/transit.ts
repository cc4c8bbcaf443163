/**
 * Data that a working connection still carries is late, but not lost (spec.md, "Data in transit"). Two timers
 * would otherwise answer a slow link with more traffic on that link: `catch-up` fetches the same entries again,
 * and `progress` starts a new term, which proposes them again.
 */
import type { AgentState } from '../core/state/state.js';
import type { TimerName } from '../core/types/event.js';
import type { AgentIndex } from '../core/types/ids.js';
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
function isSendingOldestProposal(state: AgentState, connections: PeerConnections): boolean {
  return expectsQuorum(state, (voter, round, entry) => connections.isSending(voter, round, entry));
}

/**
 * The voters whose connections the leader should replace at a `progress` tick. A voter that was not needed for
 * the quorum can have megabytes of chosen proposals waiting for it. Once it is needed, the open proposals would
 * wait behind those, which it can as well fetch later.
 */
export function cloggedVoters(state: AgentState, connections: PeerConnections): AgentIndex[] {
  const { election, learner, proposer } = state;
  const { term } = proposer;
  if (term === undefined || term.in_flight.size === 0 || term.gained !== election.gained) return [];
  const clogged = term.electorate.voters.filter((voter) => connections.isClogged(voter, learner.committed));
  const isUnhindered: IsSending = (voter, round, entry) =>
    !clogged.includes(voter) && connections.isSending(voter, round, entry);
  return expectsQuorum(state, isUnhindered) ? [] : clogged;
}

type IsSending = PeerConnections['isSending'];

/** Whether the votes for the oldest proposal form a quorum with the voters to which it is being sent. */
function expectsQuorum({ config, proposer: { term } }: AgentState, isSending: IsSending): boolean {
  const [oldest] = term?.in_flight ?? [];
  if (term === undefined || oldest === undefined) return false;
  const [entry, { votes }] = oldest;
  const { electorate, round } = term;
  const expected = electorate.voters.filter(
    (voter) => voter === config.self || hasVoteOf(votes, electorate, voter) || isSending(voter, round, entry),
  );
  return expected.length >= quorumSize(electorate.voters.length);
}
