import { expect } from 'chai';
import { newAgent } from '../../../../src/core/agent.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { agentIndex, entry, type Entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, type Difference } from '../../../../src/app/runtime/divergence/response-check.js';
import { Comparison } from '../../../../src/app/runtime/divergence/comparison.js';
import { digestOf, digestsOf, MAX_DIGESTS } from '../../../../src/app/runtime/divergence/digests.js';
import { config } from '../../../support/make.js';
import { MemoryRecord } from '../memory-record.js';

/** A node whose application has answered so many entries, unless `answerTo` gives none. */
function answering(self: number, count: number, answerTo: (at: number) => string | undefined): AgentState {
  const state = newAgent({ ...config(self), has_app: true, app_follows: true });
  const { answers } = state.clients;
  answers.app = 'attached';
  for (let at = 0; at < count; at++) {
    const answer = answerTo(at);
    if (answer !== undefined) answers.given.keep(entry(at), answer);
  }
  answers.answered = entry(count);
  return state;
}

class World {
  readonly record = new MemoryRecord();
  readonly check = new ResponseCheck(this.record);
  readonly app = {
    runs: 1,
    has_begun: true,
    reloads: 0,
    unknown: undefined as Entry | undefined,
    differ: (difference: Difference): void => void this.check.differ(difference),
    reload: (): void => {
      this.app.reloads++;
    },
  };
  readonly questions: number[] = [];
  readonly comparison: Comparison;
  newest_state = 0;

  constructor(
    readonly own: AgentState,
    readonly leader: AgentState | undefined,
  ) {
    own.election.leader = agentIndex(1);
    this.comparison = new Comparison({
      ...{ state: own, app: this.app, check: this.check, record: this.record },
      keeper: { start: () => undefined, stop: () => Promise.resolve() },
      here: { address: '127.0.0.1', port: '7001' },
      newestState: () => entry(this.newest_state),
      ask: (_self, _peer, { entry: first, digests }, onAnswer) => {
        this.questions.push(first);
        onAnswer(this.leader && digestsOf(this.leader.clients.answers, first, digests));
        return () => undefined;
      },
    });
  }

  get differs_at(): Entry | undefined {
    return this.check.difference?.entry;
  }

  async compareAll(): Promise<void> {
    while (await this.comparison.poll());
  }
}

