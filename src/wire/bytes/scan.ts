import { createRequire } from 'node:module';
import { literalCost } from '../../core/types/limits.js';

/** For shorter strings, calling into WebAssembly costs more than it saves. */
export const LONG_BYTES = 256;

/** The memory layout; see scan.wat. */
const COSTS_AT = 256;
const ESCAPES_AT = 512;
const BYTES_AT = 1024;

/**
 * The first and the maximum chunk size. Chunks start small because bytes copied beyond the end of the string
 * are wasted.
 */
const FIRST_BYTES = 1024;
const MAX_BYTES = 32 * 1024;

const NOT_THERE = 255;
const BACKSLASH = 0x5c;
const QUOTE = 0x22;
const SPACE = 0x20;

/** The subset of WebAssembly used here. Its types ship only with the DOM typings. */
interface Assembly {
  readonly Module: new (program: Buffer) => object;
  readonly Instance: new (module: object) => { readonly exports: Exports };
}

/** The exports of scan.wat. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly scan: Run;
}

type Run = (at: number, end: number) => number;

/** The result of a scan: its end offset, its `valueCost`, and whether it was all ASCII. */
export interface Scanned {
  end: number;
  cost: number;
  is_ascii: boolean;
}

/** The result of an earlier scan, which began at `start`. */
export interface ScannedRange extends Scanned {
  readonly start: number;
}

const require = createRequire(import.meta.url);
const { WebAssembly } = globalThis as unknown as { readonly WebAssembly?: Assembly };

/**
 * Scans long strings with the SIMD code in `scan.wat`. Falls back to JavaScript if WebAssembly is
 * unavailable, as with --jitless or a small address space.
 */
export class StringScanner {
  readonly #memory: Buffer;
  /** The results of the last run: the cost, and whether any byte was not ASCII. */
  readonly #found: Int32Array;
  readonly #run: Run;
  readonly #result: Scanned = { end: 0, cost: 0, is_ascii: true };

  /** Pass null to force the JavaScript fallback. */
  constructor(assembly: Assembly | null | undefined = WebAssembly) {
    const exports = exportsOf(assembly);
    const buffer = exports?.memory.buffer ?? new ArrayBuffer(BYTES_AT + MAX_BYTES);
    this.#memory = Buffer.from(buffer);
    this.#found = new Int32Array(buffer, 0, 2);
    this.#run = exports?.scan ?? ((at, end) => this.#runInJavaScript(at, end));
    for (let byte = 0; byte < COSTS_AT; byte++) {
      const is_possible = byte >= SPACE && byte !== QUOTE;
      this.#memory[COSTS_AT + byte] = is_possible ? literalCost(Uint8Array.of(byte), 0, 1) : NOT_THERE;
    }
    for (const letter of Buffer.from('"\\bfnrt')) {
      this.#memory[ESCAPES_AT + letter] = literalCost(Uint8Array.of(BACKSLASH, letter), 0, 2);
    }
  }

  /**
   * Scans literal characters and short escapes from `start` to at most `end`. The next call overwrites the
   * result.
   */
  scan(bytes: Buffer, start: number, end: number): Scanned {
    const result = this.#result;
    result.end = start;
    result.cost = 0;
    result.is_ascii = true;
    for (let size = FIRST_BYTES; result.end < end; size = Math.min(4 * size, MAX_BYTES)) {
      const most = Math.min(size, end - result.end);
      bytes.copy(this.#memory, BYTES_AT, result.end, result.end + most);
      const gone = this.#run(BYTES_AT, BYTES_AT + most) - BYTES_AT;
      result.end += gone;
      result.cost += this.#found[0] ?? 0;
      if (this.#found[1] !== 0) result.is_ascii = false;
      // The chunk ended on a backslash whose letter is in the next chunk.
      const is_cut = gone === most - 1 && gone > 0 && bytes[result.end] === BACKSLASH;
      if (gone < most && !is_cut) break;
    }
    return result;
  }

  /** The JavaScript equivalent of scan.wat. */
  #runInJavaScript(at: number, end: number): number {
    const memory = this.#memory;
    let cost = 0;
    let seen = 0;
    let i = at;
    while (i < end) {
      const byte = memory[i] ?? 0;
      const is_escape = byte === BACKSLASH;
      if (is_escape && i + 1 === end) break;
      const one = is_escape ? memory[ESCAPES_AT + (memory[i + 1] ?? 0)] : memory[COSTS_AT + byte];
      if (one === undefined || one === (is_escape ? 0 : NOT_THERE)) break;
      cost += one;
      seen |= byte;
      i += is_escape ? 2 : 1;
    }
    this.#found[0] = cost;
    this.#found[1] = seen >> 7;
    return i;
  }
}

function exportsOf(assembly: Assembly | null | undefined): Exports | undefined {
  try {
    return assembly
      ? new assembly.Instance(new assembly.Module(require('#scan') as Buffer)).exports
      : undefined;
  } catch {
    return undefined;
  }
}

/** Created for the first long string. */
let scanner: StringScanner | undefined;

/** Calls `StringScanner.scan` on a shared instance. */
export function scan(bytes: Buffer, start: number, end: number): Scanned {
  scanner ??= new StringScanner();
  return scanner.scan(bytes, start, end);
}

/** Like `scan` up to the end of `bytes`, but skips `earlier` if that began at `start`. */
export function resumeScan(bytes: Buffer, start: number, earlier: ScannedRange | undefined): Scanned {
  if (earlier?.start !== start) return scan(bytes, start, bytes.length);
  const { end, cost, is_ascii } = scan(bytes, earlier.end, bytes.length);
  return { end, cost: earlier.cost + cost, is_ascii: earlier.is_ascii && is_ascii };
}
