import { expect } from 'chai';
import * as fc from 'fast-check';
import { MAX_LARGE_VALUE_COST } from '../../src/core/types/limits.js';
import { MessageType } from '../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { InputReader } from '../../src/wire/bytes/raw-reader.js';
import { anyString, messagesByType } from './arbitraries.js';

const input = new InputReader();

/** Asserts that the fast path agrees with the codec. Returns whether it read the text. */
function agrees(text: string): boolean {
  const around = Buffer.from(`{"type":7}\n${text}\n{"type":14}`);
  const raw = input.read(around, 11, 11 + Buffer.byteLength(text));
  if (raw === undefined) return false;
  const decoded = decodeMessage(text);
  expect(JSON.stringify(raw), text).to.equal(JSON.stringify(decoded.ok && decoded.message));
  return true;
}

/** Valid and invalid fragments of messages. */
const piece = fc.oneof(
  fc.constantFrom(
    ...[
      '{',
      '}',
      ',',
      ':',
      '"',
      '\\',
      ' ',
      '[',
      '-',
      '.',
      '0',
      '1',
      'e5',
      'null',
      'true',
      '{"type":',
      '"request":{',
    ],
    ...[
      '"id":',
      '"no":',
      '"entry":',
      '"noset":true',
      '"noset":false',
      '"value":',
      '"round":',
      '"committed":',
      '}',
    ],
    ...[
      '"fromaddress":"127.0.0.1","fromport":"7001"',
      '"fromaddress":"127.0.0.1"',
      '""',
      '"a\\"b"',
      '"\\u0041"',
    ],
    ...[
      '4',
      '5',
      '7',
      '12',
      '14',
      '00',
      '01',
      '137438953472',
      '9007199254740993',
      '123456789012345',
      '"\\x"',
    ],
  ),
  anyString.map((value) => JSON.stringify(value)),
);

const shuffled = fc
  .tuple(fc.constantFrom(7, 14), fc.array(piece, { maxLength: 12 }))
  .map(([type, pieces]) => `{"type":${type},${pieces.join('')}`);

/** The text with one random edit. */
const changed = (text: string) =>
  fc
    .tuple(fc.nat(text.length), fc.nat(1), fc.oneof(piece, fc.constantFrom('', '1', 'x')))
    .map(([at, cut, put]) => {
      return Buffer.from(text.slice(0, at) + put + text.slice(at + cut)).toString();
    });

const request = (value: string): string => JSON.stringify({ type: 7, request: { no: 1, value } });
const response = (value: string): string =>
  JSON.stringify({ type: 14, request: { id: 1, no: 1 }, entry: 1, value });

describe('wire: fast path for client and application input', () => {
  it('never disagrees with the codec on randomly assembled input', async () => {
    const usual = fc
      .tuple(fc.constantFrom(request, response), anyString)
      .map(([encode, value]) => encode(value));
    const encoded = fc
      .constantFrom(MessageType.ClientRequest, MessageType.AppResponse)
      .chain((type) => messagesByType[type]!.map((message) => encodeMessage(message, undefined)));
    let read = 0;
    await fc.assert(
      fc.property(fc.oneof(shuffled, fc.oneof(usual, encoded).chain(changed)), (text) => {
        if (agrees(text)) read++;
      }),
      { numRuns: 20_000, seed: 1 },
    );
    expect(read).to.be.greaterThan(100);
  });

  it('reads a value up to the limit, and falls back to the codec above it', () => {
    const sixes = Math.floor(MAX_LARGE_VALUE_COST / 6);
    const most = [
      'x'.repeat(MAX_LARGE_VALUE_COST),
      'é'.repeat(sixes),
      '漢'.repeat(sixes),
      '\n'.repeat(sixes),
    ];
    for (const value of most) {
      for (const encode of [request, response]) {
        expect(agrees(encode(value)), value.slice(0, 9)).to.equal(true);
        expect(agrees(encode(`${value}<`)), `more than ${value.slice(0, 9)}`).to.equal(false);
      }
    }
  });

  it('falls back to the codec for invalid UTF-8', () => {
    const line = Buffer.from(request('aéb'));
    expect(input.read(line, 0, line.length)?.value.text).to.equal('aéb');
    line[line.indexOf('b"')] = 0xc3;
    expect(input.read(line, 0, line.length)).to.equal(undefined);
  });
});
