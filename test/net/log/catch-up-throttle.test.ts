import { expect } from 'chai';
import {
  BATCH_MS,
  LEAST_PAUSE_MS,
  CatchUpThrottle,
  type ReadBatch,
} from '../../../src/net/log/catch-up-throttle.js';

const FULL_BATCH: ReadBatch = { entries: 256, bytes: 128 * 1024 };

/** A lagging reader with a simulated clock, which advances by each delay plus `late_ms`. */
class Fixture {
  now_ms = 1_000;
  busy = true;
  late_ms = 0;
  lacking = 1_000_000;
  /** The number of entries chosen per millisecond. */
  chosen_per_ms = 0;
  readonly delays: number[] = [];
  readonly pace = new CatchUpThrottle(FULL_BATCH, { isBusy: () => this.busy, now_ms: () => this.now_ms });

  /** Reads `batches` batches of `work_ms` each, and returns the total simulated time. */
  read(batches: number, read = FULL_BATCH, work_ms = 1): number {
    const began_ms = this.now_ms;
    for (let i = 0; i < batches; i++) {
      this.lacking -= read.entries;
      const wait_ms = this.pace.wait_ms(read, Math.round(this.lacking));
      this.delays.push(wait_ms);
      const passed_ms = work_ms + (wait_ms === 0 ? 0 : wait_ms + this.late_ms);
      this.now_ms += passed_ms;
      this.lacking += this.chosen_per_ms * passed_ms;
    }
    return this.now_ms - began_ms;
  }
}

describe('net: catch-up throttle', () => {
  let fixture: Fixture;

  beforeEach(() => (fixture = new Fixture()));

  it('delays a reader only while clients are waiting', () => {
    fixture.busy = false;
    fixture.read(10);
    fixture.busy = true;
    fixture.read(20);
    expect(Math.max(...fixture.delays.slice(10))).to.be.above(0);
    fixture.busy = false;
    fixture.read(10);
    expect(fixture.delays.slice(0, 10)).to.eql(Array(10).fill(0));
    expect(fixture.delays.slice(30)).to.eql(Array(10).fill(0));
  });

  it('combines short delays into pauses of a minimum length', () => {
    fixture.read(1_000);
    const pauses = fixture.delays.filter((wait_ms) => wait_ms > 0);
    expect(Math.min(...pauses)).to.be.at.least(LEAST_PAUSE_MS);
    expect(Math.max(...pauses)).to.be.below(LEAST_PAUSE_MS + BATCH_MS);
  });

  it('holds the target rate while clients are waiting, even if timers fire late', () => {
    expect(fixture.read(1_000)).to.be.within(990 * BATCH_MS, 1_005 * BATCH_MS);
    fixture.late_ms = 4;
    expect(fixture.read(1_000)).to.be.within(990 * BATCH_MS, 1_030 * BATCH_MS);
  });

  it('charges a batch by its number of entries or its bytes, whichever costs more', () => {
    const few = { entries: 1, bytes: 10 };
    const pause_ms = LEAST_PAUSE_MS + 20; // Includes the burst allowance.
    const unpaused = Math.floor((pause_ms / BATCH_MS) * FULL_BATCH.entries);
    expect(fixture.read(unpaused, few, 0)).to.equal(0);
    expect(fixture.read(20, few, 0)).to.be.within(LEAST_PAUSE_MS, LEAST_PAUSE_MS + BATCH_MS);
    expect(fixture.read(1_000, { entries: 2, bytes: FULL_BATCH.bytes })).to.be.within(
      990 * BATCH_MS,
      1_005 * BATCH_MS,
    );
  });

  it('allows no large burst after a long idle period', () => {
    fixture.read(10);
    fixture.now_ms += 60_000;
    // The burst allowance, and a pause that is not yet due.
    const less_ms = 20 + LEAST_PAUSE_MS;
    expect(fixture.read(100)).to.be.within(100 * BATCH_MS - less_ms, 101 * BATCH_MS);
  });

  it('holds the target rate if the log grows so fast that the reader must be receiving new entries directly', () => {
    fixture.chosen_per_ms = 200;
    expect(fixture.read(3_000)).to.be.within(2_990 * BATCH_MS, 3_010 * BATCH_MS);
  });

  it('lets a reader catch up even if the log grows faster than the target rate', () => {
    for (const per_ms of [30, 56, 100, 150]) {
      fixture = new Fixture();
      fixture.chosen_per_ms = per_ms;
      fixture.read(40_000);
      expect(fixture.lacking, `${per_ms} entries per ms`).to.be.below(256);
    }
  });

  it('also limits the rate if clients are waiting only intermittently', () => {
    let polls = 0;
    const pace = new CatchUpThrottle(FULL_BATCH, {
      isBusy: () => polls++ % 5 === 0,
      now_ms: () => fixture.now_ms,
    });
    const began_ms = fixture.now_ms;
    for (let i = 0; i < 1_000; i++) {
      fixture.now_ms += 1 + pace.wait_ms(FULL_BATCH, (fixture.lacking -= FULL_BATCH.entries));
    }
    expect(fixture.now_ms - began_ms).to.be.within(500 * BATCH_MS, 1_005 * BATCH_MS);
  });

  it('limits the rate again when the log grows more slowly', () => {
    fixture.chosen_per_ms = 100;
    fixture.read(5_000);
    expect(fixture.delays.slice(-1_000)).to.eql(Array(1_000).fill(0));
    fixture.chosen_per_ms = 5;
    fixture.read(6_000);
    fixture.delays.length = 0;
    fixture.read(300);
    expect(fixture.delays.filter((wait_ms) => wait_ms > 0)).to.have.length.above(20);
  });

  it('limits the rate of a reader that paused near the end of the log and fell behind', () => {
    fixture.lacking = 600;
    fixture.read(1);
    fixture.now_ms += 40_000;
    fixture.lacking = 1_000_000;
    expect(fixture.read(1_000)).to.be.within(980 * BATCH_MS, 1_005 * BATCH_MS);
  });

  it('does not delay a reader near the end of the log', () => {
    fixture.lacking = 200;
    fixture.chosen_per_ms = 20;
    fixture.read(100, { entries: 20, bytes: 2_000 });
    expect(fixture.delays).to.eql(Array(100).fill(0));
  });
});
