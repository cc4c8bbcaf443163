import { expect } from 'chai';
import * as fc from 'fast-check';

import {
  ACCEPT_WINDOW_ENTRIES,
  literalCost,
  MAX_ENTRIES_IN_FLIGHT,
  MAX_NUMBERS_PER_SESSION,
  MAX_REQUESTS_PER_CLIENT,
  MAX_ROUND,
  MAX_VALUE_COST,
  valueCost,
} from '../../../src/core/types/limits.js';
import { CLIENT_IDS_PER_ROUND } from '../../../src/core/types/message.js';
import { fitsDatagram } from '../../../src/core/types/value.js';

describe('core, limits (spec.md, "Limits")', () => {
  it('counts each character at its longest JSON encoding', () => {
    const costs = [
      '',
      'a',
      '~',
      ' ',
      '"',
      '\\',
      '/',
      '<',
      '&',
      '>',
      '\n',
      '\0',
      '\x7f',
      'é',
      '\u2028',
      '😀',
    ].map(valueCost);
    expect(costs).to.deep.equal([0, 1, 1, 1, 2, 2, 2, 6, 6, 6, 6, 6, 6, 6, 6, 12]);
  });

  it('computes an additive cost that is never below the length from JSON.stringify', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), fc.string(), (a, b) => {
        expect(valueCost(a)).to.be.at.least(new TextEncoder().encode(JSON.stringify(a)).length - 2);
        expect(valueCost(a + b)).to.equal(valueCost(a) + valueCost(b));
      }),
    );
  });

  it('counts the same cost per escaped character regardless of their number', () => {
    for (const [costly, cost] of [
      ['"', 2],
      ['é', 6],
      ['<', 6],
    ] as const) {
      for (const count of [0, 1, 63, 64, 65, 200]) {
        const value = `${'x'.repeat(50)}${costly}`.repeat(count) + 'y';
        expect(valueCost(value), `${costly} ${count} times`).to.equal(count * (50 + cost) + 1);
      }
    }
  });

  it('computes the same cost from the JSON bytes as from the decoded value', async () => {
    const unit = fc.constantFrom(
      ...Array.from('a~ /<>&"\\\n\t\r\b\f\x7f\x80é߿ࠀ漢\uffff'),
      '😀',
      '\u{10ffff}',
    );
    await fc.assert(
      fc.property(fc.string({ unit }), (value) => {
        const literal = new TextEncoder().encode(JSON.stringify(value));
        expect(literalCost(literal, 1, literal.length - 1)).to.equal(valueCost(value));
      }),
    );
  });

  it('fits a value in a datagram up to exactly the maximum cost', () => {
    expect(fitsDatagram('x'.repeat(MAX_VALUE_COST))).to.equal(true);
    expect(fitsDatagram('x'.repeat(MAX_VALUE_COST + 1))).to.equal(false);
    const sixes = Math.floor(MAX_VALUE_COST / 6);
    expect(fitsDatagram('é'.repeat(sixes))).to.equal(true);
    expect(fitsDatagram('é'.repeat(sixes + 1))).to.equal(false);
    expect(fitsDatagram('é'.repeat(sixes) + 'x'.repeat(MAX_VALUE_COST - 6 * sixes))).to.equal(true);
    expect(fitsDatagram('é'.repeat(sixes) + 'x'.repeat(MAX_VALUE_COST - 6 * sixes + 1))).to.equal(false);
  });

  it('has mutually consistent constants', () => {
    expect(MAX_ROUND * CLIENT_IDS_PER_ROUND, 'session ids are safe integers').to.be.at.most(2 ** 53);
    expect(ACCEPT_WINDOW_ENTRIES, 'the accept window covers all entries in flight').to.be.above(
      MAX_ENTRIES_IN_FLIGHT,
    );
    expect(MAX_NUMBERS_PER_SESSION, 'a session remembers all outstanding requests').to.be.above(
      MAX_REQUESTS_PER_CLIENT,
    );
  });
});
