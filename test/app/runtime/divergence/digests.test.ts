import { expect } from 'chai';
import { crc32 } from 'node:zlib';
import { ResponseCache } from '../../../../src/core/collections/response-cache.js';
import { entry } from '../../../../src/core/types/ids.js';
import { RawValue } from '../../../../src/core/types/value.js';
import {
  digestAt,
  digestOf,
  readDigests,
  sentDigests,
} from '../../../../src/app/runtime/divergence/digests.js';
import { NO_SENT_RESPONSES } from '../../../../src/app/runtime/divergence/sent-responses.js';
import { heartbeat } from '../../../support/make.js';
import { OneAgent } from '../../../support/one-agent.js';

describe('response digests (spec.md, "Response digests")', () => {
  it('computes the same digest for raw and decoded responses, regardless of escaping', () => {
    const long = 'läng'.repeat(30);
    const object = '"{\\"ok\\":true,\\"value\\":\\"a\\\\\\\\b\\/\\"}"';
    const texts = [object, '"ann has 900"', '"\\u00e4"', '"ä"', `"${long}"`, `"${long}\\n"`, `"\\"${long}"`];
    const values = texts.map((text) => JSON.parse(text) as string);
    const raw = new ResponseCache(texts.map((text, i) => [entry(i), new RawValue(Buffer.from(text))]));
    const read = new ResponseCache(values.map((value, i) => [entry(i), value]));
    for (const cache of [raw, read]) {
      expect(values.map((_, i) => digestAt(cache, entry(i)))).to.deep.equal(
        values.map((value) => crc32(value)),
      );
    }
    expect(digestAt(read, entry(99))).to.equal(0);
  });

  it('computes the digest of a large response with escapes at any place', () => {
    const long = 'ä'.repeat(2_000);
    const parts = ['', '"', '\\', '\\"', '""', '\n', '"'.repeat(100)];
    const values = parts.flatMap((edge) => parts.map((middle) => edge + long + middle + long + edge));
    const cache = new ResponseCache(
      values.map((value, i) => [entry(i), new RawValue(Buffer.from(JSON.stringify(value)))]),
    );
    expect(values.map((_, i) => digestAt(cache, entry(i)))).to.deep.equal(
      values.map((value) => crc32(value)),
    );
  });

  it('withholds digests while unapplied entries may activate another version', () => {
    const one = new OneAgent(0, 3, { has_app: true, app_follows: true }).lead();
    one.step({ type: 'app-attached', first: entry(0) }).log('x', 1);
    one.step({ type: 'app-response', entry: entry(0), value: 'x' });
    const digests = sentDigests(one.state, entry(0), 1, NO_SENT_RESPONSES);
    expect(readDigests(digests)).to.deep.equal([crc32('x')]);
    // The follower now knows of committed entries that it has not applied.
    one.message(1, heartbeat(1, one.state.proposer.term!.round + 1, 9));
    expect(sentDigests(one.state, entry(0), 1, NO_SENT_RESPONSES)).to.equal('');
  });

  it('distinguishes an empty response, an oversized one and a missing one', () => {
    const cache = new ResponseCache([
      [entry(0), ''],
      [entry(1), new RawValue(Buffer.from('""'))],
      [entry(2), undefined],
    ]);
    expect([0, 1, 2, 3].map((at) => digestAt(cache, entry(at)))).to.deep.equal([1, 1, 2, 0]);
    expect(digestOf('')).to.equal(1);
  });

  it('includes the requested actions in the digest', () => {
    const cache = new ResponseCache([
      [entry(0), 'ok'],
      [entry(1), 'ok', 7],
      [entry(2), new RawValue(Buffer.from('"ok"')), 7],
      [entry(3), new RawValue(Buffer.from('"ok"')), 8],
    ]);
    const digests = [0, 1, 2, 3].map((at) => digestAt(cache, entry(at)));
    expect(digests[1]).to.equal(digests[2]).and.equal(digestOf('ok', 7));
    expect(new Set(digests).size).to.equal(3);
    const copy = new ResponseCache(cache);
    expect([0, 1, 2, 3].map((at) => digestAt(copy, entry(at)))).to.deep.equal(digests);
    cache.cut(entry(1));
    cache.keep(entry(1), 'ok');
    expect(digestAt(cache, entry(1)), 'after the response was replaced').to.equal(digests[0]);
  });
});
