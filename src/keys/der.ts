/**
 * The subset of DER (X.690) needed for certificates and private keys. Each function returns one complete
 * item: tag, length and content.
 */
function item(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([tag, ...lengthOf(content)]), content]);
}

function lengthOf({ length }: Buffer): number[] {
  if (length < 0x80) return [length];
  return length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
}

export const sequence = (...parts: readonly Buffer[]): Buffer => item(0x30, ...parts);
export const set = (...parts: readonly Buffer[]): Buffer => item(0x31, ...parts);
export const octets = (bytes: Uint8Array): Buffer => item(0x04, bytes);
export const text = (value: string): Buffer => item(0x0c, Buffer.from(value));
export const TRUE = item(0x01, Buffer.from([0xff]));

/**
 * A positive integer. The first byte must be from 0x01 to 0x7f, so that the encoding is minimal and has no
 * sign bit.
 */
export const integer = (bytes: Uint8Array): Buffer => item(0x02, bytes);

/** A bit string whose last `unused` bits are padding. */
export const bits = (bytes: Uint8Array, unused = 0): Buffer => item(0x03, Buffer.from([unused]), bytes);

/** Context-specific tags: implicit (`tagged`) and explicit (`around`). */
export const tagged = (number: number, content: Uint8Array): Buffer => item(0x80 | number, content);
export const around = (number: number, ...parts: readonly Buffer[]): Buffer => item(0xa0 | number, ...parts);

/** An object identifier, such as `2.5.4.3`. */
export function oid(name: string): Buffer {
  const [first = 0, second = 0, ...rest] = name.split('.').map(Number);
  return item(0x06, Buffer.from([first * 40 + second, ...rest.flatMap(base128)]));
}

/** Base-128 encoding, with the high bit set in every byte except the last. */
function base128(value: number): number[] {
  const bytes = [value & 0x7f];
  for (let rest = value >>> 7; rest > 0; rest >>>= 7) bytes.unshift((rest & 0x7f) | 0x80);
  return bytes;
}

/** A time with one-second resolution. Certificates use two-digit years before 2050 (RFC 5280, 4.1.2.5). */
export function time(at_ms: number): Buffer {
  const digits = `${new Date(at_ms).toISOString().replaceAll(/[-:T]|\..*/g, '')}Z`;
  return digits < '2050' ? item(0x17, Buffer.from(digits.slice(2))) : item(0x18, Buffer.from(digits));
}
