import { expect } from 'chai';
import * as fc from 'fast-check';
import { ResponseCache } from '../../../src/core/collections/response-cache.js';
import { entry } from '../../../src/core/types/ids.js';
import { ANSWER_OVERHEAD_LENGTH, RETAINED_ANSWER_LENGTH } from '../../../src/core/types/limits.js';
import { RawValue, textOf, type Value } from '../../../src/core/types/value.js';

/** Returns a response as undecoded bytes. */
function raw(value: string): Value {
  const bytes = Buffer.from(`"value":${JSON.stringify(value)}}`);
  return new RawValue(bytes, '"value":'.length, bytes.length - 1);
}

const texts = fc
  .oneof(fc.string({ maxLength: 200 }), fc.string({ maxLength: 200, unit: 'binary' }))
  .filter((text) => text !== '');

describe('core, response cache (spec.md, "Responses")', () => {
  it('returns each stored response, whether it was stored as a string or as bytes', async () => {
    const responses = fc.oneof(texts, texts.map(raw), fc.constant(undefined));
    await fc.assert(
      fc.property(fc.array(responses, { maxLength: 300 }), (stored) => {
        const cache = new ResponseCache(stored.map((response, i) => [entry(3 * i), response]));
        const expected = stored.map((response, i) => [3 * i, response && textOf(response)]);
        expect([...cache]).to.deep.equal(expected);
        expect([...new ResponseCache(cache)], 'of a copy').to.deep.equal(expected);
        expect(cache.has(entry(1))).to.equal(false);
      }),
    );
  });

  it('computes the digest of a long response once, and again if the response is replaced', () => {
    for (const represent of [raw, (text: string): Value => text]) {
      const cache = new ResponseCache([[entry(0), represent('x'.repeat(5_000))]]);
      let computed = 0;
      const digest = (): number => cache.digestOf(entry(0), () => ++computed);
      expect([digest(), digest()]).to.deep.equal([1, 1]);
      cache.cut(entry(0));
      cache.keep(entry(0), represent('y'.repeat(5_000)));
      expect([digest(), digest()]).to.deep.equal([2, 2]);
    }
  });

  it('lists long responses as bytes that outlast their eviction', () => {
    const long = (letter: string): string => letter.repeat(60_000);
    const cache = new ResponseCache([[entry(0), raw(long('a'))]]);
    const [[, listed] = []] = cache.below(entry(1));
    for (let e = 1; e < (2 * RETAINED_ANSWER_LENGTH) / 60_000; e++) cache.keep(entry(e), raw(long('b')));
    expect(listed).to.be.instanceOf(RawValue);
    expect(textOf(listed!) === long('a')).to.equal(true);
  });

  it('evicts the oldest responses and stays within its memory limit', () => {
    const cache = new ResponseCache();
    const length = 10_000;
    const kept = Math.floor(RETAINED_ANSWER_LENGTH / (length + 2 + ANSWER_OVERHEAD_LENGTH));
    const value = (e: number): string => String(e).padEnd(length, 'x');
    // All responses share one buffer, so only the cache allocates memory.
    const bytes = Buffer.from(JSON.stringify(value(0)));
    const response = new RawValue(bytes);
    const before = process.memoryUsage().arrayBuffers;
    for (let e = 0; e < 10 * kept; e++) {
      bytes.write(String(e), 1);
      cache.keep(entry(e), response);
    }
    expect(process.memoryUsage().arrayBuffers - before).to.be.below(1.25 * RETAINED_ANSWER_LENGTH);
    expect(cache.size).to.equal(kept);
    expect(cache.length).to.be.within(RETAINED_ANSWER_LENGTH - length - 100, RETAINED_ANSWER_LENGTH);
    expect(cache.has(entry(9 * kept - 1))).to.equal(false);
    for (const e of [9 * kept, 9 * kept + 7, 10 * kept - 1]) {
      expect(cache.get(entry(e)) === value(e), `the response to entry ${e}`).to.equal(true);
    }
  });

  it('is empty and reusable after a cut at entry 0', () => {
    const cache = new ResponseCache([[entry(5), raw('x')]]);
    cache.cut(entry(0));
    expect([cache.size, cache.length, cache.has(entry(5))]).to.deep.equal([0, 0, false]);
    cache.keep(entry(2), raw('y'));
    expect([...cache]).to.deep.equal([[2, 'y']]);
  });
});
