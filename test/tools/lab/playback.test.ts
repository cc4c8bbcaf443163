import { expect } from 'chai';
import { Playback } from '../../../tools/lab/playback.js';
import { readRecording } from '../../../src/recording/text.js';
import { generatePlan } from '../../system/simulator/generate-plan.js';
import { record } from '../../recording/support.js';

describe('laboratory: recordings', () => {
  it('shows the same states when stepping forwards and backwards', async () => {
    const { text } = await record({ ...generatePlan(3), duration_ms: 2_000, prehistory: 0 });
    const playback = new Playback(readRecording(text));
    const seen = (): string => JSON.stringify([playback.at, playback.agents, playback.messages]);
    const moments: string[] = [];
    let arrived = 0;
    while (moments.length < 60 && playback.forward()) {
      moments.push(seen());
      arrived += playback.passed.filter(({ kind }) => kind === 'arrived').length;
      expect(playback.violations).to.be.empty;
    }
    expect(arrived).to.be.above(5);
    for (const moment of moments.slice(0, -1).reverse()) {
      playback.back();
      expect(seen()).to.equal(moment);
    }
    playback.goTo(Infinity);
    const named = [...moments.join('\n').matchAll(/[Nn]ode (\d+)/g)].map(([, id]) => Number(id));
    const ids = playback.agents.map(({ self }) => self + 1);
    expect([...new Set(named)].sort((a, b) => a - b)).to.deep.equal(ids);
    expect(playback.at).to.equal(playback.length);
    expect(playback.agents.some(({ cells }) => cells.some(({ known }) => known))).to.equal(true);
  });
});
