import { expect } from 'chai';
import * as fc from 'fast-check';
import { clientId, entry, requestNumber, round } from '../../../src/core/types/ids.js';
import { MAX_ROUND } from '../../../src/core/types/limits.js';
import { MessageType, type Message } from '../../../src/core/types/message.js';
import { RawValue } from '../../../src/core/types/value.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { joined, linesOf, MessageWriter } from '../../../src/wire/bytes/message-writer.js';
import { acceptRequest, decree } from '../../support/make.js';
import { parsed } from '../arbitraries.js';

const SELF = { address: '127.0.0.1', port: '7001' };
const WRITER = new MessageWriter(SELF);

/** Numbers with any count of digits, including zero. */
const number = (max = Number.MAX_SAFE_INTEGER): fc.Arbitrary<number> =>
  fc.tuple(fc.nat({ max: 16 }), fc.maxSafeNat()).map(([digits, n]) => Math.min(max, n % 10 ** digits));

const numbers = fc.record({
  id: number().map(clientId),
  no: number().map(requestNumber),
  at: number().map(entry),
  r: number(MAX_ROUND - 1).map(round),
  committed: number().map(entry),
  noset: fc.boolean(),
});

const values = fc.oneof(
  fc.string({ minLength: 1 }),
  fc.string({ minLength: 1 }).map((text) => `${text}"\\`.repeat(20)),
);

function raw(value: string): RawValue {
  const literal = JSON.stringify(value);
  return new RawValue(Buffer.from(`before${literal}behind`), 6, 6 + Buffer.byteLength(literal));
}

describe('wire: messages with raw values', () => {
  it('writes the same bytes as the codec, or falls back to it if a field is omitted', async () => {
    let left = 0;
    await fc.assert(
      fc.property(numbers, values, ({ id, no, at, r, committed, noset }, value) => {
        const request = { id, no, noset };
        const [fields, numbers] = [
          { request, entry: at, value: raw(value) },
          { round: r, committed },
        ];
        for (const message of [
          { type: MessageType.AcceptRequest, ...fields, ...numbers },
          { type: MessageType.Accepted, ...fields, round: r, preceding: committed },
          { type: MessageType.LogResponse, ...fields },
          { type: MessageType.ClientResponse, ...fields },
          { type: MessageType.LogResponse, ...fields, read: true },
          { type: MessageType.ClientResponse, ...fields, read: true },
          { type: MessageType.ClientResponse, ...fields, read: true, ...(id === 0 && { members: 'a:1' }) },
          { type: MessageType.LogResponse, ...fields, time_ms: r + 1 },
          { type: MessageType.LogResponse, ...fields, read: true, time_ms: r + 1 },
        ] as const) {
          const text = encodeMessage(parsed<Message>(message), SELF);
          expect(encodeMessage(message, SELF)).to.equal(text);
          const found = WRITER.writeRaw(message);
          if (found === undefined) {
            left++;
            expect(id * no * at === 0 || message.request.noset).to.equal(true);
            continue;
          }
          const target = Buffer.alloc(found.length + 2, 'x');
          expect(found.writeTo(target, 1)).to.equal(found.length + 1);
          expect(target.toString()).to.equal(`x${text}x`);
        }
      }),
      { numRuns: 2_000 },
    );
    expect(left).to.be.below(13_500);
  });

  it('falls back to the codec for a string value', () => {
    expect(WRITER.writeRaw(acceptRequest(3, 1, decree('x')))).to.equal(undefined);
  });

  it('joins raw and encoded messages into datagrams and lines', () => {
    const message = { ...acceptRequest(3, 1, decree('')), value: raw('x') };
    const text = encodeMessage(message, SELF);
    const messages = ['{"type":1}', WRITER.writeRaw(message)!, '漢'];
    expect(joined(messages).toString()).to.equal(`{"type":1}\n${text}\n漢`);
    expect(linesOf(messages).toString()).to.equal(`{"type":1}\n${text}\n漢\n`);
    expect(linesOf([])).to.have.length(0);
  });
});
