import { expect } from 'chai';
import type { Decoded } from '../../src/wire/codec/codec.js';
import { MessageReader } from '../../src/wire/stream/message-reader.js';

const HELLO = '{"type":11}';

/** Returns the decoded messages, and whether the stream was detected as another protocol. */
function read(...chunks: readonly (string | Buffer)[]): { read: Decoded[]; is_foreign: boolean } {
  const reader = new MessageReader({ max_line_bytes: 1000 });
  for (const chunk of chunks) reader.put(Buffer.from(chunk as string));
  reader.end();
  const read: Decoded[] = [];
  for (let taken = reader.take(); taken !== undefined; taken = reader.take()) read.push(taken.decoded);
  return { read, is_foreign: reader.is_foreign };
}

const bytewise = (text: string | Buffer): Buffer[] =>
  [...Buffer.from(text as string)].map((byte) => Buffer.from([byte]));

describe('wire, the start of a stream (spec.md, "Encoding")', () => {
  /** Input in another protocol, and the expected error when it arrives in one chunk. */
  const FOREIGN: Readonly<Record<string, readonly [string | Buffer, RegExp]>> = {
    'an HTTP form post': [
      `POST / HTTP/1.1\r\nHost: 127.0.0.1:7001\r\nContent-Type: text/plain\r\n\r\n${HELLO}\n{"type":15}\n`,
      /^this looks like HTTP/,
    ],
    'a request through a proxy': [
      `GET http://127.0.0.1:7001/ HTTP/1.1\r\n\r\n${HELLO}`,
      /^this looks like HTTP/,
    ],
    'an HTTP/2 preface': ['PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', /^this looks like HTTP/],
    'an HTTP response': [`HTTP/1.1 400 Bad Request\r\n\r\n${HELLO}`, /^this looks like HTTP/],
    'a TLS ClientHello': [Buffer.from([0x16, 3, 1, 2, 0, 1, 0]), /^this looks like TLS/],
    'UTF-16 with its mark': [Buffer.from(`\ufeff${HELLO}\n`, 'utf16le'), /^this looks like UTF-16/],
    'an array': [`[${HELLO}]\n${HELLO}\n`, /^this is not a message/],
    'a comment': [`# requests\n${HELLO}\n`, /^this is not a message/],
    'text after white space and a byte order mark': [
      `\r\n \ufeff\thello\n${HELLO}\n`,
      /^this is not a message/,
    ],
    'half a byte order mark': [Buffer.from([0xef, 0xbb, 0x7b, 0x7d]), /^this is not a message/],
  };
  for (const [name, [text, pattern]] of Object.entries(FOREIGN)) {
    it(`rejects a stream that starts with ${name} once, and reads nothing after it`, () => {
      for (const chunks of [[text], bytewise(text)]) {
        const { read: all, is_foreign } = read(...chunks, `\n${HELLO}\n`);
        expect(all).to.have.length(1);
        expect(all[0]).to.include({ ok: false, code: 'malformed' });
        expect(is_foreign).to.equal(true);
      }
      expect(read(text).read[0])
        .to.have.property('text')
        .that.matches(pattern)
        .and.matches(/start with an object/);
    });
  }

  const MESSAGES = {
    'an object': HELLO,
    'an object over several lines': `{\n"type":11}\n${HELLO}`,
    'white space and blank lines': `\r\n\n \t${HELLO}`,
    'a byte order mark': `\ufeff${HELLO}`,
    'a byte order mark on a line of its own': `\ufeff\r\n${HELLO}`,
  };
  for (const [name, text] of Object.entries(MESSAGES)) {
    it(`accepts a stream that starts with ${name}, and rejects later invalid lines individually`, () => {
      for (const chunks of [[text], bytewise(text)]) {
        const { read: all, is_foreign } = read(...chunks, `\nhello\n${HELLO}\n`);
        expect(all.slice(-3).map(({ ok }) => ok)).to.deep.equal([true, false, true]);
        expect(is_foreign).to.equal(false);
      }
    });
  }

  it('reports no error for an empty stream', () => {
    for (const nothing of ['', '\n\n', '\ufeff']) {
      expect(read(nothing)).to.deep.equal({ read: [], is_foreign: false });
    }
  });
});
