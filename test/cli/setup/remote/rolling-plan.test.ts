import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  nextAction,
  redundancyOf,
  type Action,
  type ClusterState,
  type NodeState,
  type Redundancy,
} from '../../../../src/cli/setup/remote/rolling-plan.js';

const DOWN = { is_running: false, obstacle: 'It is stopped.' };
const UNREADY = { obstacle: 'It is not ready.' };
const PRIMARY = { is_primary: true };

/** The hosts are a, b, c and so on. */
function clusterOf(nodes: readonly Partial<NodeState>[], more: Partial<ClusterState> = {}): ClusterState {
  const replica = {
    is_running: true,
    obstacle: undefined,
    is_voter: true,
    is_witness: false,
    is_primary: false,
    is_leader: false,
  };
  return {
    nodes: nodes.map((node, i) => ({ host: 'abcdef'[i]!, ...replica, ...node })),
    has_program: true,
    may_fail: 1,
    hazard: undefined,
    ...more,
  };
}

function next(state: ClusterState, pending: string, redundancy: Redundancy = 'majority'): string {
  const action = nextAction(state, new Set(pending), redundancy);
  return 'host' in action ? `${action.kind} ${action.host}` : action.kind;
}

describe('the plan of a rolling restart', () => {
  it('takes the replicas, then the leader, and moves the program before it takes the primary', () => {
    const state = clusterOf([PRIMARY, { is_leader: true }, {}]);
    const steps = ['abc', 'ab', 'a', ''].map((pending) => next(state, pending));
    expect(steps).to.eql(['restart c', 'restart b', 'switch-over a', 'done']);
  });

  it('takes a node that is down first, and no other one meanwhile', () => {
    const state = clusterOf([PRIMARY, {}, DOWN], { may_fail: 0 });
    expect([next(state, 'abc'), next(state, 'ab')]).to.eql(['restart c', 'wait']);
  });

  it('does not take a primary first because it responds late', () => {
    expect(next(clusterOf([{ ...PRIMARY, ...UNREADY }, {}, {}]), 'abc')).to.equal('wait');
  });

  it('waits during a membership change', () => {
    expect(next(clusterOf([PRIMARY, {}, {}], { hazard: 'A member is joining.' }), 'b')).to.equal('wait');
  });

  it('restarts replicas on which the program fails, but not the only node that can run it', () => {
    const state = clusterOf([PRIMARY, {}, {}], { may_fail: 0 });
    expect([next(state, 'bc'), next(state, 'a')]).to.eql(['restart b', 'wait']);
  });

  it("continues after an application's cutover has made two of five nodes unready", () => {
    const state = clusterOf([{}, {}, {}, UNREADY, UNREADY], { has_program: false, may_fail: 0 });
    expect(next(state, 'de')).to.equal('restart d');
  });

  it('waits until a pair is protected', () => {
    const steps = [0, 1].map((may_fail) => next(clusterOf([PRIMARY, {}], { may_fail }), 'ab', 'tiebreaker'));
    expect(steps).to.eql(['wait', 'restart b']);
  });

  it('restarts a single node, even one that is not ready, without a switchover', () => {
    for (const node of [PRIMARY, { ...PRIMARY, ...UNREADY }]) {
      expect(next(clusterOf([node], { may_fail: 0 }), 'a', 'none')).to.equal('restart a');
    }
  });

  it('counts on a tiebreaker only if both nodes have the same one throughout', () => {
    expect(redundancyOf(3, [undefined])).to.equal('majority');
    expect(redundancyOf(2, ['x', 'x', 'x', 'x'])).to.equal('tiebreaker');
    for (const stores of [
      [undefined, undefined],
      [undefined, 'x'],
      ['x', 'y'],
    ]) {
      expect(redundancyOf(2, stores)).to.equal('none');
    }
    expect(redundancyOf(1, ['x', 'x'])).to.equal('none');
  });

  it('stops a running node only beside a ready majority, and a serving primary only after all others', async () => {
    const node = fc.constantFrom<Partial<NodeState>>({}, {}, {}, DOWN, UNREADY);
    const cases = fc.tuple(
      fc.array(node, { minLength: 3, maxLength: 6 }),
      fc.nat(5),
      fc.subarray('abcdef'.split('')),
    );
    const check = ([nodes, primary, pending]: [Partial<NodeState>[], number, string[]]): void => {
      const state = clusterOf(nodes.map((one, i) => ({ ...one, is_primary: i === primary })));
      const action: Action = nextAction(state, new Set(pending), 'majority');
      const target = state.nodes.find(({ host }) => 'host' in action && host === action.host);
      if (target?.is_running !== true) return;
      const others = state.nodes.filter((one) => one !== target);
      expect(others.filter(({ obstacle }) => obstacle === undefined).length).to.be.above(nodes.length / 2);
      if (!target.is_primary || target.obstacle !== undefined) return;
      expect(action.kind).to.equal('switch-over');
      expect(others.filter(({ host }) => pending.includes(host))).to.eql([]);
    };
    await fc.assert(fc.property(cases, check), { seed: 1, numRuns: 3_000 });
  });
});
