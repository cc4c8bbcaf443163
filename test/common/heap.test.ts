import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { youngGrowth } from '../../src/common/heap.js';
import { urlOf } from '../support/project.js';

const run = promisify(execFile);

/** The module as a literal, for scripts that import it. */
const HEAP = JSON.stringify(urlOf('dist/src/common/heap.js').href);

/**
 * The room for young objects, in MiB, of a process that keeps many of them: then, after a quiet time, and when it keeps many
 * again. It begins with `first`.
 */
async function youngRooms_mib(first: string): Promise<number[]> {
  const script = `
    import { setImmediate } from 'node:timers/promises';
    const { limitYoungSpace, youngSpace_bytes } = await import(${HEAP});
    ${first};
    const rooms = [];
    const note = () => rooms.push(Math.round(youngSpace_bytes() / 1024 / 1024));
    async function work() {
      const kept = [];
      for (let i = 0; i < 3_000_000; i++) {
        kept[i % 300_000] = { i, both: [i, i] };
        if (i % 10_000 === 0) await setImmediate();
      }
      note();
    }
    await work();
    // Newer platforms take the quiet for a reason to give memory back.
    for (let i = 0; i < 3; i++) gc({ type: 'major', flavor: 'last-resort' });
    await setImmediate();
    note();
    await work();
    console.log(JSON.stringify(rooms));
  `;
  return (await resultOf(script)) as number[];
}

/**
 * By how many bytes old objects grow for each that a process makes, keeps for a moment and forgets, as a node does with its
 * entries. It begins with `first`.
 */
async function growthPerObject_bytes(first: string): Promise<number> {
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setImmediate } from 'node:timers/promises';
    const { configureHeap } = await import(${HEAP});
    ${first};
    const kept = [];
    // Only where there is much room for young objects does the platform make some of them old.
    for (let i = 0; i < 3_000_000; i++) {
      kept[i % 300_000] = [i];
      if (i % 10_000 === 0) await setImmediate();
    }
    kept.length = 0;
    gc();
    const record = (entry, value) => ({ verdict: 'accepted', entry, value });
    const keep = (i) => { kept[i % 4_096] = record(i, [i]); };
    // All of the first ones outlive a collection.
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

describe('the heap of a node', () => {
  it('gives young objects no more room than it is allowed, and after a quiet time as much again', async () => {
    const [first, quiet, again] = await youngRooms_mib('limitYoungSpace(16 * 1024 * 1024)');
    expect([first, again]).to.deep.equal([16, 16]);
    // Node 20 keeps the room. Where it isn't given back, nothing would be tested.
    if (Number.parseInt(process.versions.node, 10) > 20) expect(quiet).to.be.below(16);
  });

  it('would give them more otherwise', async () => {
    const [first] = await youngRooms_mib('');
    expect(first).to.be.above(16);
  });

  it('lets the room come back to its limit in one step, and not past it', () => {
    expect([1, 4, 32, 33, 63, 64, 100].map((mib) => youngGrowth(mib, 64))).to.deep.equal([
      64, 16, 2, 1, 1, 1, 1,
    ]);
  });

  it('holds no object that is soon forgotten until all of it is collected', async () => {
    expect(await growthPerObject_bytes('configureHeap()')).to.be.below(10);
    // Otherwise it does. Where it doesn't, nothing would be tested.
    expect(await growthPerObject_bytes('')).to.be.above(20);
  });
});
