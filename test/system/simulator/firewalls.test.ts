import { expect } from 'chai';
import { EVERY } from '../../support/depth.js';
import { generatePlan } from './generate-plan.js';
import { simulate } from './simulation.js';
import { FIREWALLS } from './world/link-checks.js';
import type { Plan } from './world/plan.js';

const SEEDS = EVERY ? 40 : 2;

/** Long enough for an exclusion, and for other faults during it. */
const DURATION_MS = 15_000;

const OTHER_FAULTS = ['crash', 'cut', 'pause', 'disk-hang', 'hand-over', 'break-streams'];

function planWith(seed: number, firewall: keyof typeof FIREWALLS): Plan {
  const { nodes, network, disk, clients, actions } = generatePlan(seed, undefined, seed % 2 === 1 ? 3 : 5);
  return {
    seed,
    nodes,
    has_app: true,
    prehistory: 0,
    duration_ms: DURATION_MS,
    network,
    disk,
    clients: { ...clients, count: 2, depth: 1, think_ms: 300, large_values: 0.2, readers: 0, watchers: 0 },
    timers_first: 0,
    skew: 0,
    firewall,
    actions: actions.filter(({ kind }) => OTHER_FAULTS.includes(kind)),
  };
}

describe('simulated clusters with link checks', function () {
  this.timeout(400_000);

  for (const firewall of Object.keys(FIREWALLS) as (keyof typeof FIREWALLS)[]) {
    it(`satisfy every invariant and replace a leader that drops ${firewall}, over ${SEEDS} seeds`, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { failure } = await simulate(planWith(seed, firewall));
        expect(failure?.message, `seed ${seed}`).to.equal(undefined);
      }
    });
  }
});
