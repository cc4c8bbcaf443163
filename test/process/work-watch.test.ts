import { expect } from 'chai';
import { WorkWatch } from '../../src/process/work-watch.js';

const MB = 1_000_000;

/** The counters of a machine in virtual time. */
class Machine {
  readonly counters = { at_ms: 0, cpu_ms: 0, loop_ms: 0, read_bytes: 0, write_bytes: 0, dirty_bytes: 0 };
  samples = 0;
  readonly #watch = new WorkWatch(
    () => {
      this.samples++;
      return { ...this.counters };
    },
    () => this.counters.at_ms,
  );

  /** The node's own processes write to the page cache while flushes are still fast. */
  write(seconds: number, bytes_per_second: number): void {
    for (let i = 0; i < seconds; i++) {
      this.counters.at_ms += 1_000;
      this.counters.write_bytes += bytes_per_second;
      this.counters.dirty_bytes += bytes_per_second;
      this.#watch.poll(false);
    }
  }

  /** The disk stores the page cache while flushes are slow. Returns the number of seconds that are excused. */
  flush(seconds: number, bytes_per_second: number): number {
    let busy_seconds = 0;
    for (let i = 0; i < seconds; i++) {
      this.counters.at_ms += 1_000;
      this.counters.dirty_bytes = Math.max(0, this.counters.dirty_bytes - bytes_per_second);
      if (this.#watch.poll(true)) busy_seconds++;
    }
    return busy_seconds;
  }
}

describe("the work of a node's own processes", () => {
  it('includes the flush of what they have written before, until the page cache is clean', () => {
    const machine = new Machine();
    machine.write(10, 300 * MB);
    expect(machine.flush(59, 50 * MB)).to.equal(59);
    expect(machine.flush(60, 50 * MB)).to.equal(0);
  });

  it('excuses a slow disk only for the time that 10 MB/s would need', () => {
    const machine = new Machine();
    machine.write(5, 40 * MB);
    expect(machine.flush(100, MB)).to.equal(14);
  });

  it('does not include the writes of another process, even after a long time of small own writes', () => {
    const machine = new Machine();
    machine.write(3_600, MB);
    machine.counters.dirty_bytes = 3_000 * MB;
    expect(machine.flush(60, MB)).to.equal(0);
  });

  it('continues if a process that has written much leaves the tree', () => {
    const machine = new Machine();
    machine.write(10, 300 * MB);
    machine.counters.write_bytes = 0;
    expect(machine.flush(30, 50 * MB)).to.equal(30);
  });

  it('is sampled only every five seconds while flushes are fast', () => {
    const machine = new Machine();
    machine.write(60, 0);
    expect(machine.samples).to.equal(1 + 12);
  });
});
