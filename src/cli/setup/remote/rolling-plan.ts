/**
 * Decides the next step of a rolling restart. The functions are pure, and get a new observation before each
 * step, so the order follows a primary that has moved by itself.
 *
 * - A node that is down, or a replica that is not ready, goes first, because the cluster already does without it.
 * - A standby version goes before the active one, so that a return to the active version starts no cutover.
 * - The primary, or else the leader, goes last. Its program first moves to a restarted node, so that a setting
 *   which breaks the program shows while one node still has the earlier ones.
 * - A running node stops only if the others serve without it. A cluster that never tolerates a failure is
 *   exempt, and the plan then announces the outage.
 */
import { quorumSize } from '../../../core/types/quorum.js';

/** How the cluster continues without one of its voters. */
export type Redundancy = 'majority' | 'tiebreaker' | 'none';

export interface NodeState {
  readonly host: string;
  readonly is_running: boolean;
  /** Why the node is not a ready member; undefined if it is. */
  readonly obstacle: string | undefined;
  /** Includes a demoted member of a pair. */
  readonly is_voter: boolean;
  readonly is_witness: boolean;
  readonly is_primary: boolean;
  readonly is_leader: boolean;
  /** Set if its application has another version than the active one. */
  readonly standby?: StandbyState | undefined;
}

export interface StandbyState {
  readonly version: string;
  /** How its responses compare with those that clients received, for display. */
  readonly comparison: string;
  /** Whether its node blocks it until `paxosd accept-version`. */
  readonly has_differences: boolean;
}

export interface ClusterState {
  readonly nodes: readonly NodeState[];
  readonly has_program: boolean;
  /** As in `MemberList`. */
  readonly may_fail: number;
  /** A membership change or a broken link, during which no node should stop. */
  readonly hazard: string | undefined;
}

export type Action =
  | { readonly kind: 'restart' | 'switch-over'; readonly host: string }
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'done' };

/** `stores` has the tiebreaker of each node, before and after the change; undefined where there is none. */
export function redundancyOf(voters: number, stores: readonly (string | undefined)[]): Redundancy {
  if (voters >= 3) return 'majority';
  const has_one_store = stores.every((store) => store !== undefined && store === stores[0]);
  return voters === 2 && has_one_store ? 'tiebreaker' : 'none';
}

/** Returns the nodes on the `pending` hosts, in the order of their restarts. */
export function restartOrder({ nodes }: ClusterState, pending: ReadonlySet<string>): NodeState[] {
  const rank = ({ is_running, obstacle, is_primary, is_leader, standby }: NodeState): number => {
    if (!is_running) return 0;
    // One late response must not put the primary first.
    if (is_primary) return 5;
    if (obstacle !== undefined) return 1;
    if (standby !== undefined) return 2;
    return is_leader ? 4 : 3;
  };
  return nodes.filter(({ host }) => pending.has(host)).toSorted((a, b) => rank(a) - rank(b));
}

export function nextAction(
  state: ClusterState,
  pending: ReadonlySet<string>,
  redundancy: Redundancy,
): Action {
  const [node] = restartOrder(state, pending);
  if (node === undefined) return { kind: 'done' };
  const reason = whyNeeded(node, state, redundancy);
  if (reason !== undefined) {
    return { kind: 'wait', reason: `The cluster cannot spare ${node.host}. ${reason}` };
  }
  return { kind: movesProgram(node, state) ? 'switch-over' : 'restart', host: node.host };
}

/** Returns the standbys that become a majority, and so the active version, if the node on `host` joins them. */
export function standbysBeforeCutover({ nodes }: ClusterState, host: string): NodeState[] {
  const voters = nodes.filter(({ is_voter }) => is_voter);
  const standbys = voters.filter(({ standby }) => standby !== undefined);
  const can_join = voters.some((node) => node.host === host && node.standby === undefined);
  return can_join && standbys.length + 1 >= quorumSize(voters.length) ? standbys : [];
}

export function movesProgram(node: NodeState, { nodes }: ClusterState): boolean {
  const has_successor = nodes.some((other) => other !== node && other.is_voter && !other.is_witness);
  return node.is_primary && node.obstacle === undefined && has_successor;
}

function whyNeeded(node: NodeState, state: ClusterState, redundancy: Redundancy): string | undefined {
  const is_ready = node.obstacle === undefined;
  if (!node.is_running || (redundancy === 'none' && !is_ready)) return undefined;
  const voters = state.nodes.filter(({ is_voter }) => is_voter);
  const others = voters.filter((other) => other !== node);
  const unready = others.filter(({ obstacle }) => obstacle !== undefined);
  // After the cutover of an application, several nodes with the old version may be unready at once.
  const needed = is_ready || redundancy !== 'majority' ? others.length : quorumSize(voters.length);
  if (others.length - unready.length < needed) {
    return unready.map(({ host, obstacle }) => `${host}: ${obstacle}`).join(' ');
  }
  if (!is_ready) return undefined;
  if (state.hazard !== undefined || redundancy === 'none') return state.hazard;
  // `may_fail` also counts the nodes that could take over, which a replica's restart does not need.
  const needs_successor = node.is_primary || !state.has_program || redundancy === 'tiebreaker';
  return needs_successor && state.may_fail < 1
    ? 'No other node could take over; see "paxosd status".'
    : undefined;
}
