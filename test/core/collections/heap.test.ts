import { expect } from 'chai';
import { Heap } from '../../../src/core/collections/heap.js';

describe('a heap', () => {
  it('returns the remaining elements in order after any has been removed, also twice or from another heap', () => {
    for (let removed = 0; removed < 31; removed++) {
      const elements = Array.from({ length: 31 }, (_, i) => ({ rank: (i * 12) % 31, heap_index: 0 }));
      const newHeap = () => new Heap<(typeof elements)[number]>((a, b) => a.rank < b.rank);
      const [heap, other] = [newHeap(), newHeap()];
      other.push({ rank: 0, heap_index: 0 });
      for (const element of elements) heap.push(element);
      for (const from of [other, heap, heap]) from.remove(elements[removed]!);
      const expected = elements.toSpliced(removed, 1).sort((a, b) => a.rank - b.rank);
      expect(Array.from({ length: heap.size }, () => heap.pop())).to.deep.equal(expected);
      expect(other.size).to.equal(1);
    }
  });
});
