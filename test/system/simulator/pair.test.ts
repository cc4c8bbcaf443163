import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { EVERY } from '../../support/depth.js';
import { generatePairPlan } from './generate-pair.js';
import { simulate } from './simulation.js';
import { CALM_DISK, CALM_NETWORK, type Plan } from './world/plan.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/** An armed pair that is partitioned. Node 1 reaches the bucket only after node 0 has won. */
const PARTITION: Plan = {
  seed: 1,
  nodes: 2,
  spares: 0,
  has_app: false,
  prehistory: 0,
  duration_ms: 25_000,
  network: CALM_NETWORK,
  disk: CALM_DISK,
  clients: {
    count: 2,
    depth: 1,
    think_ms: 500,
    patience_ms: 1_000,
    ask_again: 0,
    query: 0,
    leave: 0,
    half_close: 0,
    long_values: false,
  },
  timers_first: 0,
  skew: 0,
  bucket: { faults: 0 },
  actions: [
    { kind: 'bucket-outage', node: 1, for_ms: 3_000, at_ms: 5_000 },
    {
      kind: 'cut',
      cuts: [
        [0, 1],
        [1, 0],
      ],
      for_ms: 19_000,
      at_ms: 5_000,
    },
  ],
};

/** Neither node reaches the bucket during a partition, so both have tried to claim when it ends. */
const OUTAGE: Plan = {
  ...PARTITION,
  duration_ms: 10_000,
  actions: [
    ...[0, 1].map((node) => ({ kind: 'bucket-outage', node, for_ms: 5_000, at_ms: 5_000 }) as const),
    {
      kind: 'cut',
      cuts: [
        [0, 1],
        [1, 0],
      ],
      for_ms: 3_000,
      at_ms: 5_000,
    },
  ],
};

describe('simulator: two machines', function () {
  this.timeout(120_000);

  for (let seed = 1; seed <= (EVERY ? 50 : 1); seed++) {
    it(`is safe and recovers with seed ${seed}`, async () => {
      const { failure } = await simulate(generatePairPlan(seed));
      expect(failure?.message, `npm run seeded -- simulator --pair --seed ${seed}`).to.equal(undefined);
    });
  }

  it('lets one side of a partition continue, and renews a claim that was attempted', async () => {
    const partition = await simulate(PARTITION);
    expect(partition.failure?.message).to.equal(undefined);
    expect(partition.counters.get('demoted: this node has won the tiebreaker')).to.equal(4);
    const outage = await simulate(OUTAGE);
    expect(outage.failure?.message).to.equal(undefined);
    expect(outage.counters.get('demoted: the claim must be renewed')).to.be.at.least(1);
  });

  for (const [mutant, plan, failure] of [
    ['claim_deleted', PARTITION, /^18 claim/],
    ['spent_claim_stays', OUTAGE, /^liveness.*must be renewed/],
    ['sole_voter_must_be_armed', OUTAGE, /^liveness.*at its readmission/],
  ] as const) {
    itWithMutants(`fails with ${mutant}`, async () => {
      expect((await withMutantAsync(mutant, () => simulate(plan))).failure?.message).to.match(failure);
    });
  }
});

await loadMutantTests(import.meta.url);
