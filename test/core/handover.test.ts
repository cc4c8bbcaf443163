import { expect } from 'chai';
import { agent, ask, connection, heartbeat, hello, prepare } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

/** Starts a leadership transfer to agent 1, by default from agent 0 of three. */
function startTransfer(one = new OneAgent(0).lead()): OneAgent {
  return one.step({ type: 'hand-over', successor: agent(1) });
}

function namedSuccessors(one: OneAgent): (number | undefined)[] {
  return one.of('send').flatMap(({ message }) => ('successor' in message ? [message.successor] : []));
}

describe('core, leadership transfer', () => {
  it('names the successor immediately if nothing is in flight, and repeats it in each Heartbeat', () => {
    const one = startTransfer();
    expect(namedSuccessors(one)).to.deep.equal([2, 2]);
    expect(namedSuccessors(one.timer('heartbeat'))).to.deep.equal([2, 2]);
    expect(one.of('set-timer').find(({ timer }) => timer === 'heartbeat')?.min_ms).to.equal(100);
  });

  it('steps down for a Prepare from the successor, but not from another agent', () => {
    const one = startTransfer();
    expect(one.message(2, prepare(0, 5)).of('step-down')).to.be.empty;
    expect(one.message(1, prepare(0, 4)).of('step-down')).to.have.length(1);
  });

  it('does not name the successor while a proposal is in flight, and cancels the transfer on timeout', () => {
    const one = startTransfer(new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x')));
    expect(namedSuccessors(one.timer('heartbeat'))).to.be.empty;
    expect(one.timer('hand-over').of('handed-over')).to.deep.equal([{ type: 'handed-over', leader: 0 }]);
  });

  it('waits for pending application responses only until the timeout', () => {
    const one = startTransfer(new OneAgent(0, 3, { has_app: true }).lead().log('x', 1));
    expect(namedSuccessors(one.timer('heartbeat'))).to.be.empty;
    expect(namedSuccessors(one.timer('hand-over'))).to.deep.equal([2, 2]);
    // A proposed request must not be redirected, because it may have been executed.
    expect(one.message(1, prepare(0, 4)).replyTexts()).to.deep.equal(['1: leadership-lost']);
  });

  it('cancels the transfer and proposes queued requests if the successor does not campaign', () => {
    const one = startTransfer(new OneAgent(0).lead().client(1, hello()));
    expect(one.client(1, ask(1, 'x')).records.at(-1)?.verdict).to.not.equal('accepted');
    one.timer('hand-over');
    expect(one.of('handed-over')).to.deep.equal([{ type: 'handed-over', leader: 0 }]);
    expect(one.records.at(-1)?.verdict).to.equal('accepted');
    expect(one.message(1, prepare(0, 4)).of('step-down'), 'a late Prepare from the successor is rejected').to
      .be.empty;
  });

  it("redirects queued requests only after the new leader's first Heartbeat", () => {
    const one = startTransfer(new OneAgent(0).lead().client(1, hello())).client(1, ask(1, 'x'));
    expect(one.message(1, prepare(0, 4)).replyTexts()).to.be.empty;
    expect(one.message(1, heartbeat(1, 4)).replyTexts()).to.deep.equal(['redirected to 7002']);
    expect(one.of('handed-over')).to.deep.equal([{ type: 'handed-over', leader: 1 }]);
    expect(one.state.clients.connections.get(connection(1))?.outstanding).to.equal(0);
  });

  it('completes immediately on a follower and reports the current leader', () => {
    const one = new OneAgent(0).message(2, heartbeat(2, 2));
    expect(startTransfer(one).of('handed-over')).to.deep.equal([{ type: 'handed-over', leader: 2 }]);
  });

  it('makes the successor campaign immediately, and keep its round when it is named again', () => {
    const one = new OneAgent(1).message(0, { ...heartbeat(0, 0), successor: 2 });
    const { round } = one.state.proposer.candidate!;
    one.message(0, { ...heartbeat(0, 0), successor: 2 });
    expect(one.state.proposer.candidate?.round).to.equal(round);
    one.message(0, heartbeat(0, 0));
    expect(one.state.proposer.candidate, 'the leader has cancelled the transfer').to.equal(undefined);
  });

  it("makes other followers accept the successor's Prepare for one leader timeout", () => {
    const notifiedFollower = (): OneAgent => new OneAgent(2).message(0, { ...heartbeat(0, 0), successor: 2 });
    const promised = (one: OneAgent): number => one.state.acceptor.promised.round;
    expect(promised(notifiedFollower().message(1, prepare(0, 4)))).to.equal(4);
    expect(promised(notifiedFollower().timer('hand-over').message(1, prepare(0, 4)))).to.equal(-1);
  });
});
