import { expect } from 'chai';
import { configurationOf } from '../../../../src/core/types/configuration.js';
import type { Decree } from '../../../../src/core/types/decree.js';
import { entry } from '../../../../src/core/types/ids.js';
import { withMutant, type Mutant } from '../../../../tools/mutants/switches.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Bounds } from './bounds.js';
import { ModelChecker } from './model-checker.js';
import { checkLiveness } from './liveness.js';
import { SHIPPED } from './protocol.js';
import { EVERY } from '../../../support/depth.js';
import { exploreAfter, leads, preset, type Waypoint } from '../../../support/explored.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

/** The decree that an agent has accepted at an entry, and its round. */
function held(agent: AgentState | undefined, e: number): { round: number; decree: Decree } | undefined {
  return agent?.acceptor.accepted.get(entry(e));
}

/** Only agent 0 has accepted a membership entry, which follows another entry that only it has. */
const holdsRival: Waypoint = ([zero]) => {
  const rival = held(zero, 1);
  return (
    rival?.round === 0 && configurationOf(rival.decree)?.list !== undefined && held(zero, 0)?.decree.no === 1
  );
};

/** Agent 1 gets a competing membership entry chosen, which removes agent 2. */
const RIVALS: readonly Waypoint[] = [
  (agents) => leads(agents, 0),
  (agents) => holdsRival(agents) && leads(agents, 0) && agents[1]?.acceptor.length === 0,
  (agents) => holdsRival(agents) && leads(agents, 1) && agents[1]?.acceptor.length === 0,
  (agents) => holdsRival(agents) && agents[1]?.learner.membership.voters.length === 2,
  (agents) => holdsRival(agents) && agents[0]?.learner.membership.voters.length === 2,
  (agents) => holdsRival(agents) && agents[0]?.acceptor.promised.round === 3,
];

describe('model checker: membership changes', function () {
  this.timeout(60_000);

  const COUNTS: Record<string, number> = {
    ...(EVERY && { 'add-3-1-3': 32_502, 'remove-2-1-3-1': 24_457 }),
    'replace-2-2-4': 11_799,
  };
  for (const [name, count] of Object.entries(COUNTS)) {
    it(`${name} has ${count} states, all safe, and a leader can be elected from the sampled ones`, () => {
      const checker = new ModelChecker(preset(name));
      const { violation, complete, states, sometimes } = checker.run();
      expect(violation).to.equal(undefined);
      expect([complete, states]).to.deep.equal([true, count]);
      expect(sometimes.led_by_new_voters).to.be.above(0);
      if (name.startsWith('replace')) expect(sometimes.led_after_two_changes).to.be.above(0);
      const { stuck, tried } = checkLiveness(checker, SHIPPED, { sample: 300 });
      expect(stuck).to.deep.equal([]);
      expect(tried).to.be.above(250);
    });
  }

  const two = { agents: 2, entries: 1, rounds: 4, restarts: 1, learners: true };
  const removed: Bounds = { ...two, voters: [[0, 1], [0]] };
  const replaced: Bounds = { ...two, entries: 2, restarts: 0, voters: [[0], [0, 1], [1]] };
  const rivals: Bounds = {
    ...{ ...two, agents: 3, entries: 2, rounds: 5, restarts: 0 },
    voters: [
      [0, 1, 2],
      // The same voters again, because a membership entry need not change them.
      [0, 1, 2],
      [0, 1],
    ],
  };
  const PROMISED_AMONG_NEW: Waypoint = ([zero]) => zero?.acceptor.fence === 1;
  const OLDER = /round 3 is led among older voters than round 1/;
  const UNAGREED = /leads among voters that the log has not chosen/;
  const MUTANTS: readonly [Mutant, Bounds, readonly Waypoint[], RegExp][] = [
    ['unfenced', removed, [PROMISED_AMONG_NEW], OLDER],
    ['fence_not_durable', removed, [PROMISED_AMONG_NEW], OLDER],
    ['two_voters_at_once', replaced, [], /round 0 has two leaders/],
    ['two_changes_in_reign', replaced, [], /round 0 has two leaders/],
    ['new_voters_in_old_reign', { ...removed, entries: 2 }, [], /treats .* as chosen/],
    ['last_change_counts', rivals, RIVALS, UNAGREED],
    ['promised_unread', replaced, [], /the fence never exceeds the applied generation of voters/],
  ];
  for (const [mutant, bounds, landmarks, expected] of MUTANTS) {
    // This search is long, and a random network detects the mutant too.
    if (mutant === 'new_voters_in_old_reign' && !EVERY) continue;
    itWithMutants(`detects ${mutant.replaceAll('_', ' ')}`, () => {
      const found = withMutant(mutant, () => exploreAfter(bounds, landmarks));
      expect(found.violation?.reason).to.match(expected);
    });
  }
});

await loadMutantTests(import.meta.url);
