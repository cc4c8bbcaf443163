/** Turns the reports of the nodes into the `ClusterState` on which a rolling restart decides. */
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { describeRollout } from '../../../cluster/members/rollout.js';
import { describeTask, taskOf } from '../../terminal/task.js';
import { whyNotRunning } from '../readiness.js';
import type { ClusterState, NodeState, StandbyState } from './rolling-plan.js';
import { readMembers, readReadiness, type NodeReport, type RemoteNode } from './remote-node.js';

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
  return {
    host: shell.host,
    // A unit that is `activating` has a node which has not opened its ports yet, or is about to be restarted.
    is_running: !['inactive', 'failed', 'activating'].includes(unit['ActiveState'] ?? ''),
    obstacle: whyUnready(report) ?? obstacleIn(listed),
    is_voter: isVoter(listed ?? member),
    is_witness: member.witness === true,
    is_primary: listed?.runs_program === true || listed?.program !== undefined,
    is_leader: list?.leader === member.id,
    standby: listed && standbyOf(listed, list?.deciding, awaitsAcceptance(report)),
  };
}

function obstacleIn(listed: MemberStatus | undefined): string | undefined {
  if (listed?.presence !== 'here' || listed.role === 'joining') {
    return 'The cluster has not admitted the node yet.';
  }
  // A standby restarts from each new snapshot, and reports no comparison meanwhile.
  return listed.rollout?.state === 'comparing' ? "The application's version is being compared." : undefined;
}

/** Such a node is not ready, but that is for the review before the cutover to decide, and no failure. */
function awaitsAcceptance({ status }: NodeReport): boolean {
  return status?.rollout?.awaits_acceptance === true;
}

export function standbyOf(
  { presence, version, standby = '' }: Pick<MemberStatus, 'presence' | 'version' | 'standby'>,
  active_version: MemberList['deciding'],
  has_differences: boolean,
): StandbyState | undefined {
  if (presence !== 'here' || version === undefined || (active_version ?? version) === version) {
    return undefined;
  }
  return { version, comparison: standby === '' ? 'has compared no responses' : standby, has_differences };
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

export function whyUnready(report: NodeReport): string | undefined {
  const { unit, is_ready, status } = report;
  if (is_ready || awaitsAcceptance(report)) return undefined;
  if (status === undefined) return whyNotRunning(unit, Infinity) ?? 'The node does not respond.';
  const task = taskOf(status);
  const progress = task === undefined ? '' : ` It is ${describeTask(task)}.`;
  return `The node is not ready: ${status.reason}.${progress}`;
}

/** Returns why a node that was just started will not become ready, if that is certain. */
export function whyFailed(report: NodeReport): string | undefined {
  const { rollout, kept } = report.status ?? {};
  if (rollout?.state === 'blocked' && !awaitsAcceptance(report)) {
    return `The application's version ${describeRollout(rollout)}.`;
  }
  return (
    whyNotRunning(report.unit, 0) ?? ((kept?.starts ?? 0) >= MAX_STARTS ? whyUnready(report) : undefined)
  );
}
