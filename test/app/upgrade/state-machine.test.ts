import { expect } from 'chai';
import { withMutant } from '../../../tools/mutants/switches.js';
import { itSlow } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { allSettings, explore } from './explorer/explore.js';
import type { Setting } from './explorer/world.js';

/** The placement of `paxosd --app`, after an edit. */
const EDITED: Setting = {
  is_everywhere: false,
  is_replaced: true,
  lacks_member: false,
  may_crash: false,
  is_done: false,
  requests: 0,
};
const TWO_OF_THREE: Setting = { ...EDITED, lacks_member: true, requests: 1 };

const MISTAKES = [
  ['follower_exits_early', TWO_OF_THREE, 'without a final snapshot'],
  ['admits_after_close', TWO_OF_THREE, 'without a final snapshot'],
  ['final_snapshot_on_one_disk', TWO_OF_THREE, 'on one disk'],
  ['step_down_ends_save', { ...TWO_OF_THREE, may_crash: true }, 'a step-down has ended a save'],
  ['stop_without_limit', TWO_OF_THREE, 'outlasts its time limit'],
  ['stop_never_ends', TWO_OF_THREE, 'needs its time limit'],
  ['successor_unscanned', EDITED, 'without a final snapshot'],
  ['stop_unconfirmed', { ...EDITED, is_everywhere: true }, 'without a final snapshot'],
  ['closes_despite_successor', { ...EDITED, is_replaced: false }, 'although a successor stays'],
] as const;

describe('stopping nodes, in every order of events', function () {
  this.timeout(600_000);

  for (const setting of [...allSettings(1, false), ...allSettings(1, true)]) {
    const placement = setting.is_everywhere ? 'on all nodes' : 'on the leader';
    const title = `${setting.is_replaced ? 'replaced' : 'unchanged'} files ${placement}, after ${setting.is_done ? 'Done' : 'a signal'}`;
    const declare = setting.lacks_member ? it : itSlow;
    declare(
      `keep the active version or its state, with ${setting.lacks_member ? 2 : 3} nodes and ${title}`,
      () => {
        const { states, violation } = explore(setting);
        expect(violation).to.equal(undefined);
        expect(states).to.be.above(100);
      },
    );
  }

  for (const [mutant, setting, violation] of MISTAKES) {
    itWithMutants(`reveal the mutant ${mutant}`, () => {
      expect(withMutant(mutant, () => explore(setting)).violation).to.include(violation);
    });
  }
});

await loadMutantTests(import.meta.url);
