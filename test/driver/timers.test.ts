import { expect } from 'chai';
import type { TimerName } from '../../src/core/types/event.js';
import { Timers } from '../../src/driver/timers.js';
import { afterTimeout } from '../../src/common/platform.js';
import { eventually } from '../support/process.js';
import { VirtualTicks } from '../support/virtual-ticks.js';

/** `Timers` with a manual clock. Real timeouts only make them read that clock. */
class Fixture {
  now_ms = 1_000;
  /** The number of clock reads. */
  clock_reads = 0;
  readonly fired: TimerName[] = [];
  /** The value that `random` returns. */
  random_value = 0;
  /** The callbacks of the drains in progress. */
  readonly drains: (() => void)[] = [];
  readonly timers = new Timers({
    onTimer: (timer) => this.fired.push(timer),
    drain: (done) => this.drains.push(done),
    after: afterTimeout,
    heartbeat_ms: 200,
    random: () => this.random_value,
    now_ms: () => {
      this.clock_reads++;
      return this.now_ms;
    },
  });

  until(description: string, test: () => boolean): Promise<unknown> {
    return eventually(description, () => (test() ? true : undefined), { seen: () => this.fired });
  }
}

describe('driver, timers (spec.md, "Liveness")', () => {
  let fixture: Fixture;

  beforeEach(() => (fixture = new Fixture()));
  afterEach(() => fixture.timers.stop());

  it('fires each timer once, when it is due', async () => {
    fixture.timers.set('heartbeat', 5, 5);
    fixture.timers.set('prepare', 1, 1);
    fixture.now_ms += 1;
    await fixture.until('the first', () => fixture.fired.length === 1);
    expect(fixture.fired).to.eql(['prepare']);
    fixture.now_ms += 4;
    await fixture.until('the second', () => fixture.fired.length === 2);
    fixture.timers.set('accept', 0, 0);
    await fixture.until('the third', () => fixture.fired.includes('accept'));
    expect(fixture.fired).to.eql(['prepare', 'heartbeat', 'accept']);
  });

  it('selects the delay from the full range between minimum and maximum', async () => {
    for (const [random_value, due_ms] of [
      [0, 10],
      [0.5, 15],
      [1, 20],
    ] as const) {
      fixture.random_value = random_value;
      fixture.fired.length = 0;
      fixture.timers.set('heartbeat', 10, 20);
      fixture.now_ms += due_ms - 1;
      const { clock_reads } = fixture;
      await fixture.until('two clock reads', () => fixture.clock_reads >= clock_reads + 2);
      expect(fixture.fired).to.eql([]);
      fixture.now_ms += 1;
      await fixture.until('the timer', () => fixture.fired.length > 0);
      expect(fixture.fired).to.eql(['heartbeat']);
    }
  });

  it('replaces a timer that is set again, and cancels one that is cleared', async () => {
    fixture.timers.set('heartbeat', 1, 1);
    fixture.timers.set('heartbeat', 1_000_000, 1_000_000);
    fixture.timers.set('accept', 1_000_000, 1_000_000);
    fixture.timers.set('accept', 2, 2);
    fixture.timers.set('requests', 1, 1);
    fixture.timers.clear('requests');
    fixture.now_ms += 3;
    await fixture.until('the one that was set sooner', () => fixture.fired.length > 0);
    fixture.timers.set('prepare', 2, 2);
    fixture.now_ms += 3;
    await fixture.until('a later one', () => fixture.fired.includes('prepare'));
    expect(fixture.fired).to.eql(['accept', 'prepare']);
  });

  it('fires the leader timer only after pending input has been handled', async () => {
    fixture.timers.set('leader', 1, 1);
    fixture.now_ms += 1;
    await fixture.until('the drain', () => fixture.drains.length === 1);
    expect(fixture.fired).to.eql([]);
    fixture.drains[0]!();
    await fixture.until('the timer', () => fixture.fired.length === 1);
    expect(fixture.fired).to.eql(['leader']);
  });

  it('does not fire a timer that was reset or cleared while pending input was handled', async () => {
    fixture.timers.set('leader', 1, 1);
    fixture.timers.set('catch-up', 1, 1);
    fixture.now_ms += 1;
    await fixture.until('the drains', () => fixture.drains.length === 2);
    fixture.timers.set('leader', 2, 2);
    fixture.timers.clear('catch-up');
    for (const drained of fixture.drains) drained();
    fixture.timers.set('prepare', 0, 0);
    await fixture.until('another timer', () => fixture.fired.length > 0);
    expect(fixture.fired).to.eql(['prepare']);
    fixture.now_ms += 2;
    await fixture.until('the new drain', () => fixture.drains.length === 3);
    fixture.drains[2]!();
    await fixture.until('the timer', () => fixture.fired.length === 2);
    expect(fixture.fired).to.eql(['prepare', 'leader']);
  });

  it('fires no timer after stop, including one that was waiting for pending input', async () => {
    fixture.timers.set('leader', 1, 1);
    fixture.timers.set('heartbeat', 1, 1);
    fixture.now_ms += 1;
    await fixture.until('the drain', () => fixture.drains.length === 1 && fixture.fired.length === 1);
    fixture.timers.set('accept', 0, 0);
    fixture.timers.stop();
    fixture.drains[0]!();
    fixture.timers.set('prepare', 0, 0);
    const other = new Fixture();
    other.timers.set('prepare', 2, 2);
    other.now_ms += 2;
    await other.until('the timer of another instance', () => other.fired.length === 1);
    other.timers.stop();
    expect(fixture.fired).to.eql(['heartbeat']);
  });
});

describe('driver, the leader timer of an idle follower', () => {
  const heartbeat_ms = 200;

  for (const [offset_ms, random] of [
    [1, 0],
    [1, 0.7],
    [130, 0],
    [199, 0.99],
  ] as const) {
    it(`wakes only at ticks, and expires on time, with heartbeats ${offset_ms} ms after them and a delay of ${random}`, () => {
      const time = new VirtualTicks();
      const fired_ms: number[] = [];
      const timers = new Timers({
        onTimer: () => fired_ms.push(time.now_ms),
        drain: (done) => done(),
        random: () => random,
        now_ms: () => time.now_ms,
        after: time.after,
        atNextTick: time.ticks.next,
        heartbeat_ms,
      });
      for (let beat = 0; beat <= 10; beat++) {
        time.runUntil(beat * heartbeat_ms + offset_ms);
        timers.set('leader', 400, 600);
      }
      expect(time.wakeups).to.deep.equal(Array.from({ length: 10 }, (_, i) => (i + 1) * heartbeat_ms));
      const deadline_ms = time.now_ms + 400 + random * 200;
      time.runUntil(10_000);
      expect(fired_ms).to.deep.equal([deadline_ms]);
    });
  }
});
