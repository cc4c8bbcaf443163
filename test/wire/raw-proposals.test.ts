import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Address } from '../../src/core/types/address.js';
import { MessageType, type Accepted, type AcceptRequest } from '../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { WIDE_BYTES } from '../../src/wire/bytes/datagram.js';
import { templateOf } from '../../src/wire/bytes/message-template.js';
import { RawReader, type RawMessage } from '../../src/wire/bytes/raw-reader.js';
import { anAddress, edited, edits, messagesByType, parsed, valueLike } from './arbitraries.js';

const LEADER: Address = { address: '127.0.0.1', port: '7001' };
const SELF: Address = { address: '127.0.0.1', port: '7002' };
const reader = new RawReader(templateOf(MessageType.AcceptRequest, LEADER));

const numbers = fc.oneof(fc.nat({ max: 9 }), fc.nat({ max: 2 ** 49 }));
const rounds = fc.oneof(fc.nat({ max: 3 }), fc.nat({ max: 2 ** 38 }));

const requests = fc.oneof(
  fc
    .tuple(numbers, numbers, numbers, rounds, valueLike, numbers)
    .map(([id, no, at, r, value, committed]) => requestOf(value, { id, no, at, r, committed })),
  messagesByType[MessageType.AcceptRequest] as fc.Arbitrary<AcceptRequest>,
);

function requestOf(value: string, { id = 65_537, no = 3, at = 7, r = 2, committed = 5 } = {}): AcceptRequest {
  return {
    type: MessageType.AcceptRequest,
    request: { id, no, noset: false },
    entry: at,
    round: r,
    value,
    committed,
  } as AcceptRequest;
}

/** Reads a datagram with a single line. */
function read(text: string): RawMessage | undefined {
  const lines = reader.readAll(Buffer.from(text));
  if (lines !== undefined) expect(lines).to.have.length(1);
  return lines?.[0];
}

/** Asserts that the message equals the codec's result, and that the codec encodes it to the same text. */
function expectSame(taken: RawMessage, text: string): void {
  const decoded = decodeMessage(text);
  if (!decoded.ok || decoded.message.type !== MessageType.AcceptRequest) return expect.fail(`taken: ${text}`);
  const { message, from } = decoded;
  expect(parsed(taken)).to.deep.equal(message);
  expect(from).to.deep.equal(LEADER);
  expect(encodeMessage(message, from)).to.equal(text);
  expect(taken.value.length).to.be.within(message.value.length, 3 * message.value.length + 2);
}

