/** Decides from the members' own reports whether a cluster can be drilled, and what the drill would cover. */
import { pairText, type MemberList, type MemberStatus } from '../../cluster/members/member-list.js';
import { readAddress } from '../../core/types/address.js';
import { formatAddress, type Address } from '../../index.js';
import { isLoopback, isWildcard } from '../../net/common/hosts.js';
import type { SelfReport } from '../../server/monitoring/self-report.js';

export type MemberReport = Pick<SelfReport, 'ready' | 'reason' | 'kept' | 'proxy_address'>;

/** The state of a cluster at one time. */
export interface Survey {
  /** The node that has supplied `list`, at the address under which this machine reaches it. */
  readonly node: Address;
  readonly is_local: boolean;
  readonly list: MemberList;
  /** The report of each voter by ID, or why there is none. */
  readonly reports: ReadonlyMap<number, MemberReport | string>;
}

export function primaryOf({ list }: Survey): MemberStatus | undefined {
  return list.members.find(({ runs_program }) => runs_program);
}

export function reportOf({ reports }: Survey, id: number): MemberReport | undefined {
  const report = reports.get(id);
  return typeof report === 'object' ? report : undefined;
}

/** The members that can run the program. */
function candidatesOf({ list }: Survey): MemberStatus[] {
  return list.members.filter(({ role, witness }) => role === 'voter' && witness !== true);
}

/** The targets of the failovers, in order. The last is the current primary. */
export function targetsOf(survey: Survey, primary: MemberStatus): MemberStatus[] {
  return [...candidatesOf(survey).filter(({ id }) => id !== primary.id), primary];
}

/** Returns an obstacle that does not end by itself, or undefined. */
export function whyUnsupported(survey: Survey): string | undefined {
  const { list, node } = survey;
  if (list.has_program !== true) {
    return 'this cluster has no managed program (--run). To test an application (--app), use "paxosd conform"';
  }
  const report = reportOf(survey, list.self);
  if (report === undefined) return undefined;
  const listen = readAddress(report.proxy_address ?? '');
  if (listen === undefined) {
    return `the node at ${formatAddress(node)} has no proxy (--front); name a node that can run the program`;
  }
  if (!isLoopback(listen) || survey.is_local) return undefined;
  return `the proxy of ${formatAddress(node)} listens only on ${formatAddress(listen)}; run the drill on that machine`;
}

/** The address of the first proxy port on the surveyed node. Requires that the survey shows no obstacle. */
export function proxyOf(survey: Survey): string | undefined {
  const listen = readAddress(reportOf(survey, survey.list.self)?.proxy_address ?? '');
  return listen && formatAddress(isWildcard(listen) ? { ...listen, address: survey.node.address } : listen);
}

/** Returns why a crash would be riskier now than in a healthy cluster, or undefined. */
export function whyDegraded(survey: Survey): string | undefined {
  const { list } = survey;
  const voters = list.members.filter(({ role }) => role === 'voter');
  const [fault] = list.members.flatMap((member) => whyUnhealthy(survey, member) ?? []);
  if (fault !== undefined) return fault;
  if (list.change !== null) return `a membership change is in progress: ${list.change}`;
  const [link] = list.broken_links ?? [];
  if (link !== undefined) return `the link between members ${link.member} and ${link.peer} is faulty`;
  if (list.pair !== undefined && list.pair.state !== 'protected') return pairText(list.pair);
  if (primaryOf(survey) === undefined) return 'the program is not running';
  // One machine, or two without a tiebreaker, tolerate no failure even when they are healthy.
  const has_failover = candidatesOf(survey).length > 1 && voters.length > 2;
  if (!has_failover || list.may_fail >= 1) return undefined;
  const states = voters.map(({ id, state }) => `member ${id} ${state}`);
  return `the cluster tolerates no failure: ${states.join('. ')}`;
}

function whyUnhealthy({ list, reports }: Survey, member: MemberStatus): string | undefined {
  const { id, role, presence, exclusion, state } = member;
  if (role === 'learner') return undefined;
  if (role !== 'voter') return `member ${id} is not a voter yet`;
  if (presence !== 'here' || exclusion !== undefined) return `member ${id} is unavailable (${state})`;
  if (list.slow_members?.includes(id) === true) return `member ${id} has a slow disk or link`;
  const report = reports.get(id) ?? 'no response';
  if (typeof report === 'string') return `cannot query member ${id}: ${report}`;
  if (member.witness === true) return undefined;
  if (!report.ready) return `member ${id} is not ready: ${report.reason ?? 'see its log'}`;
  return report.kept === null ? `member ${id} does not replicate the program` : undefined;
}

/** Whether two members that can run the program are on one machine, where they may share all other files. */
export function sharesMachine(survey: Survey): boolean {
  const hosts = candidatesOf(survey).map(({ address }) => {
    const at = readAddress(address);
    return at === undefined || isLoopback(at) ? '' : at.address;
  });
  return new Set(hosts).size < hosts.length;
}
