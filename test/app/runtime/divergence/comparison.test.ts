import { expect } from 'chai';
import { newAgent } from '../../../../src/core/agent.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { agentIndex, entry, type Entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, type Difference } from '../../../../src/app/runtime/divergence/response-check.js';
import { Comparison } from '../../../../src/app/runtime/divergence/comparison.js';
import { digestOf, digestsOf, MAX_DIGESTS } from '../../../../src/app/runtime/divergence/digests.js';
import { config } from '../../../support/make.js';
import { MemoryRecord } from '../memory-record.js';
import { VirtualTicks } from '../../../support/virtual-ticks.js';

/** Returns a node whose application has responded to `count` entries, except where `responseTo` returns undefined. */
function nodeWithResponses(
  self: number,
  count: number,
  responseTo: (at: number) => string | undefined,
): AgentState {
  const state = newAgent({ ...config(self), has_app: true, app_follows: true });
  const { answers } = state.clients;
  answers.app = 'attached';
  for (let at = 0; at < count; at++) {
    const response = responseTo(at);
    if (response !== undefined) answers.cache.keep(entry(at), response);
  }
  answers.answered = entry(count);
  return state;
}

class Fixture {
  readonly record = new MemoryRecord();
  readonly check = new ResponseCheck(this.record);
  readonly app = {
    runs: 1,
    has_started: true,
    reloads: 0,
    unknown: undefined as Entry | undefined,
    differ: (difference: Difference): void => void this.check.differ(difference),
    reload: (): void => {
      this.app.reloads++;
    },
  };
  readonly requests: number[] = [];
  readonly comparison: Comparison;
  newest_state = 0;

