import { expect } from 'chai';
import { DEFAULT_TIMES } from '../../src/core/state/state.js';
import { DEFAULT_GRACE_MS } from '../../src/keep/primary/primary-monitor.js';
import { deep } from '../support/depth.js';
import { LAYOUTS } from './model/cluster.js';
import { DAY_FAULTS, runDay } from './model/days.js';

const DAYS = deep(1, 30);

describe('keep, days of ordinary faults in the model', function () {
  this.timeout(deep(60_000, 1_800_000));

  for (const layout of LAYOUTS) {
    it(`restarts the program once per death and never for a brief stall, with ${layout}`, () => {
      const seen = new Set<string>();
      for (const start_ms of [1_000, 20_000, 60_000]) {
        for (let day = 1; day <= DAYS; day++) {
          const options = { seed: start_ms + day, layout, start_ms, grace_ms: DEFAULT_GRACE_MS };
          try {
            for (const name of runDay(options)) seen.add(name);
          } catch (error) {
            expect.fail(`${JSON.stringify(options)}: ${String(error)}`);
          }
        }
      }
      expect([...seen]).to.have.members(DAY_FAULTS);
    });
  }

  it('detects the restarts if the primary has only the leader timeout', () => {
    const options = {
      seed: 1,
      layout: LAYOUTS[0],
      start_ms: 1_000,
      grace_ms: DEFAULT_TIMES.leader_timeout_ms,
    };
    expect(() => runDay(options)).to.throw('restarts: ');
  });
});
