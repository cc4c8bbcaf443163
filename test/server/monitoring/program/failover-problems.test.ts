import { expect } from 'chai';
import { FailoverHistory, type Failover } from '../../../../src/cluster/program/failover-history.js';
import type { MemberList } from '../../../../src/cluster/members/member-list.js';
import type { SelfReport } from '../../../../src/server/monitoring/self-report.js';
import {
  failoverText,
  placementNote,
  recurringFailovers,
  slowService,
} from '../../../../src/server/monitoring/program/failover-problems.js';

const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;

function failovers(interval_ms: number, cause = 'silent'): Failover[] {
  return [2, 3, 4].map((epoch, i) => ({
    epoch,
    from: 1,
    to: 2,
    cause,
    at_ms: i * interval_ms,
    waited_ms: 5_100,
  }));
}

function listOf(differences: Partial<MemberList> = {}): MemberList {
  const members = [1, 2, 3].map((id) => ({
    id,
    address: `10.0.0.${id}:7001`,
    role: 'voter',
    presence: 'here',
  }));
  return { leader: 1, members, ...differences } as MemberList;
}

describe('the history of failovers', () => {
  it('passes the last three from member to member, and completes one with its outage', () => {
    const [promoter, other] = [new FailoverHistory(), new FailoverHistory()];
    const last = { ...failovers(1_000)[2]!, epoch: 5 };
    for (const failover of [...failovers(1_000), last]) promoter.add(failover);
    other.merge(promoter.text);
    const incomplete = other.text;
    promoter.add({ ...last, outage_ms: 6_000 });
    promoter.merge(incomplete);
    other.merge(promoter.text);
    expect(other.records.map(({ epoch }) => epoch)).to.eql([3, 4, 5]);
    expect(failoverText(other.records[2]!, 9_000)).to.equal(
      'to node 2, 7 s ago, because node 1 did not respond for 5.1 s. The outage was 6.0 s.',
    );
  });

  it('ignores malformed records, and accepts the causes and fields of later releases', () => {
    const history = new FailoverHistory();
    history.merge('silent:2:1,exited:x:1:2:3:4,melted:4:1:2:3:4:5:6');
    expect(history.records).to.eql([
      { epoch: 4, from: 1, to: 2, cause: 'melted', at_ms: 3, waited_ms: 4, outage_ms: 5 },
    ]);
  });
});

describe('problems of the failovers', () => {
  it('reports three for as long as the pattern may continue', () => {
    const count = (interval_ms: number, later_ms: number): number =>
      recurringFailovers(failovers(interval_ms), 2 * interval_ms + later_ms).length;
    expect([count(MINUTE_MS, 9 * MINUTE_MS), count(MINUTE_MS, 11 * MINUTE_MS)]).to.eql([1, 0]);
    expect([count(DAY_MS, DAY_MS), count(DAY_MS, 3 * DAY_MS), count(7 * DAY_MS, 0)]).to.eql([1, 0, 0]);
    expect(recurringFailovers(failovers(MINUTE_MS).slice(1), 2 * MINUTE_MS)).to.eql([]);
  });

  it('suggests a longer grace period only for stalls', () => {
    expect(recurringFailovers(failovers(1), 2)[0]?.advice).to.include('--failover-grace-ms 10000');
    expect(recurringFailovers(failovers(1, 'exited'), 2)[0]?.advice).to.not.include('--failover-grace-ms');
  });

  it('calls the service slow only if every majority has a slow disk', () => {
    expect(slowService(listOf({ slow_members: [1] }))).to.eql([]);
    expect(slowService(listOf({ slow_members: [1, 3] }))[0]?.text).to.include('slow machine: nodes 1 and 3');
  });

  it('names the switchover away from a last resort, while an ordinary voter is ready', () => {
    const note = (last_resorts: number[], ready: number[]): string | undefined => {
      const members = listOf().members.map((member) => ({
        ...member,
        ...(member.id === 3 && { runs_program: true as const }),
        ...(last_resorts.includes(member.id) && { last_resort: true as const }),
      }));
      const reports = members.map(
        ({ id }) => [id, { kept: {}, ready: ready.includes(id) } as SelfReport] as const,
      );
      return placementNote(listOf({ members }), new Map(reports), 3, false);
    };
    expect(note([3], [2, 3])).to.match(/node 3, is a last resort, .*"paxosd move-program 2\b/);
    expect([note([3], [3]), note([2, 3], [2, 3]), note([1], [1, 2, 3])]).to.eql([
      undefined,
      undefined,
      undefined,
    ]);
  });

  it('suggests --last-resort only for a primary that is much farther from a majority', () => {
    const note = (...round_trips_ms: number[]): string | undefined => {
      const reports = round_trips_ms.map(
        (majority_round_trip_ms, i) =>
          [i + 1, { kept: {}, ready: true, majority_round_trip_ms } as SelfReport] as const,
      );
      return placementNote(listOf(), new Map(reports), 3, false);
    };
    expect(note(2, 1, 150))
      .to.include('move-program 10.0.0.2:7001')
      .and.include('node 3 has --last-resort');
    expect([note(1, 1, 20), note(100, 100, 150), note(150, 1, 1)]).to.eql([undefined, undefined, undefined]);
  });
});
