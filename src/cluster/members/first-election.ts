import type { AgentState } from '../../core/state/state.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { NOTHING_PROMISED } from '../../core/types/round.js';

/**
 * Whether this node may campaign at once, because it is the first voter of a new cluster in which all voters
 * are running (spec.md, "Liveness").
 *
 * The usual wait lets an existing leader make itself heard, and the random delay separates the candidates.
 * Here no leader is expected, and only one node qualifies. If a leader exists after all, its followers reject
 * the campaign like any other, so a wrong guess costs only a Prepare.
 */
export function mayStartFirstElection(
  { config, acceptor, proposer, election, learner }: AgentState,
  isConnected: (peer: AgentIndex) => boolean,
): boolean {
  const [first, ...others] = learner.membership.voters;
  const is_new = acceptor.promised === NOTHING_PROMISED && learner.committed === 0;
  const is_waiting =
    election.leader === undefined && proposer.candidate === undefined && election.failures === 0;
  return first === config.self && is_new && is_waiting && others.every(isConnected);
}
