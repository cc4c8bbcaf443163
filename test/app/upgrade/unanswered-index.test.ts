import { expect } from 'chai';
import { agentIndex, entry, memberId } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { UnansweredIndex } from '../../../src/app/upgrade/unanswered-index.js';
import { heartbeat } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

describe("a node's index of unanswered entries", () => {
  /** Returns a leader that has committed these values. */
  const leader = (
    stored: number | undefined,
    ...values: readonly string[]
  ): { one: OneAgent; unanswered: UnansweredIndex } => {
    const one = new OneAgent(0, 3, { has_app: true });
    const unanswered = new UnansweredIndex(one.state, stored === undefined ? undefined : entry(stored));
    one.lead();
    unanswered.lead();
    for (const [i, value] of values.entries()) one.log(value, i + 1);
    return { one, unanswered };
  };

  it("does not advance while the leader's application has not responded", () => {
    const { one, unanswered } = leader(0, 'a', 'b');
    expect(one.state.learner.committed).to.equal(2);
    expect(unanswered.from).to.equal(0);
  });

  it("advances with the application's responses, and persists after the node steps down", () => {
    const { one, unanswered } = leader(0, 'a', 'b', 'c');
    one.step({ type: 'app-attached', first: entry(0) });
    one.step({ type: 'app-response', entry: entry(0), value: 'x' });
    expect(unanswered.from).to.equal(1);
    one.step({ type: 'app-response', entry: entry(1), value: 'x' });
    unanswered.follow();
    one.state.proposer.term = undefined;
    expect(unanswered.from).to.equal(2);
  });

  it('does not decrease during the campaign that follows a change of voters', () => {
    const { one, unanswered } = leader(0, 'a');
    one.step({ type: 'app-attached', first: entry(0) });
    one.step({ type: 'app-response', entry: entry(0), value: 'x' });
    unanswered.handled();
    one.removeThirdVoter();
    expect([one.state.proposer.term, unanswered.from]).to.deep.equal([undefined, 1]);
  });

  it('advances to the commit index when a voter is removed, because that voter can no longer report', () => {
    const { one, unanswered } = leader(0, 'a', 'b');
    const { learner } = one.state;
    const follower = new UnansweredIndex({ ...one.state, proposer: new OneAgent().state.proposer }, entry(0));
    const change = (voters: readonly number[]): unknown[] => {
      learner.membership = { ...learner.membership, voters: voters.map(agentIndex) };
      for (const each of [unanswered, follower]) each.handled();
      return [unanswered.from, follower.from];
    };
    expect(change([0, 1, 2, 3])).to.deep.equal([0, 0]);
    expect(change([0, 1, 3])).to.deep.equal([2, 2]);
  });

  it('advances to the commit index when a learner is removed, because it may have served reads', () => {
    const { one, unanswered } = leader(0, 'a', 'b');
    const { learner } = one.state;
    const { members } = learner.membership;
    const change = (changed: typeof members): unknown => {
      learner.membership = { ...learner.membership, members: changed };
      unanswered.handled();
      return unanswered.from;
    };
    expect(change([...members, { ...members[0]!, id: memberId(4), role: 'learner' }])).to.equal(0);
    expect(change(members)).to.equal(2);
  });

  it('advances after a restart only for a removal that the previous incarnation had not seen', () => {
    const { one } = leader(0, 'a', 'b');
    const state = { ...one.state, proposer: new OneAgent().state.proposer };
    const restarted = (voters: readonly number[]): unknown => {
      const index = new UnansweredIndex(state, entry(1), voters.map(agentIndex));
      index.handled();
      return index.stored;
    };
    expect(restarted([0, 1, 2])).to.deep.equal({ silent_from: 1, voters: [0, 1, 2] });
    expect(restarted([0, 1, 2, 3])).to.deep.equal({ silent_from: 2, voters: [0, 1, 2] });
  });

  it('stays unknown if the node fails between its election and the start of its term', () => {
    const one = new OneAgent(0, 3, { has_app: true });
    const unanswered = new UnansweredIndex(one.state, undefined);
    one.lead();
    one.state.proposer.term = { ...one.state.proposer.term!, gap: entry(5) };
    expect(unanswered.stored.silent_from).to.equal(undefined);
  });

  it('stays unknown after a term that has ended before the node noticed it', () => {
    const unanswered = new UnansweredIndex(new OneAgent(0, 3, { has_app: true }).state, undefined);
    unanswered.lead();
    unanswered.follow();
    expect(unanswered.from).to.equal(undefined);
  });

  it('is 0 at the first start, unless the log was restored', () => {
    const created = new UnansweredIndex(new OneAgent(1, 3, { has_app: true }).state, undefined);
    created.onFirstStart();
    expect(created.from).to.equal(0);
    const { state } = new OneAgent(1, 3, { has_app: true });
    state.learner.committed = entry(5);
    const restored = new UnansweredIndex(state, undefined);
    restored.onFirstStart();
    expect(restored.from).to.equal(undefined);
  });

  it('of a new member advances when a snapshot removes the voters that it has joined', () => {
    const { state } = new OneAgent(1, 3, { has_app: true });
    const { learner } = state;
    learner.membership = { ...learner.membership, voters: [agentIndex(0)] };
    const unanswered = new UnansweredIndex(state, undefined);
    unanswered.onFirstStart();
    unanswered.handled();
    expect(unanswered.from).to.equal(0);
    learner.committed = entry(900);
    learner.membership = { ...learner.membership, voters: [agentIndex(1)] };
    unanswered.handled();
    expect(unanswered.from).to.equal(900);
  });

  it('starts at the first read index that a leader sends, if the node has stored none', () => {
    const one = new OneAgent(1, 3, { has_app: true }).message(0, heartbeat(0, 0, 3));
    const unanswered = new UnansweredIndex(one.state, undefined);
    unanswered.handled();
    expect(unanswered.from, 'a commit index may be outdated').to.equal(undefined);
    for (const index of [7, 9]) {
      const [request] = one.step({ type: 'request-read-index' }).sent(MessageType.Heartbeat);
      one.message(0, { ...heartbeat(0, 0, index), question: request!.question! });
      unanswered.handled();
      expect(unanswered.from).to.equal(7);
    }
  });
});
