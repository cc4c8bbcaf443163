import { expect } from 'chai';
import fc from 'fast-check';
import { ResponseCache } from '../../src/core/collections/response-cache.js';
import { entry } from '../../src/core/types/ids.js';
import { ANSWER_OVERHEAD_LENGTH, RETAINED_ANSWER_LENGTH } from '../../src/core/types/limits.js';
import { RawValue, textOf, type Value } from '../../src/core/types/value.js';

/** An answer that came as bytes. */
function raw(value: string): Value {
  const bytes = Buffer.from(`"value":${JSON.stringify(value)}}`);
  return new RawValue(bytes, '"value":'.length, bytes.length - 1);
}

const texts = fc
  .oneof(fc.string({ maxLength: 200 }), fc.string({ maxLength: 200, unit: 'binary' }))
  .filter((text) => text !== '');

describe('core, the answers given (spec.md, "Responses")', () => {
  it('are what was said, whether it came as a text or as bytes', () => {
    const answers = fc.oneof(texts, texts.map(raw), fc.constant(undefined));
    fc.assert(
      fc.property(fc.array(answers, { maxLength: 300 }), (said) => {
        const given = new ResponseCache(said.map((answer, i) => [entry(3 * i), answer]));
        const expected = said.map((answer, i) => [3 * i, answer && textOf(answer)]);
        expect([...given]).to.deep.equal(expected);
        expect([...new ResponseCache(given)], 'of a copy').to.deep.equal(expected);
        expect(given.has(entry(1))).to.equal(false);
      }),
    );
  });

  it('are the latest ones, in as much memory as for the first of them', () => {
    const given = new ResponseCache();
    const length = 10_000;
    const kept = Math.floor(RETAINED_ANSWER_LENGTH / (length + 2 + ANSWER_OVERHEAD_LENGTH));
    const value = (e: number): string => String(e).padEnd(length, 'x');
    // All come in the same bytes, so that nothing but what is kept takes memory.
    const bytes = Buffer.from(JSON.stringify(value(0)));
    const answer = new RawValue(bytes);
    const before = process.memoryUsage().arrayBuffers;
    for (let e = 0; e < 10 * kept; e++) {
      bytes.write(String(e), 1);
      given.keep(entry(e), answer);
    }
    expect(process.memoryUsage().arrayBuffers - before).to.be.below(1.25 * RETAINED_ANSWER_LENGTH);
    expect(given.size).to.equal(kept);
    expect(given.length).to.be.within(RETAINED_ANSWER_LENGTH - length - 100, RETAINED_ANSWER_LENGTH);
    expect(given.has(entry(9 * kept - 1))).to.equal(false);
    for (const e of [9 * kept, 9 * kept + 7, 10 * kept - 1])
      expect(given.get(entry(e)) === value(e), `the answer to ${e}`).to.equal(true);
  });

  it('are forgotten together', () => {
    const given = new ResponseCache([[entry(5), raw('x')]]);
    given.cut(entry(0));
    expect([given.size, given.length, given.has(entry(5))]).to.deep.equal([0, 0, false]);
    given.keep(entry(2), raw('y'));
    expect([...given]).to.deep.equal([[2, 'y']]);
  });
});
