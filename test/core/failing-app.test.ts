import { expect } from 'chai';
import { TICKS_PER_TIMEOUT } from '../../src/core/clients/connections.js';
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

describe('core, invalid responses of the application', () => {
  const NAMED = 'the application sent an invalid response to entry 0 (value must be a string)';

  /** A leader with two committed requests, whose application has sent an invalid response to the first. */
  function afterInvalidResponse(): OneAgent {
    return new OneAgent(0, 3, { has_app: true })
      .lead()
      .step({ type: 'app-attached', first: entry(0) })
      .client(1, hello())
      .log('x', 1)
      .log('y', 2)
      .step({ type: 'app-invalid', entry: entry(0), reason: 'value must be a string' });
  }

  const errors = (one: OneAgent): string[] =>
    one.replies().flatMap((reply) => ('error' in reply ? reply.error : []));

  function timeouts(one: OneAgent): string[] {
    return Array.from({ length: TICKS_PER_TIMEOUT + 1 }, () => errors(one.timer('requests'))).flat();
  }

  it('names it in the timeout of its request and of those that wait behind it', () => {
    const texts = timeouts(afterInvalidResponse());
    expect(texts).to.have.length(2);
    for (const text of texts) {
      expect(text).to.match(/^timeout: /);
      expect(text).to.include(NAMED);
    }
  });

  it('names it in the timeout and to a retry after a later request has succeeded', () => {
    const one = afterInvalidResponse().step({ type: 'app-response', entry: entry(1), value: 'fine' });
    expect(timeouts(one).join()).to.include(NAMED);
    expect(errors(one.client(1, ask(1, 'x'))).join()).to.include(NAMED);
  });

  it('does not call it too large if the node discards the response at once', () => {
    const one = afterInvalidResponse().step({ type: 'app-response', entry: entry(0), value: undefined });
    expect(errors(one).join()).to.include(NAMED).and.not.include('too large');
  });

  it('does not blame stray output that was followed by the response', () => {
    const one = afterInvalidResponse().step({ type: 'app-response', entry: entry(0), value: 'fine' });
    expect(timeouts(one).join())
      .to.match(/^timeout: /)
      .and.not.include('invalid');
  });
});