describe('wire: fast path for AcceptRequests', () => {
  it('agrees with the codec or falls back to it', async () => {
    let taken = 0;
    await fc.assert(
      fc.property(requests, (message) => {
        const text = encodeMessage(message, LEADER);
        const line = read(text);
        if (line === undefined) return;
        taken++;
        expectSame(line, text);
      }),
      { numRuns: 2_000 },
    );
    expect(taken).to.be.above(200);
  });

  it('reads every message in the usual encoding, also in round 0', () => {
    for (const value of [
      'x',
      'put key value',
      '{"key":"a\\b"}',
      'two\nlines\tand\r\b\f',
      '~'.repeat(60_000),
      'é漢😀',
    ]) {
      for (const round of [0, 1, 2 ** 37 - 1]) {
        for (const committed of [0, 7, 10 ** 14]) {
          const text = encodeMessage(requestOf(value, { r: round, committed }), LEADER);
          expectSame(read(text)!, text);
        }
      }
    }
  });

  it('reads several messages from one datagram', () => {
    const texts = ['a', 'b "quoted"', 'c'].map((value, i) =>
      encodeMessage(requestOf(value, { at: 7 + i, no: 3 + i }), LEADER),
    );
    const lines = reader.readAll(Buffer.from(texts.join('\n'))) ?? [];
    expect(lines).to.have.length(3);
    lines.forEach((line, i) => expectSame(line, texts[i] ?? ''));
  });

  it('falls back to the codec for the entire datagram if it contains anything else', () => {
    const usual = encodeMessage(requestOf('x'), LEADER);
    for (const other of [
      '',
      ' ',
      '{"type":6}',
      usual.slice(0, -1),
      encodeMessage({ type: MessageType.Empty }, LEADER),
      encodeMessage(requestOf('\u0000'), LEADER),
      encodeMessage(requestOf('x'), SELF),
    ]) {
      expect(reader.readAll(Buffer.from(`${usual}\n${other}`)), other).to.equal(undefined);
      expect(reader.readAll(Buffer.from(`${other}\n${usual}`)), other).to.equal(undefined);
    }
    expect(reader.readAll(Buffer.alloc(0))).to.equal(undefined);
    expect(reader.readAll(Buffer.from(`${usual}${usual}`))).to.equal(undefined);
    expect(reader.readAll(Buffer.from(`${usual}\n${usual}`))).to.have.length(2);
  });

  it('falls back to the codec for a datagram larger than any that an agent packs', () => {
    const line = encodeMessage(requestOf('x'), LEADER);
    const most = Math.floor((WIDE_BYTES + 1) / (line.length + 1));
    const many = (n: number): Buffer => Buffer.from(Array<string>(n).fill(line).join('\n'));
    expect(reader.readAll(many(most))).to.have.length(most);
    expect(reader.readAll(many(most + 1))).to.equal(undefined);
  });

  it('never disagrees with the codec on an edited message', async () => {
    await fc.assert(
      fc.property(requests, edits, (message, changes) => {
        const text = edited(encodeMessage(message, LEADER), changes);
        const line = read(text);
        if (line !== undefined) expectSame(line, text);
      }),
      { numRuns: 5_000 },
    );
  });

  it('reads nothing from an incomplete line', () => {
    const text = encodeMessage(requestOf('a "quoted" value'), LEADER);
    for (let length = 0; length < text.length; length++) {
      expect(read(text.slice(0, length)), `${length}`).to.equal(undefined);
    }
    expect(read(text)).to.not.equal(undefined);
  });

  it('falls back to the codec for another sender or another encoding', async () => {
    await fc.assert(
      fc.property(anAddress, (other) => {
        fc.pre(other.address !== LEADER.address || other.port !== LEADER.port);
        expect(read(encodeMessage(requestOf('x'), other))).to.equal(undefined);
      }),
    );
    const usual = encodeMessage(requestOf('xyz'), LEADER);
    expect(read(usual)).to.not.equal(undefined);
    for (const text of [
      usual.replace('"no":3', '"no":03'),
      usual.replace('"no":3', '"no":1234567890123456'),
      usual.replace('"no":3', '"no":0'),
      usual.replace('"no":3,"entry":7', '"no":3,"entry":8'),
      usual.replace('"round":2', '"round":0'),
      usual.replace('"round":2', `"round":${2 ** 37}`),
      usual.replace('"committed":5', '"committed":0'),
      usual.replace('"committed":5', '"committed":05'),
      usual.replace('xyz', 'x\\u0079z'),
      usual.replace('xyz', 'x\\/z'),
      usual.replace('xyz', ''),
      `${usual} `,
      `${usual}\n`,
      usual.replace(',"value":"xyz"', ''),
      encodeMessage({ ...requestOf('x'), request: { ...requestOf('x').request, noset: true } }, LEADER),
    ]) {
      expect(read(text), text).to.equal(undefined);
    }
  });

  it('reads Accepted messages in agreement with the codec, too', async () => {
    const votes = new RawReader(templateOf(MessageType.Accepted, LEADER));
    let taken = 0;
    await fc.assert(
      fc.property(requests, fc.nat({ max: 200 }), edits, (proposal, preceding, changes) => {
        const { request, entry, round, value } = proposal;
        const vote: Accepted = { type: MessageType.Accepted, request, entry, round, value, preceding };
        const text = encodeMessage(vote, LEADER);
        for (const line of [text, edited(text, changes)]) {
          const [read] = votes.readAll(Buffer.from(line)) ?? [];
          if (read === undefined) continue;
          taken++;
          const decoded = decodeMessage(line);
          if (!decoded.ok || decoded.message.type !== MessageType.Accepted) {
            return expect.fail(`taken: ${line}`);
          }
          expect(parsed(read)).to.deep.equal(decoded.message);
        }
      }),
      { numRuns: 5_000 },
    );
    expect(taken).to.be.above(200);
    expect(
      reader.readAll(Buffer.from(encodeMessage({ ...requestOf('x'), type: 5, preceding: 0 }, LEADER))),
    ).to.equal(undefined);
  });
});
