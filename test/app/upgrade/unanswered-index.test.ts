import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import { UnansweredIndex, unansweredFrom } from '../../../src/app/upgrade/unanswered-index.js';
import { OneAgent } from '../../support/one-agent.js';

const says = (
  from: number | undefined,
  is_answering = false,
): Parameters<typeof unansweredFrom>[0][number] => ({
  silent_from: from === undefined ? undefined : entry(from),
  is_answering,
});

describe('silentFrom', () => {
  it('goes by the voter that has told most', () => {
    expect(unansweredFrom([says(3), says(7), says(5)])).to.equal(7);
  });

  it('isn’t known if a voter can’t tell', () => {
    expect(unansweredFrom([says(3), says(undefined)])).to.equal(undefined);
  });

  it('isn’t known while a leader answers clients: it has said so before its latest answers', () => {
    expect(unansweredFrom([says(3), says(7, true)])).to.equal(undefined);
  });
});

describe('what a node has told clients', () => {
  /** It leads, and these entries are chosen. */
  const leader = (
    noted: number | undefined,
    ...values: readonly string[]
  ): { one: OneAgent; silence: UnansweredIndex } => {
    const one = new OneAgent(0, 3, { has_app: true });
    const silence = new UnansweredIndex(one.state, noted === undefined ? undefined : entry(noted));
    one.lead();
    silence.lead();
    for (const [i, value] of values.entries()) one.log(value, i + 1);
    return { one, silence };
  };

  it('is nothing new while it leads, and its application waits or dies', () => {
    const { one, silence } = leader(0, 'a', 'b');
    expect(one.state.learner.committed).to.equal(2);
    expect(silence.from).to.equal(0);
  });

  it('is as much as its application has answered, also when it leads no longer', () => {
    const { one, silence } = leader(0, 'a', 'b', 'c');
    one.step({ type: 'app-attached', first: entry(0) });
    one.step({ type: 'app-response', entry: entry(0), value: 'x' });
    expect(silence.from).to.equal(1);
    one.step({ type: 'app-response', entry: entry(1), value: 'x' });
    silence.follow();
    one.state.proposer.reign = undefined;
    expect(silence.from).to.equal(2);
  });

  it('is no less while its next round begins, as the voters have changed', () => {
    const { one, silence } = leader(0, 'a');
    one.step({ type: 'app-attached', first: entry(0) });
    one.step({ type: 'app-response', entry: entry(0), value: 'x' });
    silence.handled();
    one.passOver();
    expect([one.state.proposer.reign, silence.from]).to.deep.equal([undefined, 1]);
  });

  it('is all that was chosen when a voter is removed, as nobody asks that one any more', () => {
    const { one, silence } = leader(0, 'a', 'b');
    const { learner } = one.state;
    const follower = new UnansweredIndex({ ...one.state, proposer: new OneAgent().state.proposer }, entry(0));
    const change = (voters: readonly number[]): unknown[] => {
      learner.membership = { ...learner.membership, voters: voters.map(agentIndex) };
      for (const each of [silence, follower]) each.handled();
      return [silence.from, follower.from];
    };
    expect(change([0, 1, 2, 3])).to.deep.equal([0, 0]);
    expect(change([0, 1, 3])).to.deep.equal([2, 2]);
  });

  it('is raised after a restart only by a removal that the previous incarnation had not seen', () => {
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

  it('is all that a leader knows chosen, if the node has noted nothing before it died', () => {
    const silence = new UnansweredIndex(new OneAgent(1).state, undefined);
    expect(silence.from).to.equal(undefined);
    silence.hear(entry(7));
    silence.hear(entry(9));
    expect(silence.from).to.equal(7);
  });
});
