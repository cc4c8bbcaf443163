import { expect } from 'chai';
import { FINAL_SNAPSHOT_MS } from '../../../src/app/upgrade/final-snapshot.js';
import { step } from '../../../src/app/upgrade/state-machine.js';
import { handle, initialCluster, viewOf, type Setting } from './explorer/world.js';

const SETTING: Setting = {
  is_everywhere: false,
  is_replaced: true,
  lacks_member: true,
  may_crash: false,
  is_done: false,
  requests: 1,
};

/** Returns the phase of a closing leader whose application has spent `ms` on one request. */
function phaseAfter(ms: number, request_timeout_ms: number): string {
  const cluster = { ...initialCluster(SETTING), admitted: 2 };
  handle(cluster, SETTING, 0, { type: 'stop', limit_ms: FINAL_SNAPSHOT_MS, is_prompt: false });
  const view = { ...viewOf(cluster, SETTING, 0, ms), request_timeout_ms };
  return step(cluster.machines[0]!.state, { type: 'poll' }, view).state.phase.name;
}

describe('closing the active version', () => {
  it('waits for a slow request until the request timeout, before it gives up the final snapshot', () => {
    expect(phaseAfter(19_000, 20_000)).to.equal('draining');
    expect(phaseAfter(20_000, 20_000)).to.equal('distributing');
  });

  it('is not cut short by a brief request timeout', () => {
    expect(phaseAfter(4_000, 500)).to.equal('draining');
  });
});
