import type { Peers } from '../../cluster/members/peers.js';
import type { AgentState } from '../../core/state/state.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';

/**
 * Returns why the leader must not log a version change or the first time entry, if a member may not support
 * their format.
 *
 * The log names its first version only when all voters with an application have reported it, which requires
 * that format. From then on, an unreachable member is exempt. Otherwise it would stop the service once the
 * others had restarted with a new version. A reachable one is checked again, as it may have been downgraded.
 */
export function whyVersionsUnsupported(
  { learner }: Pick<AgentState, 'learner'>,
  peers: Pick<Peers, 'peerState' | 'whyNotAll'>,
): string | undefined {
  const is_agreed = learner.active_version !== undefined;
  return peers.whyNotAll(VERSIONS_FORMAT, (peer) => is_agreed && !peers.peerState(peer).is_present);
}
