import { expect } from 'chai';
import * as fc from 'fast-check';
import { EntrySet } from '../../../src/core/collections/entry-set.js';
import { entry } from '../../../src/core/types/ids.js';

/** Includes entries on both sides of page boundaries and above 32 bits. */
const anywhere = fc
  .tuple(fc.nat(40), fc.constantFrom(0, 4_080, 8_180, 2 ** 32, 2 ** 33, 2 ** 52))
  .map(([a, b]) => entry(a + b));

describe('EntrySet', () => {
  it('behaves like a Set, and a copy is independent of the original', async () => {
    const entries = fc.array(anywhere, { maxLength: 200 });
    const property = fc.property(entries, entries, (first, second) => {
      const set = new EntrySet();
      const model = new Set<number>();
      for (const e of first) {
        set.add(e);
        model.add(e);
        expect(set.size).to.equal(model.size);
      }
      const copy = set.copy();
      for (const e of second) copy.add(e);
      for (const e of [...first, ...second]) {
        expect(set.has(e)).to.equal(model.has(e));
        expect(copy.has(e)).to.equal(true);
      }
      expect(set.size).to.equal(model.size);
      expect(copy.size).to.equal(new Set([...first, ...second]).size);
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it('discards complete pages below a given entry and keeps all entries from it onwards', async () => {
    const entries = fc.array(anywhere, { maxLength: 200 });
    const property = fc.property(entries, anywhere, (all, first) => {
      const set = new EntrySet();
      for (const e of all) set.add(e);
      set.forgetBelow(first);
      const kept = new Set(all.filter((e) => set.has(e)));
      for (const e of all) {
        if (e >= first) expect(kept.has(e)).to.equal(true);
        else if (Math.floor(e / 4096) < Math.floor(first / 4096)) expect(kept.has(e)).to.equal(false);
      }
      expect(set.size).to.equal(kept.size);
    });
    await fc.assert(property, { numRuns: 300 });
  });
});