describe('comparing applications (spec.md, "Response digests")', () => {
  const sameAnswer = (at: number): string => `answer ${at}`;
  /** Right up to an entry, and then off by one. */
  const wrongFrom =
    (first: number) =>
    (at: number): string =>
      sameAnswer(at < first ? at : at + 1);

  it('finds nothing where all answer alike, compares each answer once, and notes what clients were told', async () => {
    const world = new World(answering(0, 3_000, sameAnswer), answering(1, 3_000, sameAnswer));
    expect(world.comparison.is_over).to.equal(false);
    await world.compareAll();
    expect(world.comparison.is_over).to.equal(true);
    await world.compareAll();
    expect(world.questions).to.deep.equal([0, MAX_DIGESTS, 2 * MAX_DIGESTS]);
    expect(world.differs_at).to.equal(undefined);
    expect(world.record.get(entry(2_999))).to.equal(digestOf(sameAnswer(2_999)));
  });

  it('names the first entry that was answered otherwise, once', async () => {
    const world = new World(answering(0, 3_000, wrongFrom(2_500)), answering(1, 3_000, sameAnswer));
    await world.compareAll();
    expect(world.check.difference).to.deep.include({ entry: 2_500, answer: sameAnswer(2_501) });
    expect(world.check.verdict).to.equal('suspected');
    await world.compareAll();
    expect(world.check.verdict).to.equal('suspected');
  });

  it('finds it also among answers that it had left out, being far behind', async () => {
    const own = answering(0, 1, sameAnswer);
    const world = new World(own, answering(1, 50_000, sameAnswer));
    await world.compareAll();
    own.clients.answers.given.cut(entry(0));
    for (let at = 0; at < 50_000; at++) own.clients.answers.given.keep(entry(at), wrongFrom(2_500)(at));
    own.clients.answers.answered = entry(50_000);
    await world.compareAll();
    expect(world.questions[1]).to.equal(50_000 - MAX_DIGESTS);
    expect(world.differs_at).to.equal(2_500);
  });

  it('compares all that an application has answered which has just begun', async () => {
    const world = new World(answering(0, 50_000, sameAnswer), answering(1, 50_000, sameAnswer));
    await world.compareAll();
    expect(world.questions).to.have.length(Math.ceil(50_000 / MAX_DIGESTS));
  });

  it('passes over what one of the two needn’t answer, or has not answered yet', async () => {
    const own = answering(0, 20, (at) => (at === 3 ? undefined : sameAnswer(at)));
    const leader = answering(1, 10, (at) => (at === 5 ? undefined : sameAnswer(at)));
    const world = new World(own, leader);
    await world.compareAll();
    expect(world.differs_at).to.equal(undefined);
    leader.clients.answers.given.keep(entry(10), 'something else');
    leader.clients.answers.answered = entry(11);
    await world.compareAll();
    expect(world.differs_at).to.equal(10);
  });

  it('learns what clients are told also where no application runs beside the leader’s', async () => {
    const own = answering(0, 0, sameAnswer);
    own.clients.answers.app = 'expected';
    own.learner.committed = entry(20);
    const world = new World(own, answering(1, 20, sameAnswer));
    await world.compareAll();
    expect(world.record.get(entry(19))).to.equal(digestOf(sameAnswer(19)));
  });

  it('asks again for what a waiting version has to know, as the leader may learn it later', async () => {
    const own = answering(0, 0, sameAnswer);
    own.clients.answers.app = 'expected';
    own.learner.committed = entry(20);
    const leader = answering(1, 20, (at) => (at < 5 ? undefined : sameAnswer(at)));
    const world = new World(own, leader);
    await world.compareAll();
    expect(world.record.get(entry(3))).to.equal(0);
    world.app.unknown = entry(3);
    await world.compareAll();
    leader.clients.answers.given.keep(entry(3), sameAnswer(3));
    await world.compareAll();
    expect(world.record.get(entry(3))).to.equal(digestOf(sameAnswer(3)));
  });

  it('has another program begin anew when clients are told the same by now, or when a later state is there', async () => {
    for (const change of ['leader', 'state', 'nothing'] as const) {
      const world = new World(answering(0, 20, wrongFrom(10)), answering(1, 20, sameAnswer));
      await world.compareAll();
      world.check.begin(entry(0));
      world.app.differ(world.check.difference!);
      expect(world.check.verdict).to.equal('changed');
      if (change === 'leader') Object.assign(world, { leader: answering(1, 20, wrongFrom(10)) });
      if (change === 'state') world.newest_state = 11;
      await world.comparison.poll();
      expect(world.app.reloads, change).to.equal(change === 'nothing' ? 0 : 1);
      expect(world.differs_at, change).to.equal(change === 'nothing' ? 10 : undefined);
      expect(world.record.end, change).to.equal(change === 'leader' ? 10 : 20);
    }
  });

  it('asks nobody without an answer to compare, as the leader, or where nobody answers such questions', async () => {
    const none = new World(answering(0, 0, sameAnswer), answering(1, 9, sameAnswer));
    const alone = new World(answering(0, 9, sameAnswer), answering(1, 9, sameAnswer));
    alone.own.election.leader = undefined;
    const old = new World(answering(0, 9, sameAnswer), undefined);
    for (const world of [none, alone, old]) await world.compareAll();
    expect([none, alone, old].map(({ questions }) => questions.length)).to.deep.equal([0, 0, 1]);
    expect(old.comparison.is_over).to.equal(true);
  });
});
