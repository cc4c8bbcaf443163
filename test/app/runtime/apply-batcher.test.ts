import { expect } from 'chai';
import { ApplyBatcher } from '../../../src/app/runtime/apply-batcher.js';
import { entry } from '../../../src/core/types/ids.js';

/** Returns the released end after each interval, during which the log grows by the given number of entries. */
function endsAfter(max_intervals: number, growth: number[]): number[] {
  let [committed, due]: [number, (() => void) | undefined] = [0, undefined];
  const after = (_: number, done: () => void) => ((due = done), () => (due = undefined));
  const batcher = new ApplyBatcher(
    () => entry(committed),
    () => undefined,
    after,
    max_intervals,
  );
  return growth.map((entries) => {
    for (let i = 0; i < entries; i++) {
      committed++;
      batcher.soon();
    }
    due?.();
    return batcher.end;
  });
}

describe('batches of entries on a follower', () => {
  it('an application receives the entries after each interval', () => {
    expect(endsAfter(1, [2, 2, 2])).to.deep.equal([2, 4, 6]);
  });

  it('a batch for the replica process is extended while the log grows, up to its limit', () => {
    expect(endsAfter(3, [2, 2, 2, 2])).to.deep.equal([0, 0, 6, 6]);
  });

  it('a batch for the replica process ends after an interval without entries', () => {
    expect(endsAfter(5, [1, 2, 0])).to.deep.equal([1, 1, 3]);
  });
});
