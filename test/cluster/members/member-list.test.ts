import { expect } from 'chai';
import { clientId, entry } from '../../../src/core/types/ids.js';
import { memberList } from '../../../src/cluster/members/member-list.js';
import { NOTHING_REPORTED, type PeerState } from '../../../src/cluster/members/peer-state.js';
import { OneAgent } from '../../support/one-agent.js';
import type { Condition } from '../../../src/cluster/conditions/condition.js';

const DISK_FULL: Condition = { code: 'disk-full', text: 'the data volume is full' };

/** `may_fail` as reported by a healthy leader with these two peers. */
function mayFail(...peers: readonly Partial<PeerState>[]): number {
  const { state } = new OneAgent().lead();
  const present = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };
  return memberList(state, (peer) => ({ ...present, ...peers[peer - 1] }), undefined).may_fail;
}

function standby(
  version: string,
  changes: Partial<NonNullable<PeerState['standby']>> = {},
): Partial<PeerState> {
  const report = {
    state: entry(0),
    agreed: entry(0),
    is_alike: true,
    loads: true,
    is_fresh: false,
    about: '',
  };
  return {
    version,
    ineligible: { code: 'app-standby', text: 'standby' },
    standby: { ...report, ...changes },
  };
}

describe('the number of members that may fail', () => {
  it('counts a standby version only if it could take over without the active one', () => {
    expect(mayFail({}, standby('b'))).to.equal(1);
    expect(mayFail(standby('b'), standby('b'))).to.equal(1);
    expect(mayFail(standby('b'), standby('c'))).to.equal(0);
    expect(mayFail(standby('b'), standby('b', { is_alike: false }))).to.equal(0);
  });

  it('does not count a voter that is still copying the log', () => {
    expect(mayFail({}, { behind: 3, lag_ms: 100, changes: 0 }), 'entries in flight').to.equal(1);
    expect(mayFail({}, { behind: 5000, lag_ms: 100 }), 'many entries').to.equal(0);
    expect(mayFail({}, { behind: 3, lag_ms: 10_000 }), 'a few large entries').to.equal(0);
    expect(mayFail({}, { behind: 3, lag_ms: 100, changes: -1 }), 'a change of the members').to.equal(0);
  });

  it('does not count a voter whose data volume is full', () => {
    expect(mayFail({}, { ineligible: DISK_FULL })).to.equal(0);
    expect(mayFail({ ineligible: DISK_FULL }, { ineligible: DISK_FULL }), 'they still vote').to.equal(0);
  });
});

describe('the lag of the members', () => {
  it('is unknown without a leader', () => {
    const peer = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0, behind: 0 };
    const lags = ({ state }: OneAgent): (number | null)[] =>
      memberList(state, () => peer, undefined).members.map(({ behind }) => behind);
    expect(lags(new OneAgent())).to.eql([null, null, null]);
    expect(lags(new OneAgent().lead())).to.eql([0, 0, 0]);
  });
});

describe('the state of a replica', () => {
  function stateWith(text: string | undefined, problem: string): string | undefined {
    const present = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };
    const keeps = { session: clientId(1), runs: 0, fronts: '', file: '', is_failing: false, problem };
    const ineligible: Condition | undefined = text === undefined ? undefined : { code: 'app-starting', text };
    const peer = { ...present, ineligible, keeps };
    return memberList(new OneAgent().lead().state, () => peer, undefined).members[1]?.state;
  }

  it('gives the cause of its ineligibility once', () => {
    expect(stateWith(undefined, 'no space')).to.equal('follows; not eligible as primary: no space');
    expect(stateWith('the replica process has exited', 'the replica process has exited')).to.equal(
      'follows; the replica process has exited; not eligible as primary',
    );
  });
});

describe('the state of a pair', () => {
  const pair = { state: 'protected', text: 'Either member may fail now.' } as const;
  const listWith = (peer: Partial<PeerState>, ineligible?: Condition) => {
    const present = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };
    return memberList(new OneAgent(0, 2).state, () => ({ ...present, ...peer }), ineligible, { pair });
  };

  it('is protected only if either member could serve alone', () => {
    expect(listWith({})).to.deep.include({ may_fail: 1, pair });
    const ineligible: Condition = { code: 'app-crashing', text: 'the application crashes repeatedly' };
    for (const list of [
      listWith({ ineligible }),
      listWith({}, ineligible),
      listWith({ ineligible: DISK_FULL }),
    ]) {
      expect(list.may_fail).to.equal(0);
      expect(list.pair?.state).to.equal('unprotected');
    }
  });
});
