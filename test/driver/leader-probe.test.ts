import { expect } from 'chai';
import type { AgentIndex } from '../../src/core/types/ids.js';
import type { PortStatus } from '../../src/driver/ports.js';
import { LeaderProbe } from '../../src/driver/leader-probe.js';
import { agent } from '../support/make.js';

interface PortCheck {
  readonly leader: AgentIndex;
  readonly started_ms: number;
  readonly answer: (answer: PortStatus) => void;
  ended: boolean;
}

/** A `LeaderProbe` with a manual clock. */
class Fixture {
  now_ms = 0;
  #timers: { readonly due_ms: number; readonly done: () => void }[] = [];
  readonly checks: PortCheck[] = [];
  readonly gone: AgentIndex[] = [];
  readonly probe = new LeaderProbe({
    heartbeat_ms: 200,
    leader_timeout_ms: 400,
    after: (ms, done) => {
      const wait = { due_ms: this.now_ms + ms, done };
      this.#timers.push(wait);
      return () => (this.#timers = this.#timers.filter((other) => other !== wait));
    },
    now_ms: () => this.now_ms,
    query: (leader, onAnswer) => {
      const check: PortCheck = { leader, started_ms: this.now_ms, answer: onAnswer, ended: false };
      this.checks.push(check);
      return () => (check.ended = true);
    },
    onGone: (leader) => this.gone.push(leader),
  });

  /** Advances the clock in 1 ms steps, with a message from the leader at the given interval. */
  pass(ms: number, message_interval_ms = Infinity): void {
    for (let i = 1; i <= ms; i++) {
      this.now_ms++;
      const due = this.#timers.filter(({ due_ms }) => due_ms <= this.now_ms);
      this.#timers = this.#timers.filter(({ due_ms }) => due_ms > this.now_ms);
      for (const { done } of due) done();
      if (i % message_interval_ms === 0) this.probe.onMessage();
    }
  }

  /** Follows a leader and completes the first port check with `answer`. */
  follow(leader: number, answer: PortStatus = 'listens'): void {
    this.probe.follow(agent(leader));
    this.checks.at(-1)?.answer(answer);
    this.probe.onMessage();
  }

  get waiting(): number {
    return this.#timers.length;
  }
}

describe('driver, leader probe (spec.md, "Liveness")', () => {
  let fixture: Fixture;

  beforeEach(() => (fixture = new Fixture()));

  it('reports the leader as gone when its messages stop and its previously open port refuses connections', () => {
    fixture.follow(1);
    fixture.pass(500, 10);
    expect(fixture.checks, 'while messages arrive').to.have.length(1);
    fixture.pass(99);
    expect(fixture.checks).to.have.length(1);
    fixture.pass(1);
    expect(fixture.checks).to.have.length(2);
    expect(fixture.gone).to.eql([]);
    fixture.checks[1]!.answer('refused');
    expect(fixture.gone).to.eql([1]);
  });

  it('checks the port only after a Heartbeat is missed', () => {
    fixture.follow(1);
    fixture.pass(20_000, 200);
    expect(fixture.checks).to.have.length(1);
    fixture.pass(299);
    expect(fixture.checks).to.have.length(1);
    fixture.pass(1);
    expect(fixture.checks).to.have.length(2);
    fixture.checks[1]!.answer('refused');
    expect(fixture.gone).to.eql([1]);
  });

  it('stops checking if the first check is refused, because a firewall may refuse every connection', () => {
    fixture.follow(1, 'refused');
    fixture.pass(5_000, 200);
    fixture.pass(5_000);
    expect(fixture.checks).to.have.length(1);
    expect(fixture.waiting).to.equal(0);
    expect(fixture.gone).to.eql([]);
  });

  it('repeats the first check later if it was inconclusive', () => {
    fixture.follow(1, 'unknown');
    fixture.pass(999, 100);
    expect(fixture.checks).to.have.length(1);
    fixture.pass(101, 100);
    expect(fixture.checks).to.have.length(2);
    fixture.checks[1]!.answer('listens');
    fixture.pass(400, 50);
    fixture.pass(100);
    expect(fixture.checks).to.have.length(3);
    fixture.checks[2]!.answer('refused');
    expect(fixture.gone).to.eql([1]);
  });

  for (const answer of ['listens', 'unknown'] as const) {
    it(`does not report the leader as gone when the port status is ${answer}`, () => {
      fixture.follow(1);
      fixture.pass(300);
      fixture.checks[1]!.answer(answer);
      fixture.pass(5_000);
      expect(fixture.checks).to.have.length(2);
      expect(fixture.gone).to.eql([]);
    });
  }

  it('checks the port at most once per second, however often messages stop', () => {
    fixture.follow(1);
    for (let i = 0; i < 50; i++) {
      fixture.pass(20, 10);
      fixture.pass(180);
      for (const { ended, answer } of fixture.checks.slice(-1)) if (!ended) answer('listens');
    }
    const times = fixture.checks.slice(1).map(({ started_ms }) => started_ms);
    expect(times.length).to.be.within(8, 10);
    for (const [i, at_ms] of times.slice(1).entries()) expect(at_ms - times[i]!).to.be.at.least(1_000);
    expect(fixture.gone).to.eql([]);
  });

  it('checks the port of a new leader and cancels the check of the previous one', () => {
    fixture.follow(1);
    fixture.pass(300);
    fixture.follow(2);
    expect(fixture.checks.map(({ leader, ended }) => [leader, ended])).to.eql([
      [1, false],
      [1, true],
      [2, false],
    ]);
    fixture.pass(300);
    fixture.checks[3]!.answer('refused');
    expect(fixture.gone).to.eql([2]);
  });

  it('makes no checks without a leader or after it is stopped', () => {
    fixture.probe.onMessage();
    fixture.pass(1_000);
    expect(fixture.checks).to.eql([]);
    fixture.follow(1);
    fixture.pass(50);
    fixture.probe.follow(undefined);
    fixture.pass(5_000);
    expect(fixture.checks).to.have.length(1);
    fixture.follow(1);
    fixture.pass(300);
    fixture.probe.stop();
    expect(fixture.checks.at(-1)!.ended).to.equal(true);
    fixture.probe.onMessage();
    fixture.pass(5_000);
    expect(fixture.checks).to.have.length(3);
    expect(fixture.waiting).to.equal(0);
  });
});
