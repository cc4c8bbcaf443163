import { expect } from 'chai';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';
import { Delegation } from '../../../src/server/backup/delegation.js';
import { MemberSettings } from '../../../src/server/backup/member-settings.js';
import { OneAgent } from '../../support/one-agent.js';
import { eventually } from '../../support/process.js';

/** The leader of two voters, with 900 chosen entries. */
class Leader {
  now_ms = 0;
  is_stopping = false;
  readonly #state = new OneAgent(0, 2).state;
  readonly #members = new MemberSettings(this.#state, { backup: { url: '/backup', retain_ms: Infinity } });
  readonly delegation = new Delegation({
    state: this.#state,
    members: this.#members,
    now_ms: () => this.now_ms,
    isStopping: () => this.is_stopping,
  });

  constructor(log_from: number) {
    Object.assign(this.#state.learner, { committed: 900 });
    Object.assign(this.#state.proposer, { term: {} });
    this.greeted(log_from, 100);
  }

  get wanted(): number {
    return this.delegation.greeting.wanted;
  }

  greeted(log_from: number, uploaded: number): void {
    this.#members.greeted(agentIndex(1), {
      backup: { ...this.#members.own, log_from, uploaded },
    } as Greeting);
  }
}

describe("continuous backup: the leader's request for an upload", () => {
  it('follows a member that compacts what it has uploaded, until that has passed the chosen entries', async () => {
    const leader = new Leader(1);
    const request = leader.delegation.request(100);
    expect(leader.wanted).to.equal(100);
    leader.greeted(401, 500);
    await eventually('the next request', () => leader.wanted === 500 || undefined);
    leader.greeted(401, 900);
    await Promise.all([request, eventually('the end', () => leader.wanted === 0 || undefined)]);
  });

  for (const [title, log_from] of Object.entries({ 'lacks the log too': 102, 'runs release 1.1.0': 0 })) {
    it(`is not made if the other member ${title}`, async () => {
      const leader = new Leader(log_from);
      const request = leader.delegation.request(100);
      expect(leader.wanted).to.equal(0);
      await request;
    });
  }

  it('ends early if the leader is stopping, and the member makes no progress', async () => {
    const leader = new Leader(1);
    const request = leader.delegation.request(100);
    Object.assign(leader, { is_stopping: true, now_ms: 3_000 });
    await Promise.all([request, eventually('the end', () => leader.wanted === 0 || undefined)]);
  });
});
