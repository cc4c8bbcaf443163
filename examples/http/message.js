/** The JSON encoding of HTTP requests in the log and of HTTP responses. */
import { isUtf8 } from 'node:buffer';

/** @typedef {import('node:http').IncomingHttpHeaders} Headers */
/** @typedef {{ body?: string, encoding?: 'utf8' | 'base64' }} Packed */
/** @typedef {Packed & { method: string, path: string, headers?: Headers }} Request */
/** @typedef {Packed & { status: number, headers: Headers }} Answer */

/** Headers that apply to a single connection and are not forwarded. */
const HOP_BY_HOP = [
  ...['connection', 'keep-alive', 'proxy-connection', 'proxy-authorization', 'te', 'trailer', 'upgrade'],
  ...['transfer-encoding', 'content-length', 'expect'],
];

/**
 * Returns the headers to forward.
 *
 * @param {Headers} headers
 * @returns {Headers}
 */
export function forwarded(headers) {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !HOP_BY_HOP.includes(name.toLowerCase())),
  );
}

/**
 * Encodes a body. UTF-8 stays readable in the log, and anything else becomes base64.
 *
 * @param {Buffer} bytes
 * @returns {Packed}
 */
export function pack(bytes) {
  return isUtf8(bytes) ? { body: bytes.toString() } : { body: bytes.toString('base64'), encoding: 'base64' };
}

/** @param {Packed} packed */
export function unpack({ body = '', encoding = 'utf8' }) {
  return Buffer.from(body, encoding);
}

/**
 * @param {AsyncIterable<Buffer>} stream
 * @param {number} [max_bytes]
 */
export async function readAll(stream, max_bytes = Infinity) {
  const chunks = [];
  let bytes = 0;
  for await (const chunk of stream) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > max_bytes) throw new RangeError(`the body is larger than ${max_bytes} bytes`);
  }
  return Buffer.concat(chunks);
}
