import { BYTE_ORDER_MARK, isBlank, OPENING_BRACE } from './scanner.js';

/** How many bytes of foreign input are inspected to identify its protocol. */
const INSPECTED_BYTES = 2048;

/** The start of an HTTP request or response. */
const HTTP = /^(?:[A-Z]+ (?:[/*]|https?:|\S+ HTTP\/)|HTTP\/)/;
const TLS = '\x16\x03';
const UTF_16 = ['\xff\xfe', '\xfe\xff'];

/**
 * Checks that the first byte of a stream, after white space and byte order marks, opens an object. A web page
 * can make a browser send arbitrary lines to any port, but only after an HTTP request line, so any other
 * start rejects the entire stream (spec.md, "Encoding").
 */
export class Opening {
  /** The bytes of a byte order mark matched so far. */
  #marked = 0;

  /**
   * Returns `object` for a valid start, undefined if more input is needed, or the reason for rejecting the
   * stream.
   */
  check(chunk: Buffer): 'object' | { readonly text: string } | undefined {
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i] ?? 0;
      if (byte === BYTE_ORDER_MARK[this.#marked]) this.#marked = (this.#marked + 1) % BYTE_ORDER_MARK.length;
      else if (this.#marked === 0 && byte === OPENING_BRACE) return 'object';
      else if (this.#marked > 0 || !isBlank(byte)) return { text: refusalOf(chunk.subarray(i)) };
    }
    return undefined;
  }
}

function refusalOf(bytes: Buffer): string {
  const what = nameOf(bytes.toString('latin1', 0, INSPECTED_BYTES));
  return `${what}; closing the connection because it does not start with an object, such as {"type":11}`;
}

/** Identifies common mistakes, such as a wrong port or encoding, from the first bytes decoded as latin1. */
function nameOf(beginning: string): string {
  if (HTTP.test(beginning)) {
    return 'this looks like HTTP, which this port does not serve: the status of a node is at its --http address';
  }
  if (beginning.startsWith(TLS)) return 'this looks like TLS, which this port does not serve';
  if (UTF_16.some((mark) => beginning.startsWith(mark))) return 'this looks like UTF-16: send UTF-8';
  return 'this is not a message';
}
