import { expect } from 'chai';
import { withMutant, type Mutant } from '../../../../tools/mutants/switches.js';
import { slowRows } from '../../../support/depth.js';
import type { Bounds } from './bounds.js';
import { ModelChecker } from './model-checker.js';
import { exploreAfter, preset, type Waypoint } from '../../../support/explored.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

const areArmed: Waypoint = (agents) =>
  agents.every(({ learner }) => learner.membership.tiebreaker?.armed === true);
const secondLeadsAlone: Waypoint = (agents) => agents[1]?.proposer.term?.electorate.is_claim === true;

/** The bounds and the landmarks behind which each mutant violates safety. */
const MUTANTS: readonly (readonly [Mutant, Bounds, ...Waypoint[]])[] = [
  ['claims_unarmed', preset('rejoin-1-3-4')],
  ['armed_survives_change', { ...preset('rejoin-1-2-4'), armed: true }],
  ['armed_by_old_leader', preset('rejoin-1-3-4')],
  ['claim_outlives_generation', { ...preset('rejoin-1-3-4'), winners: [1, 0], rounds: 5 }, areArmed],
  ['claim_ignores_pending_change', preset('pair-0-2-3')],
  ['claim_drops_accepted', preset('pair-1-1-4-1')],
  ['claim_term_adds_voter', preset('pair-grows-1-2-4'), secondLeadsAlone],
];

describe('model checker: two voters with a tiebreaker', function () {
  this.timeout(60_000);

  for (const [name, count] of Object.entries({
    'pair-1-1-2-1': 7_439,
    ...slowRows({ 'pair-0-1-3': 10_602, 'rejoin-1-2-4': 13_683 }),
  })) {
    it(`${name} has ${count} states, all of them safe`, () => {
      const { violation, complete, states } = new ModelChecker(preset(name)).run();
      expect(violation).to.equal(undefined);
      expect([complete, states]).to.deep.equal([true, count]);
    });
  }

  for (const [mutant, bounds, ...landmarks] of MUTANTS) {
    itWithMutants(`finds a violation with ${mutant}`, () => {
      const { violation } = withMutant(mutant, () => exploreAfter(bounds, landmarks));
      expect(violation?.reason).to.match(/is chosen|two values are chosen|among older voters/);
    });
  }
});

await loadMutantTests(import.meta.url);
