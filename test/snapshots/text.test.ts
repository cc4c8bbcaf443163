import { expect } from 'chai';
import * as fc from 'fast-check';
import { ResponseCache } from '../../src/core/collections/response-cache.js';
import { entry } from '../../src/core/types/ids.js';
import type { CachedResponse } from '../../src/core/types/snapshot.js';
import { rawValue } from '../../src/core/types/value.js';
import { linesOf } from '../../src/snapshots/text.js';

function nodeFile(answers: Iterable<CachedResponse>): Buffer {
  const configuration = { cluster: 'c', format: 2 };
  const snapshot = { entry: entry(100), configuration, sessions: [], floor: 0, answers };
  return Buffer.concat([...linesOf({ snapshot, app_bytes: 0, parts: [] })]);
}

describe('snapshots, the node file', () => {
  it('has the same bytes for raw responses as for decoded ones', async () => {
    const edge = fc.string({ unit: fc.constantFrom('"', '\\', '/', '\n', '\u007f', 'é', '漢', '😀') });
    const text = fc.tuple(edge, fc.nat(3_000)).map(([ends, length]) => ends + 'x'.repeat(length) + ends);
    const actions_digest = fc.option(fc.integer({ min: 1 }), { nil: undefined });
    await fc.assert(
      fc.property(fc.array(fc.tuple(text, actions_digest)), (responses) => {
        const decoded = responses.map(([value, digest], i): CachedResponse => [entry(i), value, digest]);
        const cache = new ResponseCache(
          responses.map(([value, digest], i) => [entry(i), rawValue(value), digest]),
        );
        expect(nodeFile(cache.below(entry(100))).toString()).to.equal(nodeFile(decoded).toString());
      }),
    );
  });
});
