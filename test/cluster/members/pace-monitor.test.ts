import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { FLUSHES_PER_TEST, PaceMonitor } from '../../../src/cluster/members/pace-monitor.js';

const STEP_MS = 20;
const TICK_MS = 200;

/** A machine in virtual time whose journal flushes continuously while `is_writing`. */
class Machine {
  now_ms = 0;
  is_writing = true;
  is_busy = false;
  tests = 0;
  readonly seen = new Set<string>();
  #flushing_ms: number | undefined;
  #test: { started_ms: number; resolve: () => void } | undefined;
  readonly monitor = new PaceMonitor({
    leader_timeout_ms: 400,
    test: () =>
      new Promise((resolve) => {
        this.tests++;
        this.#test = { started_ms: this.now_ms, resolve };
      }),
    work: { poll: () => this.is_busy },
    now_ms: () => this.now_ms,
  });

  /** Returns the pace afterwards. */
  async run(ms: number, flush_ms = STEP_MS): Promise<string> {
    for (const end_ms = this.now_ms + ms; this.now_ms < end_ms; this.now_ms += STEP_MS) {
      if (this.#flushing_ms !== undefined && this.now_ms - this.#flushing_ms >= flush_ms) {
        this.monitor.onFlushEnd('journal');
        this.#flushing_ms = undefined;
      }
      if (this.#flushing_ms === undefined && this.is_writing) {
        this.monitor.onFlushStart('journal');
        this.#flushing_ms = this.now_ms;
      }
      if (this.#test && this.now_ms - this.#test.started_ms >= FLUSHES_PER_TEST * flush_ms) {
        this.#test.resolve();
        this.#test = undefined;
        await nextTurn();
      }
      if (this.now_ms % TICK_MS === 0) this.monitor.tick();
      this.seen.add(this.monitor.pace);
    }
    return this.monitor.pace;
  }
}

describe('the pace of a machine', () => {
  it('needs no test writes while flushes are fast or moderate', async () => {
    const machine = new Machine();
    expect(await machine.run(10_000)).to.equal('fast');
    expect(await machine.run(10_000, 160)).to.equal('moderate');
    expect(machine.tests).to.equal(0);
  });

  for (const flush_ms of [340, Infinity]) {
    it(`is slow with flushes of ${flush_ms} ms, also once idle, and fast after the recovery`, async () => {
      const machine = new Machine();
      expect(await machine.run(3_200, flush_ms)).to.equal('slow');
      machine.is_writing = false;
      expect(await machine.run(20_000, flush_ms)).to.equal('slow');
      expect(await machine.run(1_000)).to.equal('slow');
      expect(await machine.run(13_000)).to.not.equal('slow');
      machine.is_writing = true;
      expect(await machine.run(1_000)).to.equal('fast');
    });
  }

  it('leaves most of the time of a slow disk to the journal', async () => {
    const machine = new Machine();
    await machine.run(120_000, 300);
    expect(machine.tests * FLUSHES_PER_TEST * 300).to.be.below(20_000);
  });

  it('is fast again at once after a short stall', async () => {
    const machine = new Machine();
    await machine.run(3_400, Infinity);
    expect(await machine.run(600)).to.equal('fast');
  });

  it('is fast again after several slow flushes without further writes', async () => {
    const machine = new Machine();
    expect(await machine.run(2_000, 400)).to.equal('moderate');
    machine.is_writing = false;
    expect(await machine.run(1_000)).to.equal('fast');
  });

  it('is not slow after a pause of the process, or in the first five minutes of much work', async () => {
    const machine = new Machine();
    await machine.run(1_000);
    machine.now_ms += 60_000;
    await machine.run(5_000);
    machine.is_busy = true;
    await machine.run(60_000, 1_000);
    expect([...machine.seen]).to.deep.equal(['fast', 'moderate']);
    expect(await machine.run(250_000, 1_000)).to.equal('slow');
  });
});
