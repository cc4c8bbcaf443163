import { expect } from 'chai';
import { FINAL_SNAPSHOT_MS } from '../../../src/app/upgrade/final-snapshot.js';
import { step } from '../../../src/app/upgrade/state-machine.js';
import type { UpgradeState } from '../../../src/app/upgrade/state.js';
import { entry } from '../../../src/core/types/ids.js';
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

/** Whether a node that began to stop at time 0 has exited at `now_ms`. Its last chunk was at `chunk_ms`. */
function exitsAt(change: Partial<UpgradeState>, now_ms: number, chunk_ms: number): boolean {
  const cluster = initialCluster(SETTING);
  const node = change.copy === undefined ? 0 : 1;
  handle(cluster, SETTING, node, { type: 'stop', limit_ms: FINAL_SNAPSHOT_MS, is_prompt: false });
  const view = viewOf(cluster, SETTING, node, now_ms);
  const voters = view.voters.map((voter) => ({ ...voter, is_stopping: true }));
  const state = { ...cluster.machines[node]!.state, ...change };
  return step(state, { type: 'poll' }, { ...view, voters, chunk_ms }).state.phase.name === 'exited';
}

describe('closing the active version', () => {
  const round = viewOf(initialCluster(SETTING), SETTING, 0, 0).round ?? 0;
  const IN_TRANSIT: Record<string, Partial<UpgradeState>> = {
    sends: { phase: { purpose: 'stop', name: 'distributing', round, end: entry(1) } },
    fetches: { copy: { end: entry(1), is_over: false } },
  };

  for (const [verb, change] of Object.entries(IN_TRANSIT)) {
    it(`exceeds the limit by up to a minute while the node ${verb} the final snapshot`, () => {
      expect(exitsAt(change, 89_000, 88_000), 'with progress').to.equal(false);
      expect(exitsAt(change, 45_000, 30_000), 'after a stall').to.equal(true);
      expect(exitsAt(change, 90_000, 90_000), 'after a minute').to.equal(true);
    });
  }

  it('keeps the limit during a save, although another snapshot is being sent', () => {
    expect(exitsAt({ phase: { purpose: 'stop', name: 'saving', round } }, 30_000, 30_000)).to.equal(true);
  });

  it('waits for a slow request until the request timeout, before it gives up the final snapshot', () => {
    expect(phaseAfter(19_000, 20_000)).to.equal('draining');
    expect(phaseAfter(20_000, 20_000)).to.equal('distributing');
  });

  it('is not cut short by a brief request timeout', () => {
    expect(phaseAfter(4_000, 500)).to.equal('draining');
  });
});