  constructor(
    readonly own: AgentState,
    readonly leader: AgentState | undefined,
  ) {
    own.election.leader = agentIndex(1);
    this.comparison = new Comparison({
      verifies_entries: false,
      time: new VirtualTicks().time,
      ...{ state: own, app: this.app, check: this.check, record: this.record },
      recorder: { start: () => undefined, stop: () => Promise.resolve() },
      here: { address: '127.0.0.1', port: '7001' },
      newestSnapshotEntry: () => entry(this.newest_state),
      query: (_self, _peer, { entry: first, digests }, onAnswer) => {
        this.requests.push(first);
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

describe('comparing responses with the leader (spec.md, "Response digests")', () => {
  const sameResponse = (at: number): string => `answer ${at}`;
  /** Correct below `first`, and off by one from there. */
  const wrongFrom =
    (first: number) =>
    (at: number): string =>
      sameResponse(at < first ? at : at + 1);

  it("compares each response once and records the leader's digests when all match", async () => {
    const fixture = new Fixture(
      nodeWithResponses(0, 3_000, sameResponse),
      nodeWithResponses(1, 3_000, sameResponse),
    );
    expect(fixture.comparison.is_over).to.equal(false);
    await fixture.compareAll();
    expect(fixture.comparison.is_over).to.equal(true);
    await fixture.compareAll();
    expect(fixture.requests).to.deep.equal([0, MAX_DIGESTS, 2 * MAX_DIGESTS]);
    expect(fixture.differs_at).to.equal(undefined);
    expect(fixture.record.get(entry(2_999))).to.equal(digestOf(sameResponse(2_999)));
  });

  it('reports the first entry that differs, once', async () => {
    const fixture = new Fixture(
      nodeWithResponses(0, 3_000, wrongFrom(2_500)),
      nodeWithResponses(1, 3_000, sameResponse),
    );
    await fixture.compareAll();
    expect(fixture.check.difference).to.deep.include({ entry: 2_500, answer: sameResponse(2_501) });
    expect(fixture.check.verdict).to.equal('suspected');
    await fixture.compareAll();
    expect(fixture.check.verdict).to.equal('suspected');
  });

  it('finds a difference among responses that it first skipped because it was far behind', async () => {
    const own = nodeWithResponses(0, 1, sameResponse);
    const fixture = new Fixture(own, nodeWithResponses(1, 50_000, sameResponse));
    await fixture.compareAll();
    own.clients.answers.cache.cut(entry(0));
    for (let at = 0; at < 50_000; at++) own.clients.answers.cache.keep(entry(at), wrongFrom(2_500)(at));
    own.clients.answers.answered = entry(50_000);
    await fixture.compareAll();
    expect(fixture.requests[1]).to.equal(50_000 - MAX_DIGESTS);
    expect(fixture.differs_at).to.equal(2_500);
  });

  it('compares all responses of a newly started application', async () => {
    const fixture = new Fixture(
      nodeWithResponses(0, 50_000, sameResponse),
      nodeWithResponses(1, 50_000, sameResponse),
    );
    await fixture.compareAll();
    expect(fixture.requests).to.have.length(Math.ceil(50_000 / MAX_DIGESTS));
  });

  it('skips entries for which either side has no response, and compares them when they arrive', async () => {
    const own = nodeWithResponses(0, 20, (at) => (at === 3 ? undefined : sameResponse(at)));
    const leader = nodeWithResponses(1, 10, (at) => (at === 5 ? undefined : sameResponse(at)));
    const fixture = new Fixture(own, leader);
    await fixture.compareAll();
    expect(fixture.differs_at).to.equal(undefined);
    leader.clients.answers.cache.keep(entry(10), 'something else');
    leader.clients.answers.answered = entry(11);
    await fixture.compareAll();
    expect(fixture.differs_at).to.equal(10);
  });

  it("records the leader's digests even if no local application runs", async () => {
    const own = nodeWithResponses(0, 0, sameResponse);
    own.clients.answers.app = 'expected';
    own.learner.committed = entry(20);
    const fixture = new Fixture(own, nodeWithResponses(1, 20, sameResponse));
    await fixture.compareAll();
    expect(fixture.record.get(entry(19))).to.equal(digestOf(sameResponse(19)));
  });

  it('requests a digest again if the standby needs it and the leader lacked it', async () => {
    const own = nodeWithResponses(0, 0, sameResponse);
    own.clients.answers.app = 'expected';
    own.learner.committed = entry(20);
    const leader = nodeWithResponses(1, 20, (at) => (at < 5 ? undefined : sameResponse(at)));
    const fixture = new Fixture(own, leader);
    await fixture.compareAll();
    expect(fixture.record.get(entry(3))).to.equal(0);
    fixture.app.unknown = entry(3);
    await fixture.compareAll();
    leader.clients.answers.cache.keep(entry(3), sameResponse(3));
    await fixture.compareAll();
    expect(fixture.record.get(entry(3))).to.equal(digestOf(sameResponse(3)));
  });

  it("restarts a diverged application when the leader's responses match it or a later snapshot exists", async () => {
    for (const change of ['leader', 'state', 'nothing'] as const) {
      const fixture = new Fixture(
        nodeWithResponses(0, 20, wrongFrom(10)),
        nodeWithResponses(1, 20, sameResponse),
      );
      await fixture.compareAll();
      fixture.check.begin(entry(0));
      fixture.app.differ(fixture.check.difference!);
      expect(fixture.check.verdict).to.equal('changed');
      if (change === 'leader') Object.assign(fixture, { leader: nodeWithResponses(1, 20, wrongFrom(10)) });
      if (change === 'state') fixture.newest_state = 11;
      await fixture.comparison.poll();
      expect(fixture.app.reloads, change).to.equal(change === 'nothing' ? 0 : 1);
      expect(fixture.differs_at, change).to.equal(change === 'nothing' ? 10 : undefined);
      expect(fixture.record.end, change).to.equal(change === 'leader' ? 10 : 20);
    }
  });

  it('sends no request without responses or a leader, and stops if the leader does not support digests', async () => {
    const none = new Fixture(nodeWithResponses(0, 0, sameResponse), nodeWithResponses(1, 9, sameResponse));
    const alone = new Fixture(nodeWithResponses(0, 9, sameResponse), nodeWithResponses(1, 9, sameResponse));
    alone.own.election.leader = undefined;
    const old = new Fixture(nodeWithResponses(0, 9, sameResponse), undefined);
    for (const fixture of [none, alone, old]) await fixture.compareAll();
    expect([none, alone, old].map(({ requests }) => requests.length)).to.deep.equal([0, 0, 1]);
    expect(old.comparison.is_over).to.equal(true);
  });
});
