import { expect } from 'chai';
import type { MemberList } from '../../../src/cluster/members/member-list.js';
import type { SelfReport } from '../../../src/server/monitoring/self-report.js';
import { causesAmong } from '../../../src/pages/live/verdict.js';
import { problemsOf } from '../../../src/server/monitoring/problems.js';

function problemsWith(differences: Partial<MemberList>, absent?: number): ReturnType<typeof problemsOf> {
  const members = [1, 2, 3].map((id) => {
    const presence = id === absent ? 'silent' : 'here';
    return { id, address: `10.0.0.${id}:7001`, role: 'voter', presence, behind: 0 };
  });
  const list = { self: 1, leader: 1, members, answering: 3, may_fail: 0, change: null, ...differences };
  const reportOf = (member: number): SelfReport =>
    ({
      member,
      flush_ms: 900,
      kept: null,
      disk: null,
      reason: null,
      differs_at: null,
      alarms: undefined,
    }) as never;
  return problemsOf({
    list: list as MemberList,
    reports: new Map((differences.slow_members ?? []).filter((id) => id > 1).map((id) => [id, reportOf(id)])),
    refusalOf: () => undefined,
    leader_timeout_ms: 400,
    has_key: true,
  });
}

describe('the causes among the problems', () => {
  it('shows one problem for slow machines, and retains every code', () => {
    const problems = problemsWith({ slow_members: [1, 2, 3] });
    expect(problems.map(({ code }) => code)).to.include.members(['service-slow', 'member-slow', 'disk-slow']);
    expect(causesAmong(problems).map(({ text }) => text)).to.eql([
      'Nodes 1, 2 and 3 cannot store or transfer data in time.',
    ]);
  });

  it('lists an unreachable member before a delay, and names the delayed node', () => {
    const [first, second] = causesAmong(problemsWith({ answering: 2, delayed_members: [2] }, 3));
    expect(first?.code).to.equal('member-absent');
    expect(second?.text).to.include('on node 2');
  });
});
