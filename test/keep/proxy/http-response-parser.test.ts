import { expect } from 'chai';
import { MAX_HEAD_BYTES, ResponseParser } from '../../../src/keep/proxy/http-response-parser.js';

const OK = 'HTTP/1.1 200 OK\r\n';
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

/** Returns the events as text. `<END>` in the input is a normal end of the connection. */
function parse(parts: readonly string[], method = 'GET'): string {
  let events = '';
  const parser: ResponseParser = new ResponseParser(method, {
    onInterim: ({ status }) => (events += `[interim ${status}]`),
    onUpgrade: (bytes) => (events += `[upgrade ${bytes.toString('latin1')}]`),
    onHead: ({ status, reason, fields }) => (events += `[${[status, reason, ...fields].join('|')}]`),
    onBody: (chunk) => (events += chunk.toString('latin1')),
    onComplete: (trailers) =>
      (events += `[${[parser.allows_reuse ? 'reuse' : 'close', ...trailers].join('|')}]`),
  });
  try {
    for (const part of parts) {
      if (part === '<END>') parser.end();
      else parser.push(Buffer.from(part, 'latin1'));
    }
  } catch {
    events += '[invalid]';
  }
  return events;
}

/** The text in one read, byte by byte, and split once at each position. */
function splits(text: string): string[][] {
  const bytes = text.split('');
  return [[text], bytes, ...bytes.map((_, at) => [text.slice(0, at), text.slice(at)])];
}

describe('the parser of HTTP responses', () => {
  const VALID = [
    [`${OK}Content-Length: 4\r\n\r\nbody`, '[200|OK|Content-Length|4]body[reuse]'],
    [`\r\nHTTP/1.1 204\r\nA:\r\nB: \t\xc3\xa0 \r\n\r\n`, '[204||A||B|\xc3\xa0][reuse]'],
    [
      `${OK}connection: a, Close\r\ncontent-length: 0\r\n\r\n`,
      '[200|OK|connection|a, Close|content-length|0][close]',
    ],
    [`${OK}A : b\nContent-Length: 3\n\n\n\n!`, '[200|OK|A|b|Content-Length|3]\n\n![reuse]'],
    ['HTTP/1.1 204 No\n\r\n', '[204|No][reuse]'],
    ['HTTP/1.0 204 No\r\n\r\n', '[204|No][close]'],
    ['HTTP/1.0 304 No\r\nConnection: Keep-Alive\r\n\r\n', '[304|No|Connection|Keep-Alive][reuse]'],
    [
      `${CHUNKED}A;x=y\r\n0123\r\n6789\r\n01 \r\n!\r\n0\r\n\r\n`,
      '[200|OK|Transfer-Encoding|chunked]0123\r\n6789![reuse]',
    ],
    // A program that relays another server's headers repeats the coding that its own server adds.
    [
      `${OK}Transfer-Encoding: chunked\r\ntransfer-encoding: identity, Chunked\r\n\r\n1\r\n!\r\n0\r\n\r\n`,
      '[200|OK|Transfer-Encoding|chunked|transfer-encoding|identity, Chunked]![reuse]',
    ],
    [
      `${OK}Transfer-Encoding:\r\nContent-Length: 1\r\n\r\n!`,
      '[200|OK|Transfer-Encoding||Content-Length|1]![reuse]',
    ],
    [
      'HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      '[200|OK|Connection|keep-alive|Transfer-Encoding|chunked][close]',
    ],
    [`${CHUNKED}0\r\nA: 1\r\nB: 2\r\n\r\n`, '[200|OK|Transfer-Encoding|chunked][reuse|A|1|B|2]'],
    [
      'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 204 No\r\n\r\n',
      '[interim 100][interim 103][204|No][reuse]',
    ],
  ] as const;

  it('gives the same result however the input is split', () => {
    for (const [text, events] of VALID) {
      for (const parts of splits(text)) expect(parse(parts)).to.equal(events);
    }
  });

  it('completes no prefix of a response that has a length', () => {
    for (const [text] of VALID) {
      for (let end = 0; end < text.length; end++) {
        expect(parse([text.slice(0, end), '<END>'])).not.to.match(/\[(reuse|close|invalid)/);
      }
    }
  });

  it('completes a response without a length at the end of the connection', () => {
    expect(parse([`${OK}\r\na`, 'b'])).to.equal('[200|OK]ab');
    expect(parse([`${OK}\r\na`, 'b', '<END>'])).to.equal('[200|OK]ab[close]');
  });

  it('allows no reuse after surplus input', () => {
    for (const [text, events] of VALID) {
      expect(parse([`${text}${OK}`])).to.equal(events.replace('reuse', 'close'));
    }
    expect(parse([`${OK}Content-Length: 4\r\n\r\n`], 'HEAD')).to.equal('[200|OK|Content-Length|4][close]');
  });

  it('passes an upgrade on unchanged', () => {
    const text = 'HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nframe';
    expect(parse([`HTTP/1.1 103 Hints\r\n\r\n${text.slice(0, 9)}`, text.slice(9)])).to.equal(
      `[interim 103][upgrade ${text}]`,
    );
  });

  it('rejects invalid syntax and ambiguous framing', () => {
    const heads = [
      ...[' A: b', 'A: b\r\n c', 'A: b\rC: d', 'A b: c', 'A: \0', ': b', 'A'],
      ...['', '-1', '+1', '1e3', '0x1', '1, 1', '1 1', '9'.repeat(16)].map((n) => `Content-Length: ${n}`),
      ...['gzip', 'gzip, chunked', 'chunked, gzip', 'chunked, identity'].map(
        (coding) => `Transfer-Encoding: ${coding}`,
      ),
      'Content-Length: 1\r\nContent-Length: 1',
      'Content-Length: 1\r\nTransfer-Encoding: chunked',
    ];
    const lines = [
      'HTTP/2.0 200 OK',
      'HTTP/1.1 099 A',
      'HTTP/1.1 2000 A',
      'HTTP/1.1 200OK',
      'HTTP/1.1 101 OK',
    ];
    const bodies = [
      '\r\n',
      'x\r\n',
      '-1\r\n',
      '1\na',
      '1\r\nab\r\n',
      `${'f'.repeat(14)}\r\n`,
      '0\r\nA\r\n\r\n',
    ];
    for (const text of [
      ...heads.map((head) => `${OK}${head}\r\n\r\n`),
      ...lines.map((line) => `${line}\r\n\r\n`),
      ...bodies.map((body) => `${CHUNKED}${body}`),
      'SSH-2.0\r\n',
    ]) {
      for (const parts of splits(text)) {
        expect(parse(parts), JSON.stringify(parts))
          .to.match(/\[invalid\]$/)
          .and.not.match(/\[(reuse|close)/);
      }
    }
  });

  it('limits the head, a chunk header and the trailers', () => {
    for (const start of [`${OK}A: `, `${CHUNKED}1;`, `${CHUNKED}0\r\nA: `]) {
      expect(parse([start, 'x'.repeat(MAX_HEAD_BYTES)])).to.match(/\[invalid\]$/);
    }
  });
});
