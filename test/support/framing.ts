import { Transform, type Duplex } from 'node:stream';
import { TextScanner, type Fault, type Found } from '../../src/wire/stream/scanner.js';

/** A text to decode, or a framing error. */
export type Framed = { readonly ok: true; readonly text: string } | ({ readonly ok: false } & Fault);

export interface LineReaderOptions {
  readonly max_line_bytes: number;
}

function framed(found: Found): Framed {
  return 'code' in found ? { ok: false, ...found } : { ok: true, text: found.bytes.toString('utf8') };
}

/** Adapts `TextScanner` to return strings. */
export class LineReader {
  readonly #scanner: TextScanner;

  constructor({ max_line_bytes }: LineReaderOptions) {
    this.#scanner = new TextScanner(max_line_bytes);
  }

  read(chunk: Buffer): Framed[] {
    return this.#scanner.scan(chunk).map(framed);
  }

  end(): Framed[] {
    return this.#scanner.end().map(framed);
  }
}

/** A `LineReader` as a stream. */
export function createLineReader(options: LineReaderOptions): Duplex {
  const reader = new LineReader(options);
  return new Transform({
    readableObjectMode: true,
    transform(chunk: Buffer, _encoding, done) {
      for (const one of reader.read(chunk)) this.push(one);
      done();
    },
    flush(done) {
      for (const one of reader.end()) this.push(one);
      done();
    },
  });
}
