import { expect } from 'chai';
import { closeReport } from '../../../src/app/upgrade/state-machine.js';
import { INITIAL_STATE } from '../../../src/app/upgrade/state.js';
import { entry } from '../../../src/core/types/ids.js';
import { handle, initialCluster, type Setting } from './explorer/world.js';

const SETTING: Setting = {
  is_everywhere: true,
  is_replaced: true,
  lacks_member: false,
  may_crash: false,
  is_done: false,
  requests: 0,
};

describe('a leader that saves the final snapshot of a cutover', () => {
  it('closes the version once too few voters stay, so that they wait for that snapshot', () => {
    const cluster = { ...initialCluster(SETTING), is_paused: true };
    const leader = cluster.machines[0]!;
    const trial = { entry: entry(0), ms: 0 };
    const attempt = {
      version: 'new',
      round: 0,
      began_ms: 0,
      until_ms: 60_000,
      source: 'snapshot',
      trial,
    } as const;
    leader.state = {
      ...INITIAL_STATE,
      calls: 'drained',
      phase: { purpose: 'cutover', name: 'saving', attempt },
    };
    leader.saving = cluster.answered;
    const learnOfStop = (follower: number): void => {
      leader.knows |= 1 << follower;
      handle(cluster, SETTING, 0, { type: 'poll' });
    };
    learnOfStop(1);
    expect(leader.state.phase.purpose, 'a majority stays').to.equal('cutover');
    learnOfStop(2);
    expect(closeReport(leader.state)).to.deep.equal({ is_closing: true, closed: undefined });
    leader.saved = leader.saving;
    leader.saving = -1;
    handle(cluster, SETTING, 0, { type: 'saved', entry: entry(leader.saved) });
    expect(closeReport(leader.state)).to.deep.equal({ is_closing: true, closed: cluster.answered });
    expect(cluster.is_paused).to.equal(true);
  });
});
