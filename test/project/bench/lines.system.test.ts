import { expect } from 'chai';
import { entry, type ClientId, type RequestNumber } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { fitsLog, textOf } from '../../../src/core/types/value.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';
import {
  helloLine,
  maxValueBytes,
  parseMessage,
  putTemplate,
  ResponseReader,
} from '../../../tools/load/lines.js';

type Seen = number | string;

/** Feeds `text` to a `ResponseReader` in chunks, and returns its events. */
function read(text: string, chunk_bytes: number): Seen[] {
  const seen: Seen[] = [];
  const reader = new ResponseReader({
    onResponse: (no) => seen.push(no),
    onOther: (line) => seen.push(line),
  });
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length; at += chunk_bytes) reader.push(bytes.subarray(at, at + chunk_bytes));
  return seen;
}

const self = { address: '127.0.0.1', port: '7001' };

function response(id: number, no: number, value: string): string {
  const request = { id: id as ClientId, no: no as RequestNumber, noset: false };
  const message = { type: MessageType.ClientResponse, request, entry: entry(5), value };
  return `${encodeMessage(message, self)}\n`;
}

describe('the wire format of the load generator', () => {
  it('builds a put from the template that decodes as a ClientRequest', () => {
    const { before, after } = putTemplate('key', 64);
    const decoded = decodeMessage(`${before}17${after}`.trimEnd());
    const message = decoded.ok ? decoded.message : undefined;
    if (message?.type !== MessageType.ClientRequest) throw new Error('not a ClientRequest');
    expect(message.request.no).to.equal(17);
    expect(JSON.parse(textOf(message.value))).to.deep.equal({ op: 'put', key: 'key', value: 'v'.repeat(64) });
  });

  it('builds a value of the maximum size, and throws for a larger one', () => {
    const bytes = maxValueBytes('key');
    const decoded = decodeMessage(`${putTemplate('key', bytes).before}1${putTemplate('key', bytes).after}`);
    expect(decoded.ok && decoded.message.type === 7 && fitsLog(decoded.message.value)).to.equal(true);
    expect(() => putTemplate('key', bytes + 1)).to.throw(RangeError, String(bytes));
  });

  it('builds a valid hello for a new session and for a resumed one', () => {
    expect([helloLine(0), helloLine(65_537)].map((line) => decodeMessage(line.trimEnd()))).to.deep.equal(
      [0, 65_537].map((id) => ({
        ok: true,
        message: { type: 11, request: { id, no: 0, noset: false } },
        from: undefined,
      })),
    );
  });

  it('reads the same responses for any chunk size and any value', () => {
    const other = '{"type":16,"request":{"no":9},"error":"overloaded: x"}';
    const text = [
      response(65_537, 1, 'plain'),
      response(65_537, 22, 'a "no":7 within, a line\nbreak and ünïcode'),
      `${other}\n`,
      response(7, 333, ''),
      '\n',
      '{"type":8,"value":"no number"}\n',
    ].join('');
    const expected = [1, 22, other, 333, '{"type":8,"value":"no number"}'];
    for (const chunk_bytes of [1, 2, 7, 64, text.length * 2]) {
      expect(read(text, chunk_bytes), `${chunk_bytes} bytes at a time`).to.deep.equal(expected);
    }
  });

  it('parses the fields of an error message, and returns undefined for other input', () => {
    expect(
      parseMessage('{"type":16,"request":{"id":3,"no":9},"error":"overloaded: too much"}'),
    ).to.deep.equal({
      type: 16,
      id: 3,
      no: 9,
      code: 'overloaded',
      leader_host: '',
      leader_port: 0,
    });
    expect(parseMessage('HTTP/1.1 400')).to.equal(undefined);
    expect(parseMessage('7')).to.equal(undefined);
  });
});
