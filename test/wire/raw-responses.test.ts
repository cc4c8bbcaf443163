import { expect } from 'chai';
import * as fc from 'fast-check';
import { clientId, entry, requestNumber } from '../../src/core/types/ids.js';
import { MessageType, type AppResponse } from '../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../src/wire/codec/codec.js';
import { InputReader, type RawMessage } from '../../src/wire/bytes/raw-reader.js';
import { messagesByType, parsed } from './arbitraries.js';

/** Typical application responses with any value, and arbitrary AppResponses. */
const responses = fc.oneof(
  fc
    .tuple(fc.nat(), fc.nat(), fc.nat(), fc.oneof(fc.string(), fc.string({ unit: 'binary' })))
    .map(([id, no, at, value]): AppResponse => {
      const request = { id: clientId(id), no: requestNumber(no), noset: false };
      return { type: MessageType.AppResponse, request, entry: entry(at), value };
    }),
  messagesByType[MessageType.AppResponse] as fc.Arbitrary<AppResponse>,
);

/** Reads a line that is surrounded by other lines. */
function read(line: string): RawMessage | undefined {
  const before = '{"type":11}\n';
  const bytes = Buffer.from(`${before}${line}\n{"type":15}\n`);
  return new InputReader().read(bytes, before.length, before.length + Buffer.byteLength(line));
}

/** Encodes a response as the SDKs in `clients` do, with the entry only at the top level. */
const plainest = ({ request: { id, no }, entry: at, value }: AppResponse): string =>
  JSON.stringify({ type: 14, request: { id, no }, entry: at, value });

describe('wire: fast path for AppResponses', () => {
  it('agrees with the codec or falls back to it', async () => {
    let taken = 0;
    await fc.assert(
      fc.property(responses, (message) => {
        const read_response = { ...message, read: true };
        for (const line of [
          plainest(message),
          ...[message, read_response].map((one) => encodeMessage(one, undefined)),
        ]) {
          const found = read(line);
          if (found === undefined) continue;
          taken++;
          const decoded = decodeMessage(line);
          expect(parsed(found)).to.deep.equal(decoded.ok && decoded.message);
          const { message_start, message_end } = found.value;
          expect(message_end - message_start).to.equal(Buffer.byteLength(line));
        }
      }),
      { numRuns: 2_000 },
    );
    expect(taken).to.be.above(200);
  });

  const usual = '{"type":14,"request":{"id":65537,"no":3},"entry":7,"value":"x"}';
  const left = [
    usual.replace('65537', '0'),
    usual.replace('"no":3', '"no":0'),
    usual.replace(',"entry":7', ''),
    usual.replace('"x"', '""'),
    usual.replace('"x"', '"\\u0041"'),
    usual.replace('"x"', '"x","value":"y"'),
    usual.replace(',"entry"', ', "entry"'),
    `${usual}{}`,
  ];
  it('reads the usual encoding, and falls back to the codec for any other', () => {
    for (const value of ['x', 'é漢😀\u2028', 'x'.repeat(11_000)]) {
      expect(parsed(read(usual.replace('"x"', JSON.stringify(value)))!)).to.include({ entry: 7, value });
    }
    expect(parsed(read(usual.replace('"x"', '"x","read":true'))!)).to.include({
      entry: 7,
      value: 'x',
      read: true,
    });
    for (const line of left) expect(read(line), line.slice(0, 80)).to.equal(undefined);
  });
});
