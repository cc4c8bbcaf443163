import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { ask, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const FAILED = { type: 'app-failed', reason: 'the application was killed by SIGKILL' } as const;

/** Returns the range of the election delay after a leader timeout, in milliseconds. */
function electionDelay(one: OneAgent): [number, number | undefined] {
  const [timer] = one
    .timer('leader')
    .of('set-timer')
    .filter(({ timer }) => timer === 'election');
  return [timer!.min_ms, timer!.max_ms];
}

describe('core, application failure', () => {
  it('makes the leader step down, but lets it campaign again', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().client(1, hello()).client(1, ask(1, 'x'));
    one.step(FAILED);
    expect(one.of('step-down').map(({ reason }) => reason)).to.deep.equal([FAILED.reason]);
    expect(one.replyTexts()).to.deep.equal(['1: leadership-lost']);
    expect(one.timer('leader').timer('election').state.proposer.candidate).to.not.equal(undefined);
  });

  it('makes the leader step down during the campaign that follows a change of voters', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().removeThirdVoter().step(FAILED);
    expect(one.of('step-down')).to.have.length(1);
    expect(one.timer('leader').timer('election').state.proposer.candidate).to.not.equal(undefined);
  });

  it('has no effect on a follower or a single-node cluster', () => {
    expect(new OneAgent(0).step(FAILED).effects).to.be.empty;
    const alone = new OneAgent(0, 1).step({ type: 'start' }).timer('election');
    expect(alone.state.proposer.term).to.not.equal(undefined);
    expect(alone.step(FAILED).effects).to.be.empty;
  });

  it('delays the campaign of a node whose application is not ready', () => {
    const everywhere = { has_app: true, app_follows: true };
    const attached = { type: 'app-attached', first: entry(0) } as const;
    expect(electionDelay(new OneAgent(0, 3, everywhere))).to.deep.equal([201, 400]);
    expect(electionDelay(new OneAgent(0, 3, everywhere).step(attached))).to.deep.equal([1, 200]);
    expect(electionDelay(new OneAgent(0, 3, { has_app: true }))).to.deep.equal([1, 200]);
    const saving = new OneAgent(0, 3, everywhere).step(attached).step({ type: 'app-busy', busy: true });
    expect(electionDelay(saving), 'while the application saves its state').to.deep.equal([201, 400]);
    expect(electionDelay(saving.step({ type: 'app-busy', busy: false }))).to.deep.equal([1, 200]);
  });
});
