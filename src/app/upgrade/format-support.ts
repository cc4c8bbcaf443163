import type { Peers } from '../../cluster/members/peers.js';
import type { AgentState } from '../../core/state/state.js';
import { FORMAT, VERSIONS_FORMAT } from '../../core/types/configuration.js';

type Reports = Pick<Peers, 'peerState' | 'whyNotAll'>;

/**
 * Whether every reachable member can read the entry that names the first version. Requests wait for that entry,
 * so it cannot wait for an absent member. If that one is a basic member, it skips the entry
 * (spec.md, "Basic members").
 */
export function canNameVersion(peers: Reports): boolean {
  return peers.whyNotAll(FORMAT, (peer) => !peers.peerState(peer).is_present) === undefined;
}

/**
 * Returns why the leader must not log a version change or the first time entry, if a member may not support
 * their format.
 *
 * Once the log names a version, an unreachable member is exempt. Otherwise it would stop the service once the
 * others had restarted with a new version. If it returns with a release that lacks the format, `refusalOf`
 * rejects it.
 */
export function whyVersionsUnsupported(
  { learner }: Pick<AgentState, 'learner'>,
  peers: Reports,
): string | undefined {
  const is_named = learner.active_version !== undefined;
  return peers.whyNotAll(VERSIONS_FORMAT, (peer) => is_named && !peers.peerState(peer).is_present);
}
