import { expect } from 'chai';
import type { ClientId } from '../../../src/core/types/ids.js';
import { Durations } from '../../../src/common/durations.js';
import {
  keptStatus,
  ProgramWatch,
  whyNotServed,
  type ProgramReport,
  type ProgramMoved,
  type ReplicationMember,
} from '../../../src/cluster/members/program-status.js';

const SELF = 2;

const REPORT: ProgramReport = {
  program: 'python3 notes.py 8000',
  file: 'notes/data.db',
  bytes: 4_096,
  wal_bytes: 0,
  epoch: 1,
  starts: 0,
  unkept: ["notes/uploads isn't kept"],
  held_back: new Durations(),
  lately: { p50_ms: 1, p99_ms: 4 },
  problem: 'port 8000 is taken',
};

function member(node: number, changes: Partial<ReplicationMember> = {}): ReplicationMember {
  return {
    ...{ node, address: { address: `10.0.0.${node}`, port: '7001' }, role: 'voter' },
    ...{ is_present: true, heard_ms_ago: 0, behind: 0 },
    ...{ session: node as ClientId, runs: 0, fronts: '8090,8091', file: '', is_failing: false },
    ...changes,
  };
}

/** Node 2, which looks at the members again and again. */
function watching(): {
  look: (after_ms: number, ...members: readonly ReplicationMember[]) => void;
  moves: ProgramMoved[];
  watch: ProgramWatch;
} {
  let now_ms = 1_000;
  const moves: ProgramMoved[] = [];
  const watch = new ProgramWatch({ self: SELF, now_ms: () => now_ms, onRuns: (moved) => moves.push(moved) });
  const look = (after_ms: number, ...members: readonly ReplicationMember[]): void => {
    now_ms += after_ms;
    watch.look(members);
  };
  return { look, moves, watch };
}

describe('a kept program, as its nodes see it', () => {
  it('says how long after the death of a machine another one goes on', () => {
    const { look, moves, watch } = watching();
    look(0, member(1), member(2));
    look(50, member(1, { runs: 1 }), member(2));
    look(600, member(1, { runs: 1, heard_ms_ago: 600 }), member(2));
    // The machine is back before anybody else runs the program: that is another life, with another session.
    look(20, member(1, { session: 9 as ClientId }), member(2));
    look(20, member(1, { session: 9 as ClientId }), member(2, { runs: 2 }));
    expect(moves).to.eql([{ from: 1, after_ms: 640 }]);
    look(500, member(1), member(2, { runs: 2 }));
    expect(watch.since_ms(2)).to.equal(500);
  });

  it('names no such time if the program was ended there, and tells of a new start', () => {
    const { look, moves } = watching();
    look(0, member(1, { runs: 1 }), member(2));
    look(50, member(1), member(2));
    look(50, member(1), member(2, { runs: 2 }));
    look(50, member(1), member(2));
    look(50, member(1), member(2, { runs: 2 }));
    expect(moves).to.eql([
      { from: 1, after_ms: null },
      { from: 2, after_ms: null },
    ]);
  });

  it("doesn't know since when a program runs that was there before", () => {
    const { look, watch } = watching();
    look(0, member(2));
    look(50, member(1, { runs: 1 }), member(2));
    expect(watch.since_ms(1)).to.equal(null);
  });

  it('is where the latest epoch is, of those that answer', () => {
    const since_ms = (): number => 7;
    const status = (...members: ReplicationMember[]): ReturnType<typeof keptStatus> =>
      keptStatus(REPORT, members, SELF, since_ms);
    const there = status(member(1, { runs: 3 }), member(2), member(3, { runs: 2 }));
    expect(there).to.include({ runs_on: '10.0.0.1:7001', since_ms: 7, held_back: null, problem: null });
    expect(there.ports).to.eql(['8090', '8091']);
    expect(whyNotServed(there)).to.equal(undefined);
    expect(status(member(2, { runs: 3 })).held_back).to.equal(REPORT.lately);
    const nowhere = status(member(1, { runs: 3, is_present: false }), member(2));
    expect(nowhere).to.include({ runs_on: null, since_ms: null });
    expect(whyNotServed(nowhere)?.text).to.equal('the program is not running: port 8000 is taken');
    expect(whyNotServed(undefined)).to.equal(undefined);
  });
});
