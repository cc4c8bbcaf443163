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
} from '../../../src/cluster/program/program-status.js';

const SELF = 2;

const REPORT: ProgramReport = {
  program: 'python3 notes.py 8000',
  file: 'notes/data.db',
  bytes: 4_096,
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
    ...{ is_present: true, idle_ms: 0, behind: 0 },
    ...{ session: node as ClientId, runs: 0, fronts: '8090,8091', file: '', is_failing: false },
    ...changes,
  };
}

/** Returns the `ProgramWatch` of node 2, and a function that advances the clock and polls it. */
function watching(): {
  poll: (after_ms: number, ...members: readonly ReplicationMember[]) => void;
  moves: ProgramMoved[];
  watch: ProgramWatch;
} {
  let now_ms = 1_000;
  const moves: ProgramMoved[] = [];
  const watch = new ProgramWatch({ self: SELF, now_ms: () => now_ms, onRuns: (moved) => moves.push(moved) });
  const poll = (after_ms: number, ...members: readonly ReplicationMember[]): void => {
    now_ms += after_ms;
    watch.poll(members);
  };
  return { poll, moves, watch };
}

describe('the status of a replicated program', () => {
  it("reports the failover time after the primary's machine fails", () => {
    const { poll, moves, watch } = watching();
    poll(0, member(1), member(2));
    poll(50, member(1, { runs: 1 }), member(2));
    poll(600, member(1, { runs: 1, idle_ms: 600 }), member(2));
    // The machine returns before another member is promoted. It is a new incarnation with a new session.
    poll(20, member(1, { session: 9 as ClientId }), member(2));
    poll(20, member(1, { session: 9 as ClientId }), member(2, { runs: 2 }));
    expect(moves).to.eql([{ from: 1, after_ms: 640 }]);
    poll(500, member(1), member(2, { runs: 2 }));
    expect(watch.since_ms(2)).to.equal(500);
  });

  it('reports the failover time if the primary fails while its program is paused', () => {
    const { poll, moves } = watching();
    poll(0, member(1, { runs: 1 }), member(2));
    poll(50, member(1, { health: 'paused' }), member(2));
    poll(2_000, member(1, { health: 'paused', idle_ms: 600 }), member(2, { runs: 2 }));
    expect(moves).to.eql([{ from: 1, after_ms: 600 }]);
  });

  it('reports no failover time after an orderly stop, and reports each new start', () => {
    const { poll, moves } = watching();
    poll(0, member(1, { runs: 1 }), member(2));
    poll(50, member(1), member(2));
    poll(50, member(1), member(2, { runs: 2 }));
    poll(50, member(1), member(2));
    poll(50, member(1), member(2, { runs: 2 }));
    expect(moves).to.eql([
      { from: 1, after_ms: null },
      { from: 2, after_ms: null },
    ]);
  });

  it('has no start time for a program that was running when its node was first seen', () => {
    const { poll, watch } = watching();
    poll(0, member(2));
    poll(50, member(1, { runs: 1 }), member(2));
    expect(watch.since_ms(1)).to.equal(null);
  });

  it('shows the reachable member with the latest epoch as the primary', () => {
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
