/** Turns the reports of the nodes into the `ClusterState` on which a rolling restart decides. */
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { describeRollout } from '../../../cluster/members/rollout.js';
import { whyNotRunning } from '../readiness.js';
import type { ClusterState, NodeState } from './rolling-plan.js';
import { readMembers, readReadiness, type NodeReport, type RemoteNode } from './survey.js';

/** A program that the node has started this often without success will not come up by itself. */
const MAX_STARTS = 3;

export function isVoter({ role, demoted }: MemberStatus): boolean {
  return role === 'voter' || demoted === true;
}

export async function observe(nodes: readonly RemoteNode[]): Promise<ClusterState> {
  const observed = await Promise.all(
    nodes.map(async (node) => ({ node, report: await readReadiness(node) })),
  );
  const source = (
    observed.find(({ report }) => report.is_ready) ??
    observed.find(({ report }) => report.status !== undefined)
  )?.node;
  const list = source && (await readMembers(source.name, source.shell).catch(() => undefined));
  return {
    nodes: observed.map(({ node, report }) => stateOf(node, report, list)),
    has_program: nodes.some(({ values }) => values.has('run')),
    may_fail: list?.may_fail ?? -1,
    hazard: hazardIn(list, nodes),
  };
}

function stateOf({ member, shell }: RemoteNode, report: NodeReport, list: MemberList | undefined): NodeState {
  const { unit } = report;
  const listed = list?.members.find(({ id }) => id === member.id);
  const is_admitted = listed?.presence === 'here' && listed.role !== 'joining';
  return {
    host: shell.host,
    // A unit that is `activating` has a node which has not opened its ports yet, or is about to be restarted.
    is_running: !['inactive', 'failed', 'activating'].includes(unit['ActiveState'] ?? ''),
    obstacle: whyUnready(report) ?? (is_admitted ? undefined : 'The cluster has not admitted the node yet.'),
    is_voter: isVoter(listed ?? member),
    is_witness: member.witness === true,
    is_primary: listed?.runs_program === true || listed?.program !== undefined,
    is_leader: list?.leader === member.id,
  };
}

function hazardIn(list: MemberList | undefined, nodes: readonly RemoteNode[]): string | undefined {
  if (list === undefined) return 'No node lists the members.';
  if (list.change !== null) return `A membership change is in progress: ${list.change}.`;
  const ids = nodes.map(({ member }) => member.id);
  if (list.members.map(({ id }) => id).join() !== ids.join()) return 'The members have changed.';
  return list.broken_links === undefined
    ? undefined
    : 'A link between the nodes is broken; see "paxosd status".';
}

export function whyUnready({ unit, is_ready, status }: NodeReport): string | undefined {
  if (is_ready) return undefined;
  if (status === undefined) return whyNotRunning(unit, Infinity) ?? 'The node does not respond.';
  return `The node is not ready: ${status.reason}.`;
}

/** Returns why a node that was just started will not become ready, if that is certain. */
export function whyFailed(report: NodeReport): string | undefined {
  const { rollout, kept } = report.status ?? {};
  if (rollout?.state === 'blocked') return `The application's version ${describeRollout(rollout)}.`;
  return (
    whyNotRunning(report.unit, 0) ?? ((kept?.starts ?? 0) >= MAX_STARTS ? whyUnready(report) : undefined)
  );
}
