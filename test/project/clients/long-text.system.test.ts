import { expect } from 'chai';
import * as fc from 'fast-check';
import { KvStore } from '../../../clients/typescript/kv.js';
import { unquote } from '../../../clients/typescript/long-text.js';

const special = fc.string({
  unit: fc.constantFrom('"', '\\', '/', 'u', '\0', '\n', '\u001f', '\u007f', 'é', '漢', '\ud800', '\udc00'),
});
const text = fc.tuple(special, fc.nat(3000), special).map(([a, length, b]) => a + 'x'.repeat(length) + b + a);

describe('the JSON codec for long strings', () => {
  it('copies a long value into the response only if JSON.stringify would write it so', async () => {
    const spellings = [
      (json: string) => json,
      (json: string) => json.replaceAll('/', '\\/').replaceAll('\\n', '\\u000a'),
    ];
    await fc.assert(
      fc.property(text, fc.constantFrom(...spellings), (value, spell) => {
        const request = spell(JSON.stringify({ op: 'put', key: 'k', value: value.replaceAll('\\', '') }));
        const stored = (JSON.parse(request) as { value: string }).value;
        expect(new KvStore().apply(request)).to.equal(JSON.stringify({ ok: true, value: stored }));
      }),
    );
  });

  it('decodes like JSON.parse and rejects truncated input', async () => {
    await fc.assert(
      fc.property(text, fc.integer({ min: 1, max: 6 }), (value, missing) => {
        const literal = JSON.stringify(value);
        expect(unquote(literal)).to.equal(value);
        expect(() => unquote(literal.slice(0, -missing))).to.throw(SyntaxError);
        expect(() => unquote(`${literal},"read":"${literal}`)).to.throw(SyntaxError);
      }),
    );
  });
});
