/** Decoding of configuration files, which may have been saved by any editor on any operating system. */

/** Completes a message that starts with the path of a file. */
export const UTF16_ERROR = 'is encoded as UTF-16; save it as UTF-8';

/** Whether a file starts with a UTF-16 byte-order mark, or with an ASCII character in UTF-16. */
export function isUtf16(bytes: Buffer): boolean {
  return /^(fffe|feff|00(?!00)..|(?!00)..00)$/.test(bytes.toString('hex', 0, 2));
}

/** Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF. */
export function decodeTextFile(bytes: Buffer): string {
  const lines = new TextDecoder().decode(bytes).split(/\r\n?|\n/);
  return lines.map((line) => line.trimEnd()).join('\n');
}
