import { expect } from 'chai';
import { decodeMessage } from '../../../src/wire/codec/codec.js';
import { splitDatagram } from '../../../src/wire/bytes/datagram.js';
import { textsOf } from '../../support/datagram.js';
import { LineReader } from '../../support/framing.js';
import { MAX_NESTING } from '../../../src/wire/codec/nesting.js';
import { exampleTexts, jsonCases, type JsonCase } from './corpus.js';
import { checkText } from './oracle.js';
import { textOf } from '../../../src/core/types/value.js';

const MAX_LINE_BYTES = 64 * 1024;

/** Beyond this offset there is only the uniform content of a long value. */
const MAX_FLIPPED_BYTES = 400;

/** Embeds the case between two parts of a message. */
function within(before: string, { bytes }: JsonCase, after: string): Buffer {
  return Buffer.concat([Buffer.from(before), bytes, Buffer.from(after)]);
}

/** Decodes the bytes as a datagram, and returns the error code or the accepted value. */
function asDatagram(bytes: Buffer): string {
  const split = splitDatagram(bytes);
  if (!split.ok) return 'malformed';
  const texts = textsOf(split).map((text) => {
    checkText(text);
    const decoded = decodeMessage(text);
    return decoded.ok
      ? 'value' in decoded.message
        ? `= ${textOf(decoded.message.value)}`
        : 'taken'
      : decoded.code;
  });
  return [...new Set(texts)].join();
}

/** Decodes the bytes as a TCP stream, both in one chunk and byte by byte. */
function asStream(bytes: Buffer): string {
  const [unsplit, pieces] = [bytes.length || 1, 1].map((size) => {
    const reader = new LineReader({ max_line_bytes: MAX_LINE_BYTES });
    const framed = [];
    for (let at = 0; at < bytes.length; at += size) {
      framed.push(...reader.read(bytes.subarray(at, at + size)));
    }
    return [...framed, ...reader.end()];
  });
  expect(pieces).to.deep.equal(unsplit);
  const codes = unsplit!.map((one) => (one.ok ? asDatagram(Buffer.from(one.text)) : one.code));
  return [...new Set(codes)].join();
}

function parsed({ verdict, bytes }: JsonCase): unknown {
  return verdict === 'n' ? undefined : (JSON.parse(bytes.toString('utf8')) as unknown);
}

/** Returns the nesting depth. Brackets in strings are counted too, but no case has enough of them to matter. */
function depth({ bytes }: JsonCase): number {
  let [depth, deepest] = [0, 0];
  for (const byte of bytes) {
    if (byte === 0x5b || byte === 0x7b) deepest = Math.max(deepest, ++depth);
    if (byte === 0x5d || byte === 0x7d) depth--;
  }
  return deepest;
}

describe('fuzz: RFC 8259 conformance (rows 70, 71 and 72)', () => {
  const cases = jsonCases();

  it('has a large corpus of distinct valid, invalid and implementation-defined texts', () => {
    for (const [verdict, least] of [
      ['y', 90],
      ['n', 200],
      ['i', 30],
    ] as const) {
      expect(cases.filter((one) => one.verdict === verdict)).to.have.length.above(least - 1);
    }
    expect(new Set(cases.map(({ verdict, bytes }) => verdict + bytes.toString('latin1'))).size).to.equal(
      cases.length,
    );
  });

  it('classifies each text as JSON.parse does', () => {
    const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
    for (const { verdict, name, bytes } of cases) {
      const read = (): unknown => JSON.parse(strict.decode(bytes));
      if (verdict === 'n') expect(read, name).to.throw();
      else expect(read, name).to.not.throw();
    }
  });

  it('accepts a text in an unknown field only if it is valid JSON within the nesting limit', () => {
    for (const one of cases) {
      const bytes = within('{"type":11,"unknown":', one, '}');
      // A raw newline is white space in JSON, but it ends a message.
      const is_accepted = one.verdict !== 'n' && depth(one) < MAX_NESTING && !one.bytes.includes(0x0a);
      // Over TCP a message can end at its closing brace, before the invalid part.
      expect(asDatagram(bytes), one.name).to.match(is_accepted ? /^taken$/ : /^malformed$/);
      expect(asStream(bytes), one.name).to.match(is_accepted ? /^taken$/ : /(^|,)malformed(,|$)/);
    }
  });

  it('accepts a text as a value only if it is a string, and decodes it exactly', () => {
    for (const one of cases) {
      const bytes = within('{"type":7,"request":{"no":1,"value":', one, '}}');
      const value = parsed(one);
      if (typeof value === 'string') {
        expect(asDatagram(bytes), one.name).to.equal(`= ${value}`);
        expect(asStream(bytes), one.name).to.equal(`= ${value}`);
      } else {
        expect(asDatagram(bytes), one.name).to.match(/^malformed(,|$)/);
        expect(asStream(bytes), one.name).to.match(/^malformed(,|$)/);
      }
    }
  });

  it('accepts a text as a request number only if it is a non-negative safe integer', () => {
    for (const one of cases) {
      const value = parsed(one);
      const decoded = decodeMessage(within('{"type":7,"request":{"no":', one, '}}').toString('utf8'));
      const is_accepted = typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
      expect(decoded.ok, one.name).to.equal(is_accepted);
      if (decoded.ok) expect(decoded.message).to.have.nested.property('request.no', Number(value) + 0);
    }
  });

  it('accepts a text as a message only if it is an object within the nesting limit', () => {
    for (const one of cases) {
      const value = parsed(one);
      const is_object = typeof value === 'object' && value !== null && !Array.isArray(value);
      const is_accepted = is_object && depth(one) <= MAX_NESTING;
      const decoded = decodeMessage(one.bytes.toString('utf8'));
      if (splitDatagram(one.bytes).ok || one.verdict !== 'n') {
        expect(decoded.ok, one.name).to.equal(is_accepted);
      }
      asStream(one.bytes);
    }
  });
});

describe('fuzz: damaged messages (row 66)', () => {
  const valid = exampleTexts(['valid']);

  it('rejects every proper prefix and suffix of a valid message', () => {
    expect(valid).to.have.length.above(40);
    for (const bytes of valid) {
      for (let at = 1; at < bytes.length; at++) {
        for (const part of [bytes.subarray(0, at), bytes.subarray(at)]) {
          expect(decodeMessage(part.toString('latin1')).ok, part.toString()).to.equal(false);
        }
        expect(asStream(bytes.subarray(0, at))).to.equal('malformed');
      }
    }
  });

  it('rejects or correctly decodes a valid message with any one bit flipped', () => {
    let taken = 0;
    for (const bytes of valid) {
      for (let bit = 0; bit < 8 * Math.min(bytes.length, MAX_FLIPPED_BYTES); bit++) {
        const flipped = Buffer.from(bytes);
        flipped[bit >> 3]! ^= 1 << (bit & 7);
        const split = splitDatagram(flipped);
        if (split.ok && textsOf(split).some((text) => checkText(text).isAccepted)) taken++;
      }
    }
    expect(taken).to.be.above(0);
  });
});
