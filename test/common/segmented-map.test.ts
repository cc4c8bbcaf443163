import { expect } from 'chai';
import * as fc from 'fast-check';
import { SegmentedMap } from '../../src/common/segmented-map.js';

const OPERATION = fc.record({
  kind: fc.constantFrom('set', 'set', 'set', 'delete', 'delete', 'iterate', 'iterate'),
  key: fc.nat(12),
});

describe('SegmentedMap', () => {
  it('behaves like a Map, also for an iterator that is in progress', async () => {
    await fc.assert(
      fc.property(fc.array(OPERATION, { maxLength: 200, size: 'max' }), (operations) => {
        const [map, model] = [new SegmentedMap<number, number>(3), new Map<number, number>()];
        let [actual, expected] = [map.entries(), model.entries()];
        for (const [i, { kind, key }] of operations.entries()) {
          if (kind === 'set') for (const one of [map, model]) one.set(key, i);
          else if (kind === 'delete') for (const one of [map, model]) one.delete(key);
          else {
            const next = expected.next();
            expect(actual.next()).to.eql(next);
            if (next.done === true) [actual, expected] = [map.entries(), model.entries()];
          }
          expect([map.size, map.has(key), map.get(key)]).to.eql([model.size, model.has(key), model.get(key)]);
        }
        expect([...map]).to.eql([...model]);
        expect([...map.keys()]).to.eql([...model.keys()]);
        expect([map.toArray(), [...map.values()]]).to.eql([[...model.values()], [...model.values()]]);
      }),
    );
  });

  it('is empty and usable after clear', () => {
    const map = new SegmentedMap<number, string>(2);
    for (const key of [1, 2, 3, 4, 5]) map.set(key, 'old');
    map.clear();
    map.set(1, 'new');
    expect([map.size, [...map]]).to.eql([1, [[1, 'new']]]);
  });
});
