import { expect } from 'chai';
import * as fc from 'fast-check';
import { literalCost } from '../../../src/core/types/limits.js';
import { LONG_BYTES, StringScanner, scan } from '../../../src/wire/bytes/scan.js';

/** Characters for the contents of string literals as JSON.stringify writes them. */
const unit = fc.constantFrom(...Array.from('abc ~!/<>&"\\\n\t\r\b\f\x7f\x80é߿ࠀ漢'), '😀');
const parts = fc.oneof(
  fc.string({ unit }),
  fc.nat(5000).map((length) => 'plain '.repeat(length)),
);
const literal = fc.array(parts, { maxLength: 5 }).map((texts) => JSON.stringify(texts.join('')).slice(1, -1));

/** Sequences that end the scan of a literal. */
const stop = fc.constantFrom('"', '\n', '\u0000', '\u001f', '\\x', '\\u0041');

for (const [how, scanner] of [
  ['many bytes at a time', new StringScanner()],
  ['one by one, without WebAssembly', new StringScanner(null)],
] as const) {
  describe(`scanning long strings ${how}`, () => {
    it('stops at the first byte that is not allowed in the literal', async () => {
      await fc.assert(
        fc.property(fc.nat(20), literal, stop, literal, (before, text, end, rest) => {
          const bytes = Buffer.from(`${' '.repeat(before)}${text}${end}${rest}`);
          const offset = before + Buffer.byteLength(text);
          expect(scanner.scan(bytes, before, bytes.length)).to.eql({
            end: offset,
            cost: literalCost(bytes, before, offset),
            // oxlint-disable-next-line no-control-regex
            is_ascii: /^[\x00-\x7f]*$/.test(text),
          });
        }),
      );
    });

    it('continues after an escape that spans two blocks, and never reads past the end', () => {
      for (const length of [4095, 4096, 4097, 20_479, 20_480, 53_248, 200_000]) {
        const bytes = Buffer.from(`${'x'.repeat(length)}\\n${'y'.repeat(length)}"zzz`);
        expect(scanner.scan(bytes, 0, bytes.length).end, String(length)).to.equal(2 * length + 2);
        expect(scanner.scan(bytes, 0, length + 1).end, 'half an escape').to.equal(length);
        expect(scanner.scan(bytes, 0, length)).to.eql({ end: length, cost: length, is_ascii: true });
      }
    });
  });
}

describe('the two scanners', () => {
  const fast = new StringScanner();
  const slow = new StringScanner(null);
  const expectAgreement = (bytes: Buffer): void => {
    expect(fast.scan(bytes, 0, bytes.length), bytes.toString('hex')).to.eql(
      slow.scan(bytes, 0, bytes.length),
    );
  };

  it('agree on every byte, alone and after backslashes, at every position of a block', () => {
    for (let byte = 0; byte < 256; byte++) {
      for (let at = 0; at < 17; at++) {
        for (const before of ['', '\\', '\\\\', '\\\\\\']) {
          const start = Buffer.from('x'.repeat(at) + before);
          expectAgreement(Buffer.concat([start, Buffer.of(byte), Buffer.alloc(40, 'y')]));
        }
      }
    }
  });

  it('agree on dense runs of escapes', async () => {
    const piece = fc.constantFrom('\\\\', '\\\\', '\\"', '\\n', 'n', '/', '<', 'é', '😀');
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 80, size: 'max' }), stop, (pieces, end) => {
        expectAgreement(Buffer.from(pieces.join('') + end + pieces.join('')));
      }),
      { numRuns: 3_000 },
    );
  });
});

describe('the cost of long strings', () => {
  it('equals the cost computed byte by byte', async () => {
    await fc.assert(
      fc.property(literal, (text) => {
        const bytes = Buffer.from(text + text.padEnd(LONG_BYTES, '/'));
        const { cost, end } = scan(bytes, 0, bytes.length);
        expect(cost + literalCost(bytes, end, bytes.length)).to.equal(literalCost(bytes, 0, bytes.length));
      }),
    );
  });
});
