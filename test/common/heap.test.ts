import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { youngGrowth } from '../../src/common/heap.js';
import { urlOf } from '../support/project.js';
import { itSlow } from '../support/depth.js';

const run = promisify(execFile);

/** The module's URL as a string literal, for the scripts that import it. */
const HEAP = JSON.stringify(urlOf('dist/src/common/heap.js').href);

/**
 * Returns the young generation's size in MiB under load, after an idle period, and under load again. The process runs
 * `first` before that.
 */
async function youngSizes_mib(first: string): Promise<number[]> {
  const script = `
    import { setImmediate } from 'node:timers/promises';
    const { limitYoungSpace, youngSpace_bytes } = await import(${HEAP});
    ${first};
    const sizes = [];
    const note = () => sizes.push(Math.round(youngSpace_bytes() / 1024 / 1024));
    async function work() {
      const kept = [];
      for (let i = 0; i < 3_000_000; i++) {
        kept[i % 300_000] = { i, both: [i, i] };
        if (i % 10_000 === 0) await setImmediate();
      }
      note();
    }
    await work();
    // V8 releases memory when the process is idle.
    for (let i = 0; i < 3; i++) gc({ type: 'major', flavor: 'last-resort' });
    await setImmediate();
    note();
    await work();
    console.log(JSON.stringify(sizes));
  `;
  return (await resultOf(script)) as number[];
}

/**
 * Returns the old generation's growth in bytes per short-lived object, with the allocation pattern of log entries. The
 * process runs `first` before that.
 */
async function growthPerObject_bytes(first: string): Promise<number> {
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setImmediate } from 'node:timers/promises';
    const { configureHeap } = await import(${HEAP});
    ${first};
    const kept = [];
    // V8 pretenures objects only once the young generation is large.
    for (let i = 0; i < 3_000_000; i++) {
      kept[i % 300_000] = [i];
      if (i % 10_000 === 0) await setImmediate();
    }
    kept.length = 0;
    gc();
    const record = (entry, value) => ({ verdict: 'accepted', entry, value });
    const keep = (i) => { kept[i % 4_096] = record(i, [i]); };
    // The first objects all survive a collection.
    for (let i = 0; i < 400; i++) keep(i);
    gc({ type: 'minor' });
    const old_bytes = () => getHeapSpaceStatistics().find((one) => one.space_name === 'old_space').space_used_size;
    const objects = 1_000_000;
    let [grown, before] = [0, old_bytes()];
    for (let i = 0; i < objects; i++) {
      keep(i);
      if (i % 10_000 !== 0) continue;
      await setImmediate();
      const now = old_bytes();
      grown += Math.max(0, now - before);
      before = now;
    }
    console.log(grown / objects);
  `;
  return (await resultOf(script)) as number;
}

async function resultOf(script: string): Promise<unknown> {
  const flags = ['--expose-gc', '--input-type=module', '--eval', script];
  const { stdout } = await run(process.execPath, flags);
  return JSON.parse(stdout);
}

describe('heap configuration', () => {
  it('limits the young generation, and lets it grow back to the limit after an idle period', async () => {
    const [first, quiet, again] = await youngSizes_mib('limitYoungSpace(16 * 1024 * 1024)');
    expect([first, again]).to.deep.equal([16, 16]);
    // V8 must shrink it, or the test would prove nothing.
    expect(quiet).to.be.below(16);
  });

  it('limits the young generation before the first collection is reported', async () => {
    const script = `
      const { limitYoungSpace, youngSpace_bytes } = await import(${HEAP});
      const before = youngSpace_bytes();
      limitYoungSpace(before);
      const kept = Array.from({ length: 300_000 }, (_, i) => [i]);
      console.log(youngSpace_bytes() / before);
    `;
    expect(await resultOf(script)).to.equal(1);
  });

  it('lets the young generation exceed 16 MiB without the limit', async () => {
    const [first] = await youngSizes_mib('');
    expect(first).to.be.above(16);
  });

  it('computes a growth factor that reaches the limit in one step without exceeding it', () => {
    expect([1, 4, 32, 33, 63, 64, 100].map((mib) => youngGrowth(mib, 64))).to.deep.equal([
      64, 16, 2, 1, 1, 1, 1,
    ]);
  });

  itSlow('collects the whole heap less often while large buffers are allocated', async () => {
    const collections = (is_noted: boolean): Promise<unknown> =>
      resultOf(`
        import { constants, PerformanceObserver } from 'node:perf_hooks';
        import { setImmediate } from 'node:timers/promises';
        const { configureHeap, noteBulkBuffer } = await import(${HEAP});
        configureHeap('program');
        const live = Array.from({ length: 200_000 }, (_, i) => ({ i }));
        let count = 0;
        new PerformanceObserver((list) => {
          count += list.getEntries().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR).length;
        }).observe({ entryTypes: ['gc'] });
        for (let i = 0; i < 1_000; i++) {
          const { length } = Buffer.allocUnsafeSlow(2 ** 20);
          if (${is_noted}) noteBulkBuffer(length);
          if (i === 8) gc();
          for (let k = 0; k < 4; k++) await setImmediate(live[i].last = Array.from({ length: 300 }, () => ({})) && 0);
        }
        console.log(count);
      `);
    const [noted, usual] = [Number(await collections(true)), Number(await collections(false))];
    expect(noted, `${usual} collections without it`).to.be.below(0.8 * usual);
  });

  it('keeps short-lived objects out of the old generation', async () => {
    expect(await growthPerObject_bytes('configureHeap()')).to.be.below(10);
    // Without the configuration they must be promoted, or the test would prove nothing.
    expect(await growthPerObject_bytes('')).to.be.above(20);
  });
});
