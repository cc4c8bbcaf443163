import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { STEP_DOWN_TEXTS, stepDownText } from '../../../src/server/monitoring/step-down-text.js';
import { PROJECT } from '../../support/project.js';

describe('monitoring: the reason for a step-down', () => {
  it('replaces exactly those reasons of the core that use terms of the protocol', () => {
    const core = ['agent', 'leadership'].map((name) => readFileSync(`${PROJECT}src/core/${name}.ts`, 'utf8'));
    const reasons = core.join('').match(/(?<=stepDown\(\s*agent,\s*out,\s*')[^']+/g)!;
    const technical = reasons.filter((reason) => /acceptor|agent|round|chosen/.test(reason));
    expect([...STEP_DOWN_TEXTS.keys()]).to.have.members(technical);
  });

  it('distinguishes a completed transfer from a failed one', () => {
    const failed = 'leadership transfer: its successor has failed';
    expect(stepDownText(failed)).to.equal(failed);
    expect(stepDownText('leadership transfer: its own acceptor has promised a higher round')).to.equal(
      'planned leadership transfer',
    );
  });
});
