/** Decoding of configuration files, which may have been saved by any editor on any operating system. */

/**
 * Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF. For any
 * other encoding, it throws what `toError` makes of a text that completes the name of the file.
 */
export function decodeTextFile(bytes: Buffer, toError: (fault: string) => Error): string {
  try {
    return normalizeLines(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch {
    throw toError('is not UTF-8 text; save it as UTF-8');
  }
}

export function normalizeLines(text: string): string {
  return text
    .split(/\r\n?|\n/)
    .map((line) => line.trimEnd())
    .join('\n');
}
