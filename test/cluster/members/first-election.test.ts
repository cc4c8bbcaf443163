import { expect } from 'chai';
import { mayStartFirstElection } from '../../../src/cluster/members/first-election.js';
import { heartbeat, prepare } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const mayStart = ({ state }: OneAgent): boolean => mayStartFirstElection(state, () => true);

describe('the first election of a cluster', () => {
  it('is started by the first voter only', () => {
    expect([0, 1, 2].map((self) => mayStart(new OneAgent(self, 3)))).to.deep.equal([true, false, false]);
  });

  it('waits until all other voters are connected', () => {
    expect(mayStartFirstElection(new OneAgent(0, 3).state, (peer) => peer !== 2)).to.equal(false);
  });

  it('is left to the timers while the application is not ready', () => {
    expect(mayStart(new OneAgent(0, 3, { has_app: true, app_follows: true }))).to.equal(false);
  });

  it('is not repeated after a campaign that a live leader has blocked', () => {
    const agent = new OneAgent(0, 3).campaign();
    agent.state.proposer.candidate = undefined;
    expect(mayStart(agent)).to.equal(false);
  });

  it('is not started once the node has campaigned, promised or heard a leader', () => {
    expect(mayStart(new OneAgent(0, 3).campaign()), 'campaigning').to.equal(false);
    expect(mayStart(new OneAgent(0, 3).lead()), 'leading').to.equal(false);
    expect(mayStart(new OneAgent(0, 3).message(1, heartbeat(1, 0))), 'following').to.equal(false);
    const promised = new OneAgent(0, 3).message(1, prepare(0, 1)).timer('leader');
    expect(mayStart(promised), 'after a promise').to.equal(false);
  });
});
