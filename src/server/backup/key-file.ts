import { decodeTextFile } from '../../common/text-file.js';

/** Far more than a key with its comments. */
export const MAX_KEY_FILE_BYTES = 64 * 1024;

/** Returns the text of a `--backup-key` file without its comments. */
export function secretInKeyFile(bytes: Buffer, path: string): string {
  const text = decodeTextFile(bytes, (fault) => new Error(`the backup key ${path} ${fault}`)).trim();
  // A key may itself start with "#", so the only line of a file is never a comment.
  return text.includes('\n') ? text.replace(/^\s*#.*$/gm, '').trim() : text;
}
