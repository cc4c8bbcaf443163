import { expect } from 'chai';
import { withMutantAsync, type Mutant } from '../../../tools/mutants/switches.js';
import { EVERY } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { generateKeysPlan } from './generate-keys.js';
import { Counters } from './report/counters.js';
import { simulate } from './simulation.js';
import { CALM_DISK, CALM_NETWORK, type Plan } from './world/plan.js';

const LONGEST_MS = 8_000;
const SEEDS = EVERY ? 100 : 6;

/** The seeds tried for each mutant, because any change to the node alters the random choices of a run. */
const CANDIDATES = 100;

/** Three nodes that take frequent snapshots, and whose leader crashes repeatedly. */
function failoverPlan(seed: number): Plan {
  const usual = { ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false };
  const crash = { kind: 'crash', node: 'leader', power: true, effects: 3, down_ms: 300 } as const;
  return {
    seed,
    nodes: 3,
    has_app: true,
    prehistory: 0,
    duration_ms: 5_000,
    network: { ...CALM_NETWORK, loss: 0.1, most_ms: 10 },
    disk: CALM_DISK,
    clients: { ...usual, count: 1, depth: 2, think_ms: 10, patience_ms: 500, keyed: 4 },
    timers_first: 0,
    skew: 0,
    snapshots: { log_bytes: 4_000, state_bytes: 100, failures: 0 },
    actions: [1_500, 2_500, 3_500].map((at_ms) => ({ ...crash, at_ms })),
  };
}

const DETECTED: readonly (readonly [Mutant, RegExp])[] = [
  ['keys_not_saved', /has another key table/],
  ['compacted_key_matches_any_value', /gets the response to another value/],
  ['keys_before_format', /precedes the format/],
];

describe('simulated clusters with keyed requests', function () {
  this.timeout(400_000);

  it(`execute each key once, and never respond to another value, over ${SEEDS} seeds`, async () => {
    const counters = new Counters();
    for (let seed = 1; seed <= SEEDS; seed++) {
      for (const plan of [generateKeysPlan(seed, LONGEST_MS), failoverPlan(seed)]) {
        const result = await simulate(plan);
        expect(result.failure?.message, `seed ${seed}`).to.equal(undefined);
        counters.merge(result.counters);
      }
    }
    for (const seen of ['repeated', 'reused', 'repeated after compaction', 'reused after compaction']) {
      expect(counters.get(`keys: ${seen}`), seen).to.be.greaterThan(0);
    }
  });

  for (const [mutant, violation] of DETECTED) {
    itWithMutants(`detect ${mutant}`, async () => {
      for (let seed = 1; seed <= CANDIDATES; seed++) {
        const { failure } = await withMutantAsync(mutant, () => simulate(failoverPlan(seed)));
        if (failure?.kind !== '8 once' || !violation.test(failure.message)) continue;
        expect((await simulate(failoverPlan(seed))).failure?.message).to.equal(undefined);
        return;
      }
      expect.fail(`survives ${CANDIDATES} seeds`);
    });
  }
});

await loadMutantTests(import.meta.url);
