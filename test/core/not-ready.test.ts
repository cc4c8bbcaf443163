import { expect } from 'chai';
import { ask, heartbeat, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const CUT_OFF = { text: '1 of 3 members is reachable', blocks_election: false };
const REPLACED = { text: 'its disk was replaced', blocks_election: true };

describe('core, a condition that prevents service', () => {
  it('fails queued and new requests immediately with no-leader and the reason', () => {
    const one = new OneAgent(0).client(1, hello()).client(1, ask(7, 'x'));
    one.step({ type: 'not-ready', not_ready: CUT_OFF });
    expect(one.replyTexts()).to.deep.equal(['0: no-leader', '7: no-leader']);
    const [error] = one.replies();
    expect(error).to.have.property('error', 'no-leader: 1 of 3 members is reachable');
    expect(one.client(1, hello()).replyTexts()).to.deep.equal(['0: no-leader']);
    expect(one.state.clients.waiting_connections).to.be.empty;
  });

  it('makes the leader step down and fail requests in flight with leadership-lost', () => {
    const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
    one.step({ type: 'not-ready', not_ready: CUT_OFF });
    expect(one.of('step-down')).to.have.length(1);
    expect(one.replyTexts()).to.deep.equal(['1: leadership-lost']);
  });

  it('still allows a campaign if peers are only unreachable', () => {
    const one = new OneAgent(0).lead().step({ type: 'not-ready', not_ready: CUT_OFF });
    expect(one.lead().state.proposer.term).to.not.equal(undefined);
    expect(one.client(1, hello()).replyTexts()[0]).to.match(/^connected/);
  });

  it('prevents an excluded agent from campaigning until the condition clears', () => {
    const one = new OneAgent(0).campaign().step({ type: 'not-ready', not_ready: REPLACED });
    expect(one.state.proposer.candidate).to.equal(undefined);
    expect(one.campaign().state.proposer.candidate).to.equal(undefined);
    one.step({ type: 'not-ready', not_ready: undefined });
    expect(one.of('set-timer').map(({ timer }) => timer)).to.deep.equal(['election']);
    expect(one.timer('election').state.proposer.candidate).to.not.equal(undefined);
  });

  it('makes an excluded agent drop its leader', () => {
    const one = new OneAgent(0).message(2, heartbeat(2, 2)).step({ type: 'not-ready', not_ready: REPLACED });
    expect(one.of('follow')).to.deep.equal([{ type: 'follow', leader: undefined }]);
    expect(one.client(1, hello()).replyTexts()).to.deep.equal(['0: no-leader']);
  });

  it('still redirects clients to a leader whose Heartbeats arrive', () => {
    const one = new OneAgent(0).step({ type: 'not-ready', not_ready: CUT_OFF }).message(2, heartbeat(2, 2));
    expect(one.client(1, hello()).replyTexts()).to.deep.equal(['redirected to 7003']);
  });
});
