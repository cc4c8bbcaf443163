import { expect } from 'chai';
import { SLICE_ITEMS } from '../../../src/common/slices.js';
import { BEGUN_BEFORE, type PendingCall } from '../../../src/core/types/pending-action.js';
import type { AttemptOptions, CallEnd, CallTarget } from '../../../src/app/calls/target.js';
import { Calls, DRAIN_TIMEOUT_MS } from '../../../src/app/calls/calls.js';
import type { CallEntry } from '../../../src/app/calls/call-queue.js';

interface Run extends AttemptOptions {
  readonly target: CallTarget;
  isWanted: boolean;
}

/** A leader's `Calls`, with mocked targets, clock and log. */
class Leader {
  readonly open = new Map<string, PendingCall>();
  readonly runs: Run[] = [];
  readonly proposed: CallEntry[] = [];
  readonly lines: string[] = [];
  hasCaughtUp = true;
  /** Whether start records are logged immediately instead of being collected in `proposed`. */
  logsStarts = true;
  readonly divergent = new Set<string>();
  round: number | undefined = 7;
  readonly calls: Calls;
  #now_ms = 0;
  #timers: { readonly at_ms: number; readonly done: () => void }[] = [];

  constructor(names: Readonly<Record<string, Partial<CallTarget>>> = { pay: {}, mail: {} }) {
    const program = { file: 'true', args: [], env: {}, is_once: false };
    this.calls = new Calls({
      programs: new Map(Object.entries(names).map(([name, more]) => [name, { ...program, name, ...more }])),
      open: () => (this.hasCaughtUp ? this.open : undefined),
      propose: (entry) => {
        const call = this.open.get(entry.of ?? '');
        if (!this.logsStarts || entry.begins === undefined || call === undefined) this.proposed.push(entry);
        else {
          this.open.set(call.key, { ...call, begun: entry.begins });
          this.calls.poll();
        }
      },
      isDivergent: ({ key }) => this.divergent.has(key),
      time_ms: () => this.#now_ms,
      round: () => this.round,
      keyOf: ({ key }) => `c1.${key}`,
      now_ms: () => this.#now_ms,
      after: (ms, done) => {
        const timer = { at_ms: this.#now_ms + ms, done };
        this.#timers.push(timer);
        return () => void (this.#timers = this.#timers.filter((other) => other !== timer));
      },
      log: (level, code, text) => this.lines.push(`${level} ${code}: ${text}`),
      run: (target, options) => {
        const run: Run = { ...options, target, isWanted: true };
        this.runs.push(run);
        return { end: () => (run.isWanted = false) };
      },
    });
  }

  /** Adds a pending call, as if the application had requested it. */
  request(key: string, name = 'pay', more: Partial<PendingCall> = {}): void {
    this.open.set(key, { key, name, value: `value of ${key}`, ...more });
    this.calls.poll();
  }

  /** Removes a pending call, as if the application had received its outcome. */
  close(key: string): void {
    this.open.delete(key);
    this.calls.poll();
  }

  pass(ms: number): void {
    const end_ms = this.#now_ms + ms;
    for (;;) {
      const next = this.#timers.filter(({ at_ms }) => at_ms <= end_ms).sort((a, b) => a.at_ms - b.at_ms)[0];
      if (next === undefined) break;
      this.#timers = this.#timers.filter((timer) => timer !== next);
      this.#now_ms = Math.max(this.#now_ms, next.at_ms);
      next.done();
    }
    this.#now_ms = end_ms;
  }

  finish(run: Run | undefined, end: Partial<CallEnd> = {}): void {
    run?.onOver({ outcome: 'done', answer: '', reason: 'exited with code 0', has_started: true, ...end });
  }
}

const FAILED = { outcome: 'again', reason: '503 Service Unavailable' } as const;

describe('outbound calls on the leader', () => {
  it('runs a pending call, and proposes its outcome until the log has it', () => {
    const leader = new Leader();
    leader.request('2.aa');
    leader.pass(20);
    expect(leader.runs).to.have.length(1);
    expect(leader.runs[0]).to.include({ key: 'c1.2.aa', value: 'value of 2.aa' });
    leader.finish(leader.runs[0], { answer: 'ch_1' });
    const proposed = { of: '2.aa', outcome: 'done', answer: 'ch_1' };
    expect(leader.proposed).to.eql([proposed]);
    leader.pass(1000);
    expect(leader.proposed).to.eql([proposed, proposed]);
    leader.close('2.aa');
    leader.pass(10_000);
    expect([leader.proposed.length, leader.runs.length, leader.calls.summary.length]).to.eql([2, 1, 0]);
    expect(leader.calls.status).to.eql({
      count: 0,
      open: [],
      ended: [{ name: 'pay', outcome: 'done', times: 1 }],
    });
  });

  for (const [earlier, outcome] of [
    [{ has_started: true }, 'unknown'],
    [{ has_started: false }, 'refused'],
  ] as const) {
    it(`reports a refusal as ${outcome} after an attempt that has ${earlier.has_started ? '' : 'not '}started`, () => {
      const leader = new Leader();
      leader.request('2.aa');
      leader.pass(20);
      leader.finish(leader.runs[0], { ...FAILED, ...earlier });
      leader.pass(1000);
      leader.finish(leader.runs[1], { ...FAILED, has_started: false });
      leader.pass(2000);
      leader.finish(leader.runs[2], { outcome: 'refused', answer: 'not found' });
      expect(leader.proposed).to.eql([{ of: '2.aa', outcome, answer: 'not found' }]);
    });
  }

  it('reports a refusal as unknown if another leader has begun the call', () => {
    const leader = new Leader();
    leader.request('2.aa', 'pay', { begun: 3 });
    leader.pass(20);
    leader.finish(leader.runs[0], { outcome: 'refused' });
    expect(leader.proposed).to.eql([{ of: '2.aa', outcome: 'unknown' }]);
  });

  it('paces the calls that another leader has begun like retries, until the service responds', () => {
    const leader = new Leader();
    for (let i = 0; i < 50; i++) leader.request(`${i}.aa`, 'pay', { begun: 3 });
    leader.pass(20);
    expect(leader.runs).to.have.length(1);
    leader.finish(leader.runs[0], { ...FAILED, retry_after_ms: 300_000 });
    leader.pass(200);
    expect(leader.runs).to.have.length(3);
    leader.finish(leader.runs[1]);
    leader.close(leader.proposed[0]!.of!);
    leader.pass(20);
    expect(leader.runs.length).to.be.above(10);
  });

  it('learns of many pending calls in slices, and begins before it knows all', () => {
    const leader = new Leader();
    for (let i = 0; i < 2.5 * SLICE_ITEMS; i++) leader.request(`${i}.aa`);
    leader.pass(10);
    expect(leader.calls.status?.count).to.equal(SLICE_ITEMS);
    leader.pass(20);
    expect(leader.runs).to.have.length(12);
    expect(leader.calls.summary[0]?.open).to.equal(2.5 * SLICE_ITEMS);
  });

  it('refuses a call whose value has a lone surrogate, without making it', () => {
    const leader = new Leader();
    leader.request('2.aa', 'pay', { value: 'ann \ud83d' });
    leader.pass(20);
    expect([leader.runs, leader.proposed]).to.eql([[], [{ of: '2.aa', outcome: 'refused' }]]);
  });

  it('retries with the same key and a delay that doubles from 1 s to 5 minutes', () => {
    const leader = new Leader();
    leader.request('2.aa');
    leader.pass(20);
    const pauses = [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300];
    for (const [i, pause_s] of pauses.entries()) {
      leader.finish(leader.runs[i], FAILED);
      expect(leader.calls.summary).to.deep.include({
        ...{ name: 'pay', open: 1, is_named: true, tries: i + 1, next_in_ms: pause_s * 1000 },
        ...{
          reason: '503 Service Unavailable',
          failing_ms: pauses.slice(0, i).reduce((a, b) => a + b, 0) * 1000,
        },
      });
      leader.pass(pause_s * 1000 - 1);
      expect(leader.runs).to.have.length(i + 1);
      leader.pass(1);
      expect(leader.runs).to.have.length(i + 2);
    }
    expect(new Set(leader.runs.map(({ key }) => key))).to.eql(new Set(['c1.2.aa']));
    expect(leader.proposed).to.eql([]);
    expect(leader.lines[0]).to.equal(
      'warn call-again: pay: 503 Service Unavailable; retrying the call in 1 s',
    );
  });

  it('runs at most 16 commands at a time, and at most 12 for one target', () => {
    const leader = new Leader();
    for (let i = 0; i < 100; i++) leader.request(`2.${i}`);
    leader.pass(20);
    expect(leader.runs).to.have.length(12);
    for (let i = 0; i < 100; i++) leader.request(`3.${i}`, 'mail');
    leader.pass(20);
    expect(leader.runs.map(({ target }) => target.name).slice(12)).to.eql(['mail', 'mail', 'mail', 'mail']);
    leader.finish(leader.runs[12]);
    leader.close('3.0');
    leader.pass(20);
    expect(leader.runs[16]?.target.name).to.equal('mail');
  });

  it('runs at most 32 calls per URL and 64 in total, independently of commands', () => {
    const service = { url: new URL('http://127.0.0.1/'), inside: false };
    const leader = new Leader({ pay: {}, mail: {}, a: { service }, b: { service }, c: { service } });
    const counts = ['pay', 'mail', 'a', 'b', 'c'].map((name) => {
      for (let i = 0; i < 100; i++) leader.request(`2.${name}${i}`, name);
      leader.pass(20);
      return leader.runs.splice(0).length;
    });
    expect(counts).to.eql([12, 4, 32, 32, 0]);
  });

  it('retries ten calls per second while a target fails, and at full speed once it responds', () => {
    const leader = new Leader();
    for (let i = 0; i < 12; i++) leader.request(`2.${i}`);
    leader.pass(20);
    for (const run of leader.runs.splice(0)) leader.finish(run, FAILED);
    leader.pass(1250);
    expect(leader.runs).to.have.length(3);
    leader.finish(leader.runs[0]);
    leader.close(leader.runs[0]?.key.slice(3) ?? '');
    leader.pass(20);
    expect(leader.runs).to.have.length(1 + 6);
  });

  it('starts new calls immediately even if retries of failed ones hang', () => {
    const leader = new Leader();
    for (let i = 0; i < 12; i++) leader.request(`2.${i}`);
    leader.pass(20);
    for (const run of leader.runs.splice(0)) leader.finish(run, FAILED);
    leader.pass(30_000);
    expect(leader.runs.splice(0), 'half of the slots').to.have.length(6);
    for (const key of ['3.a', '3.b', '3.c']) leader.request(key);
    leader.pass(20);
    expect(leader.runs.map(({ key }) => key)).to.have.members(['c1.3.a', 'c1.3.b', 'c1.3.c']);
  });

  it('waits as long as Retry-After requests, up to an hour', () => {
    const leader = new Leader();
    leader.request('2.aa');
    leader.pass(20);
    for (const [retry_after_ms, pause_ms] of [
      [30_000, 30_000],
      [1, 2000],
      [1e12, 3_600_000],
    ] as const) {
      leader.finish(leader.runs.pop(), { ...FAILED, retry_after_ms });
      leader.pass(pause_ms - 1);
      expect(leader.runs).to.have.length(0);
      leader.pass(1);
      expect(leader.runs).to.have.length(1);
    }
  });

  it("starts no attempt after a call's deadline", () => {
    const leader = new Leader();
    leader.pass(1000);
    for (let i = 0; i < 20; i++) leader.request(`1.${i}`, 'pay', { until_ms: 1000 });
    leader.request('2.while-logging', 'pay', { until_ms: 1015 });
    leader.request('3.before-retry', 'pay', { until_ms: 1500 });
    leader.pass(20);
    leader.finish(leader.runs[0], FAILED);
    leader.pass(10_000);
    expect(leader.runs.map(({ key }) => key)).to.eql(['c1.3.before-retry']);
  });

  it('starts a call only after its key is logged, and repeats one that an earlier leader started', () => {
    const leader = new Leader();
    leader.logsStarts = false;
    leader.request('2.aa');
    leader.request('1.bb', 'pay', { begun: 6 });
    leader.pass(500);
    expect(leader.proposed).to.eql([{ of: '2.aa', begins: 7 }]);
    expect(leader.runs.map(({ key }) => key)).to.eql(['c1.1.bb']);
  });

  it('does not make a call whose entry diverged on replay, unless its key is logged', () => {
    const leader = new Leader();
    leader.divergent.add('1.aa').add('2.bb');
    leader.request('1.aa');
    leader.request('2.bb', 'pay', { begun: 6 });
    leader.pass(20);
    expect(leader.proposed).to.eql([{ of: '1.aa', outcome: 'unknown' }]);
    expect(leader.runs.map(({ key }) => key)).to.eql(['c1.2.bb']);
  });

  it('drains before a planned stop: running calls are logged, and no new one starts', () => {
    const leader = new Leader();
    let drained = 0;
    leader.calls.drain(() => drained++)();
    expect(drained, 'nothing is running').to.equal(1);
    leader.request('2.aa');
    leader.pass(20);
    const resume = leader.calls.drain(() => drained++);
    leader.request('3.bb');
    leader.finish(leader.runs[0]);
    leader.pass(500);
    expect([drained, leader.runs.length]).to.eql([1, 1]);
    leader.close('2.aa');
    leader.pass(20);
    expect([drained, leader.runs.length]).to.eql([2, 1]);
    resume();
    leader.pass(20);
    expect(leader.runs).to.have.length(2);
    leader.calls.drain(() => drained++);
    leader.pass(DRAIN_TIMEOUT_MS - 1);
    expect(drained).to.equal(2);
    leader.pass(1);
    leader.calls.stop();
    expect(drained, 'a call that hangs').to.equal(3);
  });

  it('does not delay a change of leader while the application is unusable', () => {
    const leader = new Leader();
    let drained = 0;
    leader.request('2.aa');
    leader.pass(20);
    leader.calls.drain(() => drained++);
    leader.hasCaughtUp = false;
    leader.calls.drain(() => drained++);
    expect(drained).to.equal(1);
    leader.calls.poll();
    leader.pass(20);
    expect(drained).to.equal(2);
  });

  it('cancels a running call when it is no longer pending or the node loses leadership', () => {
    const leader = new Leader();
    leader.request('2.aa');
    leader.request('3.bb', 'mail');
    leader.pass(20);
    leader.close('2.aa');
    leader.pass(20);
    expect(leader.runs.map(({ isWanted }) => isWanted)).to.eql([false, true]);
    leader.round = undefined;
    leader.calls.poll();
    expect(leader.runs.map(({ isWanted }) => isWanted)).to.eql([false, false]);
    for (const run of leader.runs) leader.finish(run);
    leader.pass(1_000_000);
    expect([leader.proposed, leader.runs.length]).to.eql([[], 2]);
  });

  it('keeps running calls, and starts no new one, while the application replays the log', () => {
    const leader = new Leader();
    leader.request('2.aa');
    leader.pass(20);
    leader.hasCaughtUp = false;
    leader.open.clear();
    leader.request('1.old');
    leader.pass(5000);
    expect(leader.runs.map(({ key, isWanted }) => [key, isWanted])).to.eql([['c1.2.aa', true]]);
    leader.hasCaughtUp = true;
    leader.open.clear();
    leader.request('2.aa');
    leader.pass(20);
    expect(leader.runs).to.have.length(1);
  });

  it('leaves a call with an unknown target pending, and warns once', () => {
    const leader = new Leader();
    leader.request('2.aa', 'ship');
    leader.request('2.bb', 'ship');
    leader.pass(100_000);
    expect(leader.lines).to.eql([
      'warn call-unnamed: no target is configured for call ship, so it remains pending; start this node with --call ship=…',
    ]);
    expect(leader.calls.summary).to.deep.include({
      ...{ name: 'ship', open: 2, is_named: false, tries: 0, next_in_ms: 0, reason: '', failing_ms: 0 },
    });
  });

  it('omits a response that is invalid or too large for the log', () => {
    const leader = new Leader();
    for (const [i, answer] of [undefined, 'x'.repeat(65_000), '"'.repeat(20_000)].entries()) {
      leader.request(`2.${i}`);
      leader.pass(20);
      leader.finish(leader.runs[i], { outcome: 'refused', answer });
      expect(leader.proposed[i]).to.eql({ of: `2.${i}`, outcome: 'refused' });
      leader.close(`2.${i}`);
    }
    expect(leader.lines.filter((line) => line.includes('call-answer'))).to.have.length(3);
  });
});

describe('at-most-once calls', () => {
  const once = (): Leader => Object.assign(new Leader({ pay: { is_once: true } }), { logsStarts: false });

  it('makes a call as the leader of round 0', () => {
    const leader = Object.assign(once(), { round: 0, logsStarts: true });
    leader.request('2.aa');
    leader.pass(20);
    leader.finish(leader.runs[0]);
    expect(leader.proposed).to.eql([{ of: '2.aa', outcome: 'done' }]);
  });

  it('starts a call only after its start is logged with the round', () => {
    const leader = once();
    leader.request('2.aa');
    leader.pass(20);
    expect([leader.proposed, leader.runs]).to.eql([[{ of: '2.aa', begins: 7 }], []]);
    // After a change of voters the leader continues in a new round.
    leader.round = 8;
    leader.request('2.aa', 'pay', { begun: 7 });
    leader.pass(20);
    expect(leader.runs).to.have.length(1);
    leader.finish(leader.runs[0]);
    leader.pass(5000);
    expect(leader.runs).to.have.length(1);
    expect(leader.proposed.at(-1)).to.eql({ of: '2.aa', outcome: 'done' });
  });

  it('reports unknown if another leader started the call or the attempt failed', () => {
    const leader = once();
    leader.request('2.aa', 'pay', { begun: 6 });
    leader.request('3.bb', 'pay');
    leader.pass(20);
    leader.request('3.bb', 'pay', { begun: 7 });
    leader.pass(20);
    expect(leader.runs.map(({ key }) => key)).to.eql(['c1.3.bb']);
    leader.finish(leader.runs[0], FAILED);
    expect(leader.proposed).to.eql([
      { of: '2.aa', outcome: 'unknown' },
      { of: '3.bb', begins: 7 },
      { of: '3.bb', outcome: 'unknown' },
    ]);
    leader.pass(100_000);
    expect(leader.runs).to.have.length(1);
  });

  it('reports unknown without calling if another application version may have made the call', () => {
    const leader = new Leader();
    leader.request('2.aa', 'pay', { begun: BEGUN_BEFORE });
    leader.pass(20);
    expect([leader.proposed, leader.runs]).to.eql([[{ of: '2.aa', outcome: 'unknown' }], []]);
  });

  it('retries a call whose process could not be started', () => {
    const leader = once();
    leader.request('2.aa');
    leader.pass(20);
    leader.request('2.aa', 'pay', { begun: 7 });
    leader.pass(20);
    leader.finish(leader.runs[0], { ...FAILED, has_started: false });
    leader.pass(1000);
    expect([leader.runs.length, leader.proposed]).to.eql([2, [{ of: '2.aa', begins: 7 }]]);
  });

  it('retains a bounded number of unused target names', () => {
    const leader = new Leader();
    for (let i = 0; i < 1000; i++) {
      leader.request(`${i}.aa`, `name ${i}`);
      leader.pass(20);
      leader.close(`${i}.aa`);
      leader.pass(20);
    }
    expect(leader.calls.names).to.equal(32);
    expect(leader.calls.summary).to.be.empty;
  });

  it('scans a large backlog only a few times per second, without losing throughput', () => {
    const leader = new Leader();
    const count = 20_000;
    for (let i = 0; i < count; i++) leader.request(`${i}.aa`, 'pay', { begun: 6 });
    let scans = 0;
    const { open } = leader;
    open[Symbol.iterator] = () => {
      scans++;
      return open.entries();
    };
    for (let ms = 0; ms < 1000; ms += 20) {
      leader.calls.poll();
      leader.pass(20);
      for (const run of leader.runs.splice(0)) {
        leader.finish(run);
        leader.open.delete(run.key.slice('c1.'.length));
      }
    }
    expect(scans, 'full scans of the pending calls').to.equal(4);
    expect(leader.open.size, 'three probes, and then 12 at a time').to.equal(count - 3 - 47 * 12);
  });
});
