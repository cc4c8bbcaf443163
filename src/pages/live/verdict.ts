import type { ClusterView } from '../../server/monitoring/cluster-view.js';
import type { Problem } from '../../server/monitoring/problem.js';

/** The fields of a `ClusterView` that every release reports, and `kept`, which 0.2.0 lacks. */
type VerdictInputs = Pick<
  ClusterView,
  'leader' | 'voters' | 'answering' | 'may_fail' | 'members' | 'troubles'
> &
  Partial<Pick<ClusterView, 'kept'>>;

/** The health of a cluster, as the status page and `paxosd status` show it. */
export interface Verdict {
  /** `bad`: no requests are served. `fair`: they are served, but there is a problem. */
  readonly severity: 'good' | 'fair' | 'bad';
  readonly headline: string;
  /** The leader and the fault tolerance, in complete sentences. */
  readonly summary: string;
}

export function verdictOf(view: VerdictInputs): Verdict {
  const summary = summaryOf(view);
  const outage = outageOf(view);
  if (outage !== undefined) return { severity: 'bad', headline: outage, summary };
  const { length } = causesAmong(view.troubles);
  if (length === 0) return { severity: 'good', headline: 'Healthy', summary };
  const serving = view.troubles.some(({ code }) => code === 'service-slow') ? 'Serving slowly' : 'Serving';
  const headline = `${serving}, with ${length === 1 ? 'a problem' : `${length} problems`}`;
  return { severity: 'fair', headline, summary };
}

/** Returns the problems to display, which omits those that only repeat the cause of another. */
export function causesAmong(problems: readonly Problem[]): Problem[] {
  return problems.filter(({ explained_by }) => explained_by === undefined);
}

function outageOf({ leader, may_fail, kept, members }: VerdictInputs): string | undefined {
  if (may_fail < 0) return 'The cluster has no quorum';
  if (leader === null) return 'A leader is being elected';
  if (kept?.member === null) return `The program is ${kept.health === 'paused' ? 'paused' : 'not running'}`;
  return isLeaderBlocked(members) ? 'The leader cannot serve requests' : undefined;
}

export function isLeaderBlocked(members: ClusterView['members']): boolean {
  return members.some(({ leads, report }) => leads && report?.ready === false);
}

function summaryOf({ leader, voters, answering, may_fail, kept, members }: VerdictInputs): string {
  const leads = leader === null ? '' : `Node ${leader} is the leader. `;
  const reachable = `${leads}${answering} of ${voters} voters ${answering === 1 ? 'is' : 'are'} reachable`;
  // A service that is down has shown no tolerance for failures.
  if (may_fail >= 0 && (kept?.member === null || isLeaderBlocked(members))) return `${reachable}.`;
  const spare =
    may_fail < 0
      ? 'no quorum'
      : `the cluster tolerates ${may_fail === 0 ? 'no' : may_fail} ${may_fail > 1 ? 'failures' : 'failure'}`;
  return `${reachable}: ${spare}.`;
}
