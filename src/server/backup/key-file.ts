import { decodeTextFile } from '../../common/text-file.js';

/** Returns the text of a `--backup-key` file without its comments. */
export function secretInKeyFile(bytes: Buffer): string {
  const text = decodeTextFile(bytes).trim();
  // A key may itself start with "#", so the only line of a file is never a comment.
  return text.includes('\n') ? text.replace(/^\s*#.*$/gm, '').trim() : text;
}
