import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { awaitSnapshot, FINAL_SNAPSHOT_MS } from '../../../src/app/upgrade/final-snapshot.js';
import { watchActivity } from '../../../src/process/activity.js';
import { eventually } from '../../support/process.js';

/** Returns the result of the wait and its duration, in virtual time. */
async function wait(saved_ms: number, stalled_ms: number): Promise<[boolean, number]> {
  let now_ms = 0;
  const timers = new Map<number, () => void>();
  const saving = new Promise<void>((resolve) => timers.set(saved_ms, resolve));
  const waiting = awaitSnapshot(saving, FINAL_SNAPSHOT_MS, {
    watchProgress: () => () => now_ms < stalled_ms,
    after: (ms, done) => {
      const at_ms = now_ms + ms;
      timers.set(at_ms, done);
      return () => timers.delete(at_ms);
    },
    now_ms: () => now_ms,
    log: () => undefined,
  });
  for (; ; now_ms += 500) {
    timers.get(now_ms)?.();
    const result = await Promise.race([waiting, turn(undefined)]);
    if (result !== undefined) return [result, now_ms];
  }
}

describe('the final snapshot of a stopping node', () => {
  it('is awaited while it makes progress', async () => {
    expect(await wait(12_000, Infinity)).to.deep.equal([true, 12_000]);
  });

  it('is abandoned when it stalls, or at the time limit', async () => {
    expect(await wait(Infinity, 0)).to.deep.equal([false, 4_500]);
    expect(await wait(Infinity, 5_000)).to.deep.equal([false, 9_000]);
    expect(await wait(Infinity, Infinity)).to.deep.equal([false, FINAL_SNAPSHOT_MS]);
  });

  it('makes progress while a child process writes, and not while all are idle', async () => {
    const shell = spawn('sh', ['-c', 'cat >/dev/null; exit']);
    try {
      const isActive = watchActivity(shell.pid!);
      await new Promise((resolve) => shell.stdin.write(Buffer.alloc(8 * 1024 * 1024), resolve));
      expect(isActive()).to.equal(true);
      await eventually('inactivity', () => !isActive() || undefined);
    } finally {
      shell.stdin.end();
      await once(shell, 'exit');
    }
  });
});
