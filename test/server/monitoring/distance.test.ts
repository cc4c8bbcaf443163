import { expect } from 'chai';
import type { MemberList } from '../../../src/cluster/members/member-list.js';
import { distantLeaderNote } from '../../../src/server/monitoring/distance.js';
import type { SelfReport } from '../../../src/server/monitoring/self-report.js';

interface Member {
  readonly ms?: number;
  readonly ready?: boolean;
  readonly witness?: true;
}

/** The note for these members, of which the last leads. */
function note(...all: readonly Member[]): string | undefined {
  const members = all.map(({ witness }, i) => ({ id: i + 1, address: `10.0.0.${i + 1}:7001`, witness }));
  const reports = all.map(
    ({ ms, ready = true }, i) => [i + 1, { ready, majority_round_trip_ms: ms } as SelfReport] as const,
  );
  return distantLeaderNote({ members, leader: all.length } as unknown as MemberList, new Map(reports), false);
}

describe('the note on a distant leader', () => {
  it('names the voter that is nearest to a majority, and the command', () => {
    expect(note({ ms: 31 }, { ms: 30 }, { ms: 70 }))
      .to.include('node 3, needs 70 ms')
      .and.include('node 2 only 30 ms')
      .and.include('paxosd transfer-leader 10.0.0.2:7001');
  });

  it('is absent unless the difference is both twofold and 30 ms', () => {
    expect(note({ ms: 1 }, { ms: 1 }, { ms: 25 })).to.equal(undefined);
    expect(note({ ms: 150 }, { ms: 150 }, { ms: 200 })).to.equal(undefined);
  });

  it('recommends neither a witness nor a node that is not ready', () => {
    expect(note({ ms: 2, witness: true }, { ms: 2, ready: false }, { ms: 200 })).to.equal(undefined);
  });

  it("is absent while the leader's round trip is unknown", () => {
    expect(note({ ms: 2 }, { ms: 2 }, {})).to.equal(undefined);
  });
});
