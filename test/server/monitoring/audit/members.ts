import type { AuditStatus } from '../../../../src/app/audit/status.js';
import type { MemberList, MemberStatus } from '../../../../src/cluster/members/member-list.js';
import { readReport, type SelfReport } from '../../../../src/server/monitoring/self-report.js';

/** Three voters, of which the first leads and reports. `third` changes the last. */
export function listOf(third: Partial<MemberStatus> = {}): MemberList {
  const members = [1, 2, 3].map((id): MemberStatus => {
    const place = { id, address: `10.0.0.${id}:7001`, role: 'voter', presence: 'here' } as const;
    return { ...place, state: '', behind: 0, last_heard_ms_ago: 1, release: '2.0.0', ...(id === 3 && third) };
  });
  return { self: 1, leader: 1, members, answering: 3, may_fail: 1, change: null, waits_for: null };
}

export function audited(audit: Partial<AuditStatus> = {}): Partial<SelfReport> {
  return {
    audit: {
      equal: null,
      uncompared: null,
      doubt: null,
      undecided_at: null,
      postponed_at: null,
      set_aside: [],
      repairs: 0,
      ...audit,
    },
  };
}

/** The reports of members 1, 2 and so on, as another node reads them. */
export function reportsOf(...reports: readonly Partial<SelfReport>[]): Map<number, SelfReport> {
  return new Map(
    reports.map((report, i) => [
      i + 1,
      readReport(JSON.stringify({ member: i + 1, ready: true, ...report }))!,
    ]),
  );
}
