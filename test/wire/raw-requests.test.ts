import { expect } from 'chai';
import * as fc from 'fast-check';
import { clientId, entry, requestNumber } from '../../src/core/types/ids.js';
import { MessageType, type ClientRequest } from '../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { InputReader, type RawMessage } from '../../src/wire/bytes/raw-reader.js';
import { messagesByType, parsed } from './arbitraries.js';

const input = new InputReader();

/** Typical client requests with any value, and arbitrary ClientRequests. */
const requests = fc.oneof(
  fc
    .tuple(fc.nat(), fc.nat(), fc.oneof(fc.string(), fc.string({ unit: 'binary' })))
    .map(([id, no, value]): ClientRequest => {
      const request = { id: clientId(id), no: requestNumber(no), noset: false };
      return { type: MessageType.ClientRequest, request, entry: entry(0), value };
    }),
  messagesByType[MessageType.ClientRequest] as fc.Arbitrary<ClientRequest>,
);

/** Reads a line that is surrounded by other lines. */
function read(line: string): RawMessage | undefined {
  const before = '{"type":11}\n';
  const bytes = Buffer.from(`${before}${line}\n{"type":15}\n`);
  return input.read(bytes, before.length, before.length + Buffer.byteLength(line));
}

/** Asserts that the message equals the codec's result. */
function expectSame(taken: RawMessage, line: string): void {
  const decoded = decodeMessage(line);
  if (!decoded.ok || decoded.message.type !== MessageType.ClientRequest) return expect.fail(`taken: ${line}`);
  expect(parsed(taken)).to.deep.equal(decoded.message);
  const { length, message_start, message_end } = taken.value;
  expect(message_end - message_start).to.equal(Buffer.byteLength(line));
  const { value } = decoded.message;
  expect(length).to.be.within(value.length, 3 * value.length + 2);
}

describe('wire: fast path for ClientRequests', () => {
  it('leaves a lone surrogate to the codec, so that the core sees it', () => {
    for (const start of ['', 'x'.repeat(1_000)]) {
      const line = (end: string): string => `{"type":7,"request":{"id":1,"no":1,"value":"${start}${end}"}}`;
      expect(read(line('😀'))).to.not.equal(undefined);
      expect(read(line('\\ud83d'))).to.equal(undefined);
      const bytes = Buffer.from(`${line('\xed\xa0\xbd')}\n`, 'latin1');
      expect(input.read(bytes, 0, bytes.length - 1)).to.equal(undefined);
    }
  });

  it('agrees with the codec or falls back to it', async () => {
    let taken = 0;
    await fc.assert(
      fc.property(requests, fc.boolean(), (message, has_id) => {
        const { id, no } = message.request;
        const request = { ...(has_id && { id }), no, value: message.value };
        const minimal = { type: 7, request };
        const lines = [minimal, { ...minimal, read: true }].map((one) => JSON.stringify(one));
        for (const line of [encodeMessage(message, undefined), ...lines]) {
          const found = read(line);
          if (found === undefined) continue;
          taken++;
          expectSame(found, line);
        }
      }),
      { numRuns: 2_000 },
    );
    expect(taken).to.be.above(200);
  });

  it('reads every request in the usual encoding, with or without an id', () => {
    for (const value of [
      'x',
      'put key value',
      '{"key":"a\\b"}',
      'two\nlines\tand\r\b\f',
      '~'.repeat(60_000),
      'é漢😀\u2028',
    ]) {
      for (const id of [undefined, 65_537]) {
        for (const read_too of [undefined, true]) {
          const line = JSON.stringify({ type: 7, request: { id, no: 3, value }, read: read_too });
          const taken = read(line);
          if (taken === undefined) expect.fail(`left: ${line.slice(0, 80)}`);
          expectSame(taken, line);
        }
      }
    }
  });

  const left = [
    '{"type":7,"request":{"no":1}}',
    '{"type":7,"request":{"no":0,"value":"x"}}',
    '{"type":7,"request":{"id":0,"no":1,"value":"x"}}',
    '{"type":7,"request":{"no":1,"value":""}}',
    '{"type":7,"request":{"no":1,"value":"x","noset":true}}',
    '{"type":7,"request":{"noset":true,"entry":1}}',
    '{"type":7,"request":{"no":1,"value":"x"},"entry":1}',
    '{"type":7,"request":{"no":1,"value":"x"}}{}',
    '{"type":7,"request":{"no":1,"value":"x"},"read":true,"age_ms":5}',
    '{"type":7,"request":{"no":1,"value":"\\u0041"}}',
    '{"type":7,"request":{"no":1,"value":"\\/"}}',
    '{"type":7,"request":{"no":1,"value":"x\\"}}',
    '{"type":7,"request":{"no":01,"value":"x"}}',
    '{"type":7,"request":{"no":9999999999999999,"value":"x"}}',
    '{"type":7, "request":{"no":1,"value":"x"}}',
    '{"type":8,"request":{"no":1,"value":"x"}}',
  ];
  for (const line of left) {
    it(`falls back to the codec for ${line.slice(0, 60)}`, () => {
      expect(read(line)).to.equal(undefined);
    });
  }

  it('copies small requests out of the input chunk into adjacent memory', () => {
    const line = '{"type":7,"request":{"no":1,"value":"small"}}';
    const chunk = Buffer.from(`${line}\n${line}\n${'{}\n'.repeat(10_000)}`);
    // The slab of the shared reader may have room for only one of them.
    const reader = new InputReader();
    const [first, second] = [0, line.length + 1].map((start) => {
      const value = reader.read(chunk, start, start + line.length)?.value;
      expect(value?.text).to.equal('small');
      return value!;
    });
    expect(first!.bytes).to.not.equal(chunk);
    expect(second!.bytes).to.equal(first!.bytes);
    expect(second!.message_start, 'after a newline').to.equal(first!.message_end + 1);
  });
});
