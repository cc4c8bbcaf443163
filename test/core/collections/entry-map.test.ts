import { expect } from 'chai';
import * as fc from 'fast-check';
import { EntryMap } from '../../../src/core/collections/entry-map.js';
import { entry, type Entry } from '../../../src/core/types/ids.js';

/** An operation that is applied to both an `EntryMap` and a `Map`. */
type Action = readonly ['set' | 'delete' | 'get' | 'clear', Entry];

const near = fc.nat(40).map(entry);
/** Includes entries on both sides of page boundaries, in many pages, and above 32 bits. */
const far = fc
  .tuple(near, fc.constantFrom(0, 1, 250, 1_000, 2_040, 10_220, 2 ** 20, 2 ** 32, 2 ** 33, 2 ** 52))
  .map(([a, b]) => entry(a + b));

const action: fc.Arbitrary<Action> = fc.tuple(
  fc.constantFrom('set', 'set', 'set', 'set', 'delete', 'delete', 'get', 'clear'),
  fc.oneof(near, far),
);

function sorted(map: ReadonlyMap<Entry, number>): [Entry, number][] {
  return [...map].sort(([a], [b]) => a - b);
}

/** Applies the action to both maps and compares the results. */
function act(
  map: EntryMap<number>,
  model: Map<Entry, number>,
  [operation, key]: Action,
  value: number,
): void {
  switch (operation) {
    case 'set':
      map.set(key, value);
      model.set(key, value);
      break;
    case 'delete':
      expect(map.delete(key)).to.equal(model.delete(key));
      break;
    case 'get':
      expect(map.get(key)).to.equal(model.get(key));
      break;
    case 'clear':
      map.clear();
      model.clear();
  }
  expect(map.has(key)).to.equal(model.has(key));
  expect(map.size).to.equal(model.size);
}

describe('EntryMap', () => {
  it('behaves like a Map and iterates in entry order', async () => {
    const property = fc.property(fc.array(action, { maxLength: 200 }), (actions) => {
      const map = new EntryMap<number>();
      const model = new Map<Entry, number>();
      actions.forEach((one, i) => act(map, model, one, i));
      expect([...map]).to.eql(sorted(model));
      expect(map.keys()).to.eql(sorted(model).map(([key]) => key));
      expect(map.values()).to.eql(sorted(model).map(([, value]) => value));
      expect([...new EntryMap(map)]).to.eql([...map]);
      expect(JSON.stringify(map)).to.equal(JSON.stringify(sorted(model)));
      const copy = map.copy();
      map.clear();
      expect([...copy]).to.eql(sorted(model));
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it('tracks two distant sliding ranges and retains no deleted entry', () => {
    const map = new EntryMap<number>();
    const FAR = 2 ** 20;
    for (let i = 0; i < 50_000; i++) {
      map.set(entry(i), i).set(entry(FAR + i), -i);
      if (i >= 4_096) expect(map.delete(entry(i - 4_096))).to.equal(true);
      expect(map.get(entry(FAR + i))).to.equal(-i);
    }
    expect(map.size).to.equal(50_000 + 4_096);
    expect(map.keys()[0]).to.equal(50_000 - 4_096);
    expect(map.get(entry(49_999))).to.equal(49_999);
    for (let i = 0; i < 50_000; i++) expect(map.delete(entry(FAR + i))).to.equal(true);
    expect(map.size).to.equal(4_096);
    expect(map.has(entry(FAR))).to.equal(false);
  });
});
