import { expect } from 'chai';
import * as fc from 'fast-check';
import { quote, unquote } from '../../../clients/typescript/long-text.js';

const special = fc.string({
  unit: fc.constantFrom('"', '\\', '/', 'u', '\0', '\n', '\u001f', '\u007f', 'é', '漢', '\ud800', '\udc00'),
});
const text = fc.tuple(special, fc.nat(3000), special).map(([a, length, b]) => a + 'x'.repeat(length) + b + a);

describe('the JSON codec for long strings', () => {
  it('encodes like JSON.stringify', async () => {
    await fc.assert(
      fc.property(text, (value) => {
        expect(quote(value)).to.equal(JSON.stringify(value));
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
