import { hasReadyApp } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { NO_ROUND, type AgentIndex } from '../../core/types/ids.js';
import { NOTHING_PROMISED } from '../../core/types/round.js';

/**
 * Whether this node may campaign at once, because it is the first voter of a new cluster in which all voters
 * are running.
 *
 * The usual wait lets an existing leader make itself heard, and the random delay separates the candidates.
 * Here no leader is expected, and only one node qualifies. If a leader exists after all, its followers reject
 * the campaign like any other, so a wrong guess costs one Prepare. A node whose application is not ready
 * waits as usual, so that one with a working application is elected.
 */
export function mayStartFirstElection(
  state: AgentState,
  isConnected: (peer: AgentIndex) => boolean,
): boolean {
  const { config, acceptor, proposer, election, learner } = state;
  if (acceptor.promised !== NOTHING_PROMISED || proposer.used !== NO_ROUND) return false;
  if (learner.committed > 0 || election.leader !== undefined) return false;
  const [first, ...others] = learner.membership.voters;
  return first === config.self && hasReadyApp(state) && others.every(isConnected);
}
