import { expect } from 'chai';
import * as fc from 'fast-check';
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { valueCost } from '../../../src/core/types/limits.js';
import { costOf, RawValue, textOf } from '../../../src/core/types/value.js';
import { StringScanner, type Scanned } from '../../../src/wire/bytes/scan.js';
import { decodeMessage, encodeMessage, type Decoded } from '../../../src/wire/codec/codec.js';
import { LineReader, type Framed } from '../../support/framing.js';
import { MessageReader } from '../../../src/wire/stream/message-reader.js';
import { TextScanner, type Found } from '../../../src/wire/stream/scanner.js';
import { messagesByType } from '../arbitraries.js';

const SENDER = { address: '127.0.0.1', port: '7001' };

/** The reference result: `LineReader` followed by the codec. */
function referenceRead(chunks: readonly Buffer[], max_line_bytes: number): Decoded[] {
  const lines = new LineReader({ max_line_bytes });
  const framed: Framed[] = chunks.flatMap((chunk) => lines.read(chunk));
  framed.push(...lines.end());
  return framed.map((one) => (one.ok ? decodeMessage(one.text) : { ...one, request: NO_REQUEST }));
}

/** Reads the chunks with `MessageReader`, taking up to `countAfter(i)` messages after chunk `i`. */
function read(
  chunks: readonly Buffer[],
  max_line_bytes: number,
  countAfter: (i: number) => number,
): Decoded[] {
  const reader = new MessageReader({ max_line_bytes });
  const read: Decoded[] = [];
  const take = (most: number): void => {
    for (let i = 0; i < most; i++) {
      const taken = reader.take();
      if (taken === undefined) break;
      expect(taken.length).to.be.above(0);
      read.push(taken.decoded);
    }
  };
  chunks.forEach((chunk, i) => {
    reader.put(chunk);
    take(countAfter(i));
  });
  reader.end();
  take(Infinity);
  expect([reader.waiting, reader.take()]).to.deep.equal([0, undefined]);
  return read;
}

/** Typical client and application lines, which the fast path reads without decoding the value. */
const usual = fc
  .tuple(fc.nat(), fc.nat(), fc.string({ minLength: 1 }), fc.boolean())
  .map(([id, no, value, is_request]) =>
    JSON.stringify(
      is_request
        ? { type: 7, request: { id: id + 1, no: no + 1, value } }
        : { type: 14, request: { id: id + 1, no: 1 }, entry: no + 1, value },
    ),
  );

const message = fc.oneof(
  usual,
  fc
    .constantFrom(...messagesByType)
    .chain((one) => one)
    .map((one) => encodeMessage(one, SENDER)),
);

/** Normalizes raw and decoded values for comparison. */
const plain = (all: readonly Decoded[]): unknown =>
  all.map((one) => (one.ok ? { ...one, message: JSON.parse(JSON.stringify(one.message)) as unknown } : one));

/** Parts of a stream: messages, near-messages, invalid bytes and separators. */
const piece = fc.oneof(
  { weight: 6, arbitrary: message.map((text) => Buffer.from(`${text}\n`)) },
  { weight: 2, arbitrary: message.map((text) => Buffer.from(text)) },
  {
    weight: 4,
    arbitrary: fc
      .constantFrom(
        '\n',
        '\r\n',
        ' ',
        '{"type":11}{"type":11}\n',
        '{"type":11} {}\n',
        '{}x{}\n',
        'hello\n',
        '{"a":"}\n',
        '{]}\n',
        '{"é漢😀":1}\n',
        '\ufeff{}\n',
        '{"a":{\n}}\n',
      )
      .map((text) => Buffer.from(text)),
  },
  { weight: 1, arbitrary: fc.uint8Array({ maxLength: 8 }).map((bytes) => Buffer.from(bytes)) },
);

/** Valid beginnings of a stream. */
const beginning = fc.constantFrom('{', '{}', '\ufeff{}', ' \r\n\t{"type":11}\n', '\n\ufeff\n{"type":11}\n');

function cutAt(bytes: Buffer, cuts: readonly number[]): Buffer[] {
  const at = [0, ...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length].sort((a, b) => a - b);
  return at.slice(1).map((end, i) => bytes.subarray(at[i], end));
}

/** A stream split into chunks at random offsets. */
const stream = fc
  .tuple(beginning, fc.array(piece, { maxLength: 30 }), fc.array(fc.nat(), { maxLength: 12 }))
  .map(([first, pieces, cuts]) => {
    return cutAt(Buffer.concat([Buffer.from(first), ...pieces]), cuts);
  });

