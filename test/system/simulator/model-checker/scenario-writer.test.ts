import { expect } from 'chai';
import { PRESETS } from './bounds.js';
import { ModelChecker } from './model-checker.js';
import type { Action } from './local.js';
import { SHIPPED } from './protocol.js';
import { ScenarioWriter } from './scenario-writer.js';
import { showDecree } from '../../../../tools/lab/scenario-text.js';
import { Scenario } from '../../../../tools/lab/scenario.js';
import { itSlow, some } from '../../../support/depth.js';

function kindOf(checker: ModelChecker, action: Action): string {
  return action.kind === 'deliver' ? checker.items.get(action.item).kind : action.kind;
}

/** Runs a scenario and returns the output of its last `state` command. */
function play(text: string): string[] {
  const scenario = new Scenario();
  let last: string[] = [];
  for (const line of text.split('\n')) {
    if (!line.startsWith('> ')) continue;
    const shown = scenario.run(line.slice(2));
    if (line === '> state') last = shown;
  }
  return last;
}

describe('model checker: paths as scenarios', function () {
  this.timeout(60_000);

  const NAMES = [
    ...['alone-3-1-2-1', 'remove-2-1-3-1', 'anywhere-2-1-2'],
    ...['alone-3-2-2', 'learners-3-1-2', 'add-3-1-3'],
  ];
  for (const name of some(1, NAMES)) {
    itSlow(`the scenario of a path in ${name} reproduces its final state`, () => {
      const checker = new ModelChecker(PRESETS[name]!);
      const { states } = checker.run();
      let played = 0;
      const seen = new Set<string>();
      for (let index = 1; index < states; index += Math.ceil(states / 150)) {
        const moves = checker.path(index);
        for (const { action } of moves) seen.add(kindOf(checker, action));
        played++;
        const text = new ScenarioWriter(checker, SHIPPED).write('A path.', moves);
        const shown = play(text);
        for (const [i, id] of checker.coresOf(index).entries()) {
          const { live } = checker.cores.get(id);
          const { promised } = live.acceptor;
          const promise =
            promised.owner === undefined
              ? 'nothing promised'
              : `promised ${promised.round} to ${promised.owner}`;
          expect(shown[i], text).to.include(promise);
          expect(shown[i], text).to.include(
            live.proposer.term === undefined ? '' : `leads at round ${live.proposer.term.round}`,
          );
          for (const decree of live.learner.chosen.values()) {
            expect(shown[i], text).to.include(`${showDecree(decree)}*`);
          }
        }
      }
      expect(played).to.be.above(100);
      if (PRESETS[name]!.learners) expect([...seen]).to.include.members(['silent-disk', 'streamed']);
    });
  }
});
