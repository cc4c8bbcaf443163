/** The forms in which editors and other operating systems save a text file without changing its content. */
export function textVariants(text: string): Record<string, string> {
  let line = 0;
  return {
    CRLF: text.replaceAll('\n', '\r\n'),
    CR: text.replaceAll('\n', '\r'),
    'mixed line endings': text.replaceAll('\n', () => ['\r\n', '\n', '\r'][line++ % 3]!),
    'trailing whitespace': text.replaceAll('\n', ' \t \n'),
    'byte-order mark': `\ufeff${text}`,
    'all of these, without a final newline': `\ufeff${text.trimEnd().replaceAll('\n', ' \r\n')} `,
  };
}

/** The text in UTF-16, which Windows PowerShell 5 writes for `command > file`. */
export function utf16Variants(text: string): Record<string, Buffer> {
  const littleEndian = (content: string): Buffer => Buffer.from(content, 'utf16le');
  return {
    'UTF-16LE': littleEndian(`\ufeff${text}`),
    'UTF-16BE': littleEndian(`\ufeff${text}`).swap16(),
  };
}