/** The lengths of the pieces that a reader passes to its scanner. */
function scannedPieces(chunks: readonly Buffer[]): number[] {
  const reader = new MessageReader({ max_line_bytes: 1024 * 1024 });
  const { prototype } = TextScanner;
  const { scan } = prototype as { scan: (this: TextScanner, chunk: Buffer) => Found[] };
  const lengths: number[] = [];
  prototype.scan = function (chunk) {
    lengths.push(chunk.length);
    return scan.call(this, chunk);
  };
  try {
    for (const chunk of chunks) reader.put(chunk);
  } finally {
    prototype.scan = scan;
  }
  expect(reader.waiting).to.be.above(0);
  return lengths;
}

const scannedBytes = (chunks: readonly Buffer[]): number =>
  scannedPieces(chunks).reduce((sum, length) => sum + length, 0);

describe('wire, MessageReader', () => {
  it('scans a flood of short lines in a few pieces, and finds the messages after it', () => {
    const request = '{"type":7,"request":{"id":1,"no":1,"value":"v"}}';
    for (const flood of ['\n'.repeat(60_000), `{"a":[${'1,\n'.repeat(20_000)}1]}\n`]) {
      const chunks = [
        Buffer.from(`{}${flood}${request}\n${request.slice(0, 9)}`),
        Buffer.from(`${request.slice(9)}\n`),
      ];
      expect(scannedPieces(chunks)).to.have.length.below(20);
      expect(plain(read(chunks, 100_000, () => 0))).to.deep.equal(plain(referenceRead(chunks, 100_000)));
    }
  });

  it('returns the same messages as LineReader and the codec, for any chunk boundaries', async () => {
    let raw = 0;
    const property = fc.property(
      stream,
      fc.constantFrom(40, 200, 100_000),
      fc.nat(5),
      (chunks, max_line_bytes, often) => {
        const expected = referenceRead(chunks, max_line_bytes);
        const found = read(chunks, max_line_bytes, (i) => (i * 7) % (often + 1));
        expect(plain(found)).to.deep.equal(plain(expected));
        for (const one of found) {
          if (one.ok && 'value' in one.message && typeof one.message.value === 'object') raw++;
        }
      },
    );
    await fc.assert(property, { numRuns: 2000 });
    expect(raw, 'lines read by the fast path').to.be.above(200);
  });

  it('reassembles long messages for any chunk boundaries', async () => {
    const length = fc.integer({ min: 4000, max: 40_000 });
    await fc.assert(
      fc.property(fc.array(length, { minLength: 1, maxLength: 3 }), fc.array(fc.nat()), (lengths, cuts) => {
        const texts = lengths.map((one, i) =>
          JSON.stringify({ type: 7, request: { no: i + 1, value: `"${'x'.repeat(one)}é` } }),
        );
        const chunks = cutAt(Buffer.from(texts.join('\n')), cuts);
        const before = chunks.map((chunk) => Buffer.from(chunk));
        const found = read(chunks, 100_000, (i) => i % 2);
        expect(plain(found)).to.deep.equal(plain(texts.map((text) => decodeMessage(text))));
        expect(
          Buffer.concat(chunks).equals(Buffer.concat(before)),
          'the input chunks are unchanged',
        ).to.equal(true);
      }),
    );
  });

  it('passes each byte of buffered lines to the scanner once', () => {
    // Scanning the remaining input for each line would take quadratic time.
    const input = Buffer.from('{}\n'.repeat(1000));
    expect(scannedBytes([input])).to.equal(input.length);
  });

  it('scans a long value once, whatever it contains', () => {
    const value = JSON.stringify(Array.from({ length: 20_000 }, (_, n) => ({ n, text: 'é\n' })));
    const line = Buffer.from(`${JSON.stringify({ type: 14, request: { id: 1, no: 1 }, entry: 1, value })}\n`);
    // A chunk that ends inside an escape would end the range that the parser can skip.
    const cuts = [60_000, 120_000, 180_000].map((at) => line.indexOf('text', at));
    const { prototype } = StringScanner;
    const { scan } = prototype as {
      scan: (this: StringScanner, ...range: [Buffer, number, number]) => Scanned;
    };
    let scanned_bytes = 0;
    prototype.scan = function (bytes, start, end) {
      const result = scan.call(this, bytes, start, end);
      scanned_bytes += result.end - start;
      return result;
    };
    try {
      expect(plain(read(cutAt(line, cuts), 1024 * 1024, () => 0))).to.have.nested.property(
        '0.message.value',
        value,
      );
    } finally {
      prototype.scan = scan;
    }
    expect(scanned_bytes).to.be.within(line.length - 1000, line.length);
  });

  it('finds the text and the cost of a long value for any chunk boundaries', async () => {
    const part = fc.constantFrom('x'.repeat(3_000), 'é漢😀'.repeat(300), '\\"'.repeat(400), '<}]/\n\t', '\\');
    const cuts = fc.array(fc.oneof(fc.nat(), fc.nat(600)));
    await fc.assert(
      fc.property(fc.array(part, { minLength: 1, maxLength: 30, size: 'max' }), cuts, (parts, at) => {
        const text = parts.join('');
        const line = Buffer.from(`${JSON.stringify({ type: 7, request: { no: 1, value: text } })}\n`);
        const [decoded] = read(cutAt(line, at), 1024 * 1024, () => 0);
        const { value } = (decoded as { message: { value: RawValue } }).message;
        expect(value).to.be.instanceOf(RawValue);
        expect([textOf(value), costOf(value)]).to.deep.equal([text, valueCost(text)]);
      }),
      { numRuns: 500 },
    );
  });

  it('retains little more than the bytes of an incomplete message, while others use the buffer pool', () => {
    const reader = new MessageReader({ max_line_bytes: 1024 * 1024 });
    reader.put(Buffer.from('{"value":"'));
    for (let i = 0; i < 200; i++) {
      for (const length of [1, 4096]) reader.put(Buffer.alloc(length, 'x'));
      for (let used = 0; used < Buffer.poolSize; used += 1024) Buffer.allocUnsafe(1024);
    }
    const { unfinished_bytes } = reader;
    const concat = mock.method(Buffer, 'concat');
    try {
      reader.put(Buffer.from('"}'));
    } finally {
      concat.mock.restore();
    }
    const retained = new Set(concat.mock.calls[0]!.arguments[0].map(({ buffer }) => buffer));
    const retained_bytes = [...retained].reduce((sum, { byteLength }) => sum + byteLength, 0);
    expect(retained_bytes).to.be.within(unfinished_bytes, 1.5 * unfinished_bytes);
  });

  it('returns each result of long lines as soon as the scanner would, whether they are valid or not', async () => {
    const long = 'x'.repeat(5_000);
    const part = fc.constantFrom(
      ...[
        `{"type":7,"request":{"no":1,"value":"${long}"}}\n`,
        `{"type":7,"request":{"no":1,"value":"${long}`,
      ],
      ...[`{"type":11,"x":"${long}"}`, `{"x":"${long}"]`, long, '"}}', '\n', ' ', '{'],
    );
    const cuts = fc.array(fc.nat(), { maxLength: 6 });
    await fc.assert(
      fc.property(
        fc.array(part),
        cuts,
        fc.constantFrom(4_500, 8_000, 100_000),
        (parts, at, max_line_bytes) => {
          const chunks = cutAt(Buffer.from(`{}${parts.join('')}`), at);
          expect(plain(read(chunks, max_line_bytes, () => 0))).to.deep.equal(
            plain(referenceRead(chunks, max_line_bytes)),
          );
          const reader = new MessageReader({ max_line_bytes });
          const scanner = new TextScanner(max_line_bytes);
          let found = 0;
          for (const chunk of chunks) {
            reader.put(chunk);
            found += scanner.scan(chunk).length;
            const state = [reader.waiting, reader.unfinished_bytes, reader.is_between];
            expect(state).to.deep.equal([found, scanner.kept_bytes, scanner.is_between]);
          }
        },
      ),
      { numRuns: 500 },
    );
  });

  it('returns every message of a long backlog', async () => {
    // If `take` copied the remaining messages, this would need many minutes instead of a second.
    const lines = 200_000;
    const reader = new MessageReader({ max_line_bytes: 1024 * 1024 });
    reader.put(Buffer.from('{}\n'.repeat(lines)));
    let taken = 0;
    // Mocha cannot interrupt synchronous code.
    while (reader.take() !== undefined) if (++taken % 1000 === 0) await setImmediate();
    expect(taken).to.equal(lines);
  });

  it('counts pending messages and discards them on clear', () => {
    const reader = new MessageReader({ max_line_bytes: 1000 });
    reader.put(Buffer.from('{"type":11}\n{"type":11}{"type":11}\n{"type'));
    expect(reader.waiting).to.equal(3);
    reader.take();
    reader.take();
    expect(reader.waiting, 'the second message of a line').to.equal(1);
    reader.clear();
    expect([reader.waiting, reader.take()]).to.deep.equal([0, undefined]);
    reader.put(Buffer.from('":11}\n'));
    expect(reader.take()?.decoded).to.have.property('ok', true);
  });
});
