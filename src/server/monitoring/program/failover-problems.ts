/**
 * Explains where the program runs and why: recurring failovers, a slow service, and a primary that is a last
 * resort or far from the others.
 */
import { durationText } from '../../../core/types/duration.js';
import {
  causeText,
  isStall,
  MAX_FAILOVERS,
  secondsText,
  type Failover,
} from '../../../cluster/program/failover-history.js';
import { commandsVia } from '../../../cluster/members/commands.js';
import type { MemberList } from '../../../cluster/members/member-list.js';
import { list as listed } from '../../../common/english-list.js';
import { phaseOf } from '../../../cluster/program/program-phase.js';
import { quorumSize } from '../../../core/types/quorum.js';
import { nearerMember } from '../distance.js';
import type { Problem } from '../problem.js';
import type { SelfReport } from '../self-report.js';

type Reports = ReadonlyMap<number, SelfReport>;

/** Failovers recur if the last three fall within this time, which covers one in every night. */
const RECURRING_MS = 3 * 24 * 3_600_000;

/** They remain a problem for as long again as they took to occur, and at least for this long. */
const MIN_REPORT_MS = 600_000;

/** Describes a failover. `time_ms` is the wall clock. */
export function failoverText(failover: Failover, time_ms: number): string {
  const { to, at_ms, outage_ms } = failover;
  const outage = outage_ms === undefined ? '' : ` The outage was ${secondsText(outage_ms)}.`;
  return `to node ${to}, ${durationText(time_ms - at_ms)} ago, because ${causeText(failover)}.${outage}`;
}

export function recurringFailovers(failovers: readonly Failover[], time_ms: number): Problem[] {
  const [first] = failovers;
  const last = failovers.at(-1);
  if (first === undefined || last === undefined || failovers.length < MAX_FAILOVERS) return [];
  const period_ms = Math.max(0, last.at_ms - first.at_ms);
  if (period_ms > RECURRING_MS || time_ms - last.at_ms > Math.max(period_ms, MIN_REPORT_MS)) return [];
  const causes = failovers.map(causeText).join('; ');
  const text = `The last ${failovers.length} failovers happened within ${durationText(Math.max(period_ms, 1_000))}: ${causes}.`;
  return [{ text, advice: failoverAdvice(failovers) }];
}

function failoverAdvice(failovers: readonly Failover[]): string {
  const stalls = failovers.filter(({ cause }) => isStall(cause));
  const crashes = failovers.filter(({ cause }) => !isStall(cause));
  const nodesOf = (some: readonly Failover[]): string => nodesText(some.map(({ from }) => from));
  const grace_ms = 2_000 * Math.round(Math.max(1, ...stalls.map(({ waited_ms }) => waited_ms / 1_000)));
  const for_stalls =
    `Look for pauses, overload and network faults on ${nodesOf(stalls)}. If they end sooner than the program ` +
    `starts, give all nodes --failover-grace-ms ${grace_ms} or more; a dead machine is then replaced that much later.`;
  const for_crashes = `The logs of ${nodesOf(crashes)} and of the service manager have the cause.`;
  return [...(stalls.length > 0 ? [for_stalls] : []), ...(crashes.length > 0 ? [for_crashes] : [])].join(' ');
}

function nodesText(members: readonly number[]): string {
  const ids = [...new Set(members)].sort((a, b) => a - b);
  return `${ids.length > 1 ? 'nodes' : 'node'} ${listed(ids)}`;
}

/** Reports a service that responds, but waits long for each commit. */
export function slowService(list: MemberList): Problem[] {
  const { members, leader, slow_members = [], delayed_members = [] } = list;
  if (leader === null) return [];
  const voters = members.filter(({ role }) => role === 'voter');
  const fast = voters.filter(({ id, presence }) => presence === 'here' && !slow_members.includes(id));
  if (slow_members.length > 0 && fast.length < quorumSize(voters.length)) {
    const text = `The service is slow, because every write waits for a slow machine: ${nodesText(slow_members)}.`;
    return [
      {
        text,
        advice:
          'Look for a cause that the machines share, such as their storage, their host or a backup job.',
      },
    ];
  }
  const paused = members.find(
    ({ runs_program, program }) => runs_program && phaseOf(program ?? {}) === 'paused',
  );
  const advice = 'If this persists, check the nodes’ load, disks and network.';
  if (paused !== undefined) {
    const text = `The service is slow: node ${paused.id} pauses the program while it waits for a majority.`;
    return [{ text, advice }];
  }
  if (delayed_members.length === 0) return [];
  const text = `The service is slow: requests wait for more than a second on ${nodesText(delayed_members)}.`;
  return [{ text, advice }];
}

/** Returns a note if the program should run on another member. */
export function placementNote(
  list: MemberList,
  reports: Reports,
  primary: number | null,
  has_key: boolean,
): string | undefined {
  return lastResortNote(list, reports, has_key) ?? distanceNote(list, reports, primary);
}

/** Returns a note if the primary is a last resort, and an ordinary voter could replace it. */
function lastResortNote({ members }: MemberList, reports: Reports, has_key: boolean): string | undefined {
  const primary = members.find(({ runs_program }) => runs_program);
  const other = members.find(({ id, role, last_resort }) => {
    const { kept, ready } = reports.get(id) ?? {};
    return role === 'voter' && last_resort !== true && kept !== undefined && ready === true;
  });
  if (primary?.last_resort !== true || other === undefined) return undefined;
  const command = commandsVia(primary.address, has_key)(`move-program ${other.id}`);
  return (
    `The primary, node ${primary.id}, is a last resort, and node ${other.id} is ready. ` +
    `The program does not move back by itself: run "${command}".`
  );
}

/** Returns a note if another member would serve much faster as the primary. */
function distanceNote(list: MemberList, reports: Reports, primary: number | null): string | undefined {
  const nearer = nearerMember('primary', primary, list, reports);
  if (nearer === undefined) return undefined;
  return (
    `${nearer.comparison} Run "paxosd move-program ${nearer.address}", ` +
    `and make sure that node ${primary} has --last-resort.`
  );
}
