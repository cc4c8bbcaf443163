import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { EVERY } from '../../support/depth.js';
import { generateUpgradePlan } from './generate-upgrades.js';
import { simulate } from './simulation.js';

/** Seeds that have found a fault. */
const REGRESSIONS = {
  'a replay after a crash changes no value that was read': 103,
  'a slow save survives a stop with leader-only placement': 47,
  'a leader whose application is still starting cuts over by a snapshot': 73,
  'Done saves a final snapshot': 33,
  'two of three nodes stop without leaving a request in doubt': 49,
  'the remedies for a crashing request work without one member': 150,
  'the snapshot test starts no new files under the old name': 252,
};

const SEEDS = EVERY ? 200 : 4;

describe('simulated stops and application upgrades', function () {
  this.timeout(1_200_000);

  for (const [title, seed] of Object.entries(REGRESSIONS)) {
    it(title, async () => {
      expect((await simulate(generateUpgradePlan(seed))).failure?.message).to.equal(undefined);
    });
  }

  it(`need no operator except in the exempt waits, over ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      expect((await simulate(generateUpgradePlan(seed))).failure?.message, `seed ${seed}`).to.equal(
        undefined,
      );
    }
  });

  for (const [mutant, seed, kind] of [
    ['done_saves_nothing', 33, 'outage'],
    ['named_files_unscanned', 252, '7 applied'],
  ] as const) {
    itWithMutants(`reveal the mutant ${mutant}`, async () => {
      const { failure } = await withMutantAsync(mutant, () => simulate(generateUpgradePlan(seed)));
      expect(failure?.kind).to.equal(kind);
    });
  }
});

await loadMutantTests(import.meta.url);
