import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Address } from '../../src/core/types/address.js';
import { MessageType, type LogResponse } from '../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { templateOf } from '../../src/wire/bytes/message-template.js';
import { RawReader, type RawMessage } from '../../src/wire/bytes/raw-reader.js';
import { anAddress, edited, edits, messagesByType, parsed, valueLike } from './arbitraries.js';

const PEER: Address = { address: '127.0.0.1', port: '7001' };
const reader = new RawReader(templateOf(MessageType.LogResponse, PEER));

const numbers = fc.oneof(fc.nat({ max: 9 }), fc.nat({ max: 2 ** 49 }));

const responses = fc.oneof(
  fc.tuple(numbers, numbers, numbers, valueLike).map(([id, no, at, value]) => responseOf(value, no, id, at)),
  messagesByType[MessageType.LogResponse] as fc.Arbitrary<LogResponse>,
);

const BEFORE = Buffer.from('{"type":12}\n');

function read(line: string, after = ''): RawMessage | undefined {
  return reader.readLine(Buffer.concat([BEFORE, Buffer.from(line + after)]), BEFORE.length);
}

/** Asserts that the message equals the codec's result, and that the codec encodes it to the same text. */
function expectSame(taken: RawMessage, text: string): void {
  const decoded = decodeMessage(text);
  if (!decoded.ok || decoded.message.type !== MessageType.LogResponse) return expect.fail(`taken: ${text}`);
  const { message, from } = decoded;
  expect(parsed(taken)).to.deep.equal(message);
  expect(from).to.deep.equal(PEER);
  expect(encodeMessage(message, from)).to.equal(text);
  const { bytes, message_start, message_end } = taken.value;
  expect(Buffer.from(bytes.subarray(message_start, message_end)).toString()).to.equal(text);
  expect(taken.value.length).to.be.within(message.value.length, 3 * message.value.length + 2);
}

function responseOf(value: string, no = 3, id = 65_537, at = 7): LogResponse {
  const request = { id, no, noset: false } as LogResponse['request'];
  return { type: MessageType.LogResponse, request, entry: at as LogResponse['entry'], value };
}

describe('wire: fast path for LogResponses', () => {
  it('agrees with the codec or falls back to it', async () => {
    let taken = 0;
    await fc.assert(
      fc.property(responses, (message) => {
        const text = encodeMessage(message, PEER);
        const line = read(`${text}\n`, '{"type":12');
        if (line === undefined) return;
        taken++;
        expectSame(line, text);
      }),
      { numRuns: 2_000 },
    );
    expect(taken).to.be.above(200);
  });

  it('reads every message in the usual encoding', () => {
    for (const value of [
      'x',
      'put key value',
      '{"op":"put","key":"a\\b"}',
      'two\nlines\tand\r\b\f',
      '~'.repeat(60_000),
      'é漢😀\u2028',
    ]) {
      expectSame(
        read(`${encodeMessage(responseOf(value), PEER)}\n`)!,
        encodeMessage(responseOf(value), PEER),
      );
    }
  });

  it('never disagrees with the codec on an edited message', async () => {
    await fc.assert(
      fc.property(responses, edits, (message, changes) => {
        const text = edited(encodeMessage(message, PEER), changes);
        const line = read(`${text}\n`);
        if (line === undefined) return;
        const end = text.indexOf('\n');
        expectSame(line, end < 0 ? text : text.slice(0, end));
      }),
      { numRuns: 5_000 },
    );
  });

  it('reads nothing from an incomplete line', () => {
    const text = encodeMessage(responseOf('a "quoted" value'), PEER);
    for (let length = 0; length <= text.length; length++) {
      expect(read(text.slice(0, length)), `${length}`).to.equal(undefined);
    }
    expect(read(`${text}\n`)).to.not.equal(undefined);
  });

  it('falls back to the codec for another sender, a noset request or another encoding', async () => {
    await fc.assert(
      fc.property(anAddress, (other) => {
        fc.pre(other.address !== PEER.address || other.port !== PEER.port);
        expect(read(`${encodeMessage(responseOf('x'), other)}\n`)).to.equal(undefined);
      }),
    );
    const usual = encodeMessage(responseOf('xyz'), PEER);
    expect(read(`${usual}\n`)).to.not.equal(undefined);
    for (const text of [
      usual.replace('"no":3', '"no":03'),
      usual.replace('"no":3', '"no":1234567890123456'),
      usual.replace('"no":3', '"no":0'),
      usual.replace('"no":3,"entry":7', '"no":3,"entry":8'),
      usual.replace('xyz', 'x\\u0079z'),
      usual.replace('xyz', 'x\\/z'),
      usual.replace('xyz', ''),
      `${usual} `,
      usual.replace(',"value":"xyz"', ''),
      encodeMessage({ ...responseOf('x'), request: { ...responseOf('x').request, noset: true } }, PEER),
      encodeMessage(responseOf('x'), undefined),
    ]) {
      expect(read(`${text}\n`), text).to.equal(undefined);
    }
  });
});
