import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { whyNotReady } from '../../../src/server/monitoring/readiness.js';
import { OneAgent } from '../../support/one-agent.js';

describe('server, whether a node is ready', () => {
  const circumstances = {
    app: { state: 'none' },
    other_version: undefined,
    no_substitute: undefined,
    isFull: false,
    obstacleOf: () => '',
  } as const;

  it('it isn’t where the log has answers of an application, and none runs', () => {
    const { state } = new OneAgent(0, 3).lead();
    expect(whyNotReady(state, circumstances)).to.equal(undefined);
    state.learner.deciding = { version: 'v1', at: entry(0) };
    expect(whyNotReady(state, circumstances)).to.match(/start it with --app/);
  });
});
