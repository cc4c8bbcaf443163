import { expect } from 'chai';
import { newAgent, step } from '../../src/core/agent.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import { accepted, acceptRequest, agent, ask, config, connection, decree, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const from = (sender: number, message: (Event & { type: 'message' })['message']): Event => ({
  type: 'message',
  from: agent(sender),
  message,
});

const sent = (effects: readonly Effect[]): unknown[] =>
  effects.flatMap((effect) => (effect.type === 'send' ? [{ to: effect.to, message: effect.message }] : []));

describe('core, batched events (docs/design/architecture.md)', () => {
  it('reaches the same state as with single events, and sends one vote for the batch', () => {
    const requests = [0, 1, 2, 3, 4].map((e) =>
      from(1, acceptRequest(e, 1, decree(`v${e}`, 65537, e + 1), e)),
    );
    const [single, several] = [newAgent(config(0)), newAgent(config(0))];
    const one_by_one = requests.flatMap((event) => step(single, event));
    const batched = step(several, { type: 'several', events: requests });

    const votes = [0, 1, 2, 3, 4].map((e) => accepted(e, 1, decree(`v${e}`, 65537, e + 1)));
    expect(sent(one_by_one)).to.eql(votes.map((message) => ({ to: 1, message })));
    expect(sent(batched)).to.eql([{ to: 1, message: votes[4] }]);
    expect(JSON.stringify(several.acceptor)).to.equal(JSON.stringify(single.acceptor));
    expect(several.learner.committed).to.equal(4);
    expect(several.learner.sessions).to.eql(single.learner.sessions);
    expect([...several.learner.chosen]).to.eql([...single.learner.chosen]);
  });

  it('resets the leader timer once per batch', () => {
    const state = newAgent(config(0));
    const votes = [0, 1, 2].map((e) => from(1, acceptRequest(e, 1, decree(`v${e}`, 65537, e + 1))));
    const effects = step(state, { type: 'several', events: votes });
    expect(effects.filter((effect) => effect.type === 'set-timer')).to.eql([
      { type: 'set-timer', timer: 'leader', min_ms: 400, max_ms: 400 },
    ]);
  });

  it('persists the commit index before the accepted values, and sends the vote after both', () => {
    const state = newAgent(config(0));
    const e = (at: number, committed: number): Event =>
      from(1, acceptRequest(at, 1, decree(`v${at}`, 65537, at + 1), committed));
    step(state, e(0, 0));
    step(state, e(1, 1)); // Entry 0 is committed after this record is written.
    const order = step(state, { type: 'several', events: [e(2, 2), e(3, 2)] }).flatMap((effect) => {
      if (effect.type === 'persist') return [`${effect.record.verdict} at ${effect.position}`];
      return effect.type === 'send' ? [`send after ${effect.after}`] : [];
    });
    expect(order).to.eql(['committed at 3', 'accepted at 4', 'accepted at 5', 'send after 5']);
    expect(state.learner.committed).to.equal(2);
  });

  it('covers only adjacent acceptances of one round in a vote', () => {
    const state = newAgent(config(0));
    step(state, from(1, acceptRequest(4, 1, decree('v4'))));
    const proposals = [
      ...[0, 1, 3].map((e) => acceptRequest(e, 1, decree(`v${e}`))),
      acceptRequest(4, 1, decree('v4')), // a duplicate
      acceptRequest(5, 1, decree('v5')),
      ...[6, 7].map((e) => acceptRequest(e, 4, decree(`v${e}`))),
    ];
    const effects = step(state, { type: 'several', events: proposals.map((message) => from(1, message)) });
    const votes = effects.flatMap((effect) => {
      if (effect.type !== 'send' || effect.message.type !== MessageType.Accepted) return [];
      const { entry: last, round, preceding } = effect.message;
      return [{ from: last - preceding, to: last, round, alone: effect.alone }];
    });
    expect(votes).to.eql([
      { from: 0, to: 1, round: 1, alone: false },
      { from: 4, to: 4, round: 1, alone: true },
      { from: 3, to: 3, round: 1, alone: false },
      { from: 3, to: 5, round: 1, alone: false },
      { from: 6, to: 7, round: 4, alone: false },
    ]);
  });

  it("repeats its earlier votes in each new one, back to the leader's commit index", () => {
    const one = new OneAgent(0);
    const precedingOf = (e: number, committed: number): number | undefined =>
      one
        .message(1, acceptRequest(e, 1, decree(`v${e}`, 65537, e + 1), committed))
        .sent(MessageType.Accepted)[0]?.preceding;
    expect([0, 1, 2].map((e) => precedingOf(e, 0))).to.eql([0, 1, 2]);
    expect(precedingOf(3, 2), 'after a commit').to.equal(1);
    expect(precedingOf(5, 2), 'after a hole').to.equal(0);
    expect(precedingOf(4, 2), 'in the hole').to.equal(2);
    expect(precedingOf(6, 2), 'after the hole was filled').to.equal(4);
  });

  it('counts a combined vote for exactly the entries that it covers', () => {
    const one = new OneAgent().lead().client(1, hello());
    one.fast_disk = false;
    for (const no of [1, 2, 3, 4]) one.client(1, ask(no, `v${no}`));
    const { in_flight, round } = one.state.proposer.term!;
    const vote = (e: number, preceding: number): Event =>
      from(1, accepted(e, round, one.state.acceptor.accepted.get(entry(e))!.decree, preceding));
    one.step(vote(2, 1));
    expect([...in_flight].map(([e, { votes }]) => [e, votes])).to.eql([
      [0, 0],
      [1, 2],
      [2, 2],
      [3, 0],
    ]);
    one.step(vote(3, Number.MAX_SAFE_INTEGER));
    expect(in_flight.values().map(({ votes }) => votes)).to.eql([2, 2, 2, 2]);
  });

  it('advances the commit index once for a batch of votes', () => {
    const one = new OneAgent().lead().client(1, hello());
    for (const no of [1, 2, 3]) one.client(1, ask(no, `v${no}`));
    const { in_flight, round } = one.state.proposer.term!;
    const votes = [...in_flight.keys()].map((e) =>
      from(1, accepted(e, round, one.state.acceptor.accepted.get(e)!.decree)),
    );
    expect(votes).to.have.length(3);
    const { effects } = one.step({ type: 'several', events: votes });
    expect(effects.filter(({ type }) => type === 'committed')).to.eql([{ type: 'committed', committed: 3 }]);
    const answers = effects.flatMap((effect) => (effect.type === 'reply' ? [effect.message] : []));
    expect(answers.map((answer) => ('value' in answer ? answer.value : answer))).to.eql(['v1', 'v2', 'v3']);
  });

  it('responds once to each request of a half-closed connection, and then closes it', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead();
    one.step({ type: 'app-attached', first: entry(0) });
    for (const no of [1, 2, 3]) one.log(`v${no}`, no);
    one.step({ type: 'client-ended', connection: connection(1) });
    expect(one.of('close')).to.eql([]);
    const events = [0, 1, 2].map((e): Event => ({
      type: 'app-response',
      entry: entry(e),
      value: `answer ${e}`,
    }));
    const { effects } = one.step({ type: 'several', events });
    const order = effects.map((effect) =>
      effect.type === 'reply' && 'value' in effect.message ? effect.message.value : effect.type,
    );
    expect(order).to.eql(['answer 0', 'answer 1', 'answer 2', 'close']);
  });
});
