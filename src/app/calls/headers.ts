import { validateHeaderName, validateHeaderValue } from 'node:http';
import { describeError } from '../../common/errors.js';
import { readLimitedFile } from '../../common/limited-file.js';
import { decodeTextFile } from '../../common/text-file.js';

/** Servers accept no larger head. The file is parsed for each call. */
const MAX_FILE_BYTES = 64 * 1024;

/** Headers that paxosd derives from the URL, the value and the call. They cannot be overridden. */
const OWN = new Set([
  'connection',
  'content-length',
  'host',
  'idempotency-key',
  'transfer-encoding',
  'upgrade',
]);

/** Header values by name; a repeated header has several. */
export type Headers = Readonly<Record<string, readonly string[]>>;

/**
 * Reads a file with one `Name: value` per line. Because it may contain secrets, errors cite the line number
 * and never the value. Rejects with an Error.
 *
 * A file without headers only causes a warning: it is read again for each call, so it may be filled later.
 */
export async function readHeaders(file: string, warn?: (text: string) => void): Promise<Headers> {
  const bytes = await readLimitedFile(file, MAX_FILE_BYTES).catch((error: unknown) => {
    throw new Error(`--headers: cannot read the file: ${describeError(error)}`);
  });
  const text = decodeTextFile(bytes, (fault) => new Error(`--headers: ${file} ${fault}`));
  const headers = new Map<string, string[]>();
  for (const [i, line] of text.split('\n').entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const [, name = '', value = ''] = /^([^:\s]+):(.*)$/.exec(line) ?? [];
    const fault = faultOf(name, value.trim());
    if (fault !== undefined) throw new Error(`--headers: ${file}, line ${i + 1}: ${fault}`);
    const values = headers.get(name.toLowerCase()) ?? [];
    values.push(value.trim());
    headers.set(name.toLowerCase(), values);
  }
  if (headers.size === 0) {
    warn?.(
      `--headers: ${file} contains no headers, so none are added to the request; add "Name: value" lines`,
    );
  }
  return Object.fromEntries(headers);
}

function faultOf(name: string, value: string): string | undefined {
  if (OWN.has(name.toLowerCase())) return `${name} is set by paxosd; remove the line`;
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return undefined;
  } catch {
    return 'invalid header; expected "Name: value" in Latin-1';
  }
}
