import { expect } from 'chai';
import * as fc from 'fast-check';
import { MAX_VALUE_COST, valueCost } from '../../../src/core/types/limits.js';
import {
  costOf,
  fitsDatagram,
  fitsLog,
  RawValue,
  rawValue,
  sameValue,
  textOf,
} from '../../../src/core/types/value.js';

/** Strings whose JSON has no `\u` escape. Other strings never become raw values. */
const texts = fc
  .oneof(fc.string(), fc.string({ unit: 'binary' }), fc.constantFrom('', 'a "quoted" one'))
  .filter((text) => !JSON.stringify(text).includes('\\u'));

/** Returns a raw value that is surrounded by other bytes, as in a receive buffer. */

function within(text: string): RawValue {
  const literal = Buffer.from(JSON.stringify(text));
  return new RawValue(
    Buffer.concat([Buffer.from('before'), literal, Buffer.from('after')]),
    6,
    6 + literal.length,
  );
}

const FORMS = [(text: string) => text, rawValue, within];

describe('core, values', () => {
  it('has the same text, cost and JSON as a string and as raw bytes', async () => {
    await fc.assert(
      fc.property(texts, (text) => {
        for (const form of FORMS) {
          const value = form(text);
          expect(textOf(value)).to.equal(text);
          expect(costOf(value)).to.equal(valueCost(text));
          expect(JSON.stringify({ value })).to.equal(JSON.stringify({ value: text }));
        }
      }),
    );
  });

  it('compares values by content, regardless of representation', async () => {
    await fc.assert(
      fc.property(texts, texts, (text, other) => {
        for (const one of FORMS) {
          for (const another of FORMS) {
            expect(sameValue(one(text), another(text))).to.equal(true);
            expect(sameValue(one(text), another(other))).to.equal(text === other);
            expect(sameValue(one(`${text}x`), another(`${text}y`))).to.equal(false);
          }
        }
      }),
    );
  });

  it('checks the size limits by escaped cost, not by length', () => {
    for (const form of FORMS) {
      expect([fitsDatagram(form('x'.repeat(MAX_VALUE_COST))), fitsLog(form('x'))]).to.eql([true, true]);
      expect(fitsDatagram(form('x'.repeat(MAX_VALUE_COST + 1)))).to.equal(false);
      expect(fitsDatagram(form('"'.repeat(MAX_VALUE_COST / 2 + 1)))).to.equal(false);
    }
  });

  it('copies the JSON text of a short or long raw value into a buffer', () => {
    for (const length of [1, 40, 60, 5_000]) {
      const target = Buffer.alloc(length + 4, '.');
      expect(within('x'.repeat(length)).copyInto(target, 1)).to.equal(length + 3);
      expect(target.toString()).to.equal(`."${'x'.repeat(length)}".`);
    }
  });
});
