import { PassThrough } from 'node:stream';
import { splitDatagram } from '../../../src/wire/bytes/datagram.js';
import { textsOf } from '../../support/datagram.js';
import { LineReader, type Framed } from '../../support/framing.js';
import { logOutput } from '../../../src/process/app-output.js';
import { SeededRandom } from '../../support/random.js';
import { seedsFor } from './corpus.js';
import { mutateBytes, smallerBytes } from './mutate.js';
import { checkText } from './oracle.js';
import { Finding, type Outcome, type Target } from './target.js';

/** Low enough for generated inputs to reach it. */
const MAX_LINE_BYTES = 1_000;

/** The longest chunk of a stream. */
const MAX_CHUNK_BYTES = 60;

/** A logged line of application output has at most this many characters, each of which may be escaped. */
const MAX_SHOWN_LENGTH = 1_000;
const MAX_ESCAPE_LENGTH = 10;

/** Combines the outcomes of several texts. */
function joined(outcomes: readonly Outcome[], none: string): Outcome {
  return {
    codes: outcomes.length === 0 ? [none] : outcomes.flatMap(({ codes }) => codes),
    signature: [...new Set(outcomes.map(({ signature }) => signature))].slice(0, 3).join(' | '),
    isAccepted: outcomes.some(({ isAccepted }) => isAccepted),
  };
}

/** Decoding of a datagram. */
export const datagram: Target = {
  name: 'datagram',
  weight: 10,
  seeds: seedsFor('datagram'),
  mutate: mutateBytes,
  smaller: smallerBytes,
  run(bytes) {
    const split = splitDatagram(bytes);
    if (!split.ok) return { codes: [split.reason], signature: split.reason, isAccepted: false };
    const texts = textsOf(split);
    if (texts.length === 0) throw new Finding('a datagram without any text is accepted', '');
    return joined(texts.map(checkText), 'empty');
  },
};

function framedInOneChunk(bytes: Buffer): Framed[] {
  const reader = new LineReader({ max_line_bytes: MAX_LINE_BYTES });
  return [...reader.read(Buffer.from(bytes)), ...reader.end()];
}

/** Frames the bytes in random chunks, seeded by their length. */
function framedInPieces(bytes: Buffer): Framed[] {
  const random = new SeededRandom(bytes.length);
  const reader = new LineReader({ max_line_bytes: MAX_LINE_BYTES });
  const framed: Framed[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = 1 + random.below(MAX_CHUNK_BYTES);
    const chunk = Buffer.from(bytes.subarray(at, at + length));
    framed.push(...reader.read(chunk));
    // A socket reuses its buffer after each read.
    chunk.fill(0x7b);
    at += length;
  }
  return [...framed, ...reader.end()];
}

/** Framing and decoding of a TCP stream from a client, an application or a peer. */
export const stream: Target = {
  name: 'stream',
  weight: 10,
  seeds: seedsFor('stream'),
  mutate: mutateBytes,
  smaller: smallerBytes,
  run(bytes) {
    const unsplit = framedInOneChunk(bytes);
    const pieces = framedInPieces(bytes);
    if (JSON.stringify(unsplit) !== JSON.stringify(pieces)) {
      throw new Finding(
        'framing depends on how the stream is cut',
        JSON.stringify({ whole: unsplit, pieces }),
      );
    }
    const long = unsplit.find((one) => one.ok && Buffer.byteLength(one.text) > MAX_LINE_BYTES);
    if (long !== undefined) throw new Finding('a text above the limit is delivered', JSON.stringify(long));
    const outcomes = unsplit.map((one) =>
      one.ok
        ? checkText(one.text)
        : { codes: [one.code], signature: `${one.code} ${one.text}`, isAccepted: false },
    );
    return joined(outcomes, 'nothing');
  },
};

/** Characters that a terminal or a log reader would interpret. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

/** Logging of an application's output. */
export const output: Target = {
  name: 'output',
  weight: 0.5,
  seeds: seedsFor('stream'),
  mutate: mutateBytes,
  smaller: smallerBytes,
  async run(bytes) {
    const source = new PassThrough();
    const lines: string[] = [];
    logOutput(source, 'stdout', (_level, _code, text) => lines.push(text));
    const closed = new Promise((resolve) => source.once('close', resolve));
    for (let at = 0; at < bytes.length; at += MAX_CHUNK_BYTES) {
      source.write(bytes.subarray(at, at + MAX_CHUNK_BYTES));
    }
    source.end();
    await closed;
    const bad = lines.find((line) => UNPRINTABLE.test(line));
    if (bad !== undefined) {
      throw new Finding('logged output contains unprintable characters', JSON.stringify(bad));
    }
    const long = lines.find((line) => line.length > MAX_SHOWN_LENGTH * MAX_ESCAPE_LENGTH);
    if (long !== undefined) throw new Finding('logged output is too long', JSON.stringify(long));
    return { codes: ['shown'], signature: `shown ${Math.min(lines.length, 3)}`, isAccepted: true };
  },
};
