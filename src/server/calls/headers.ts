import { readFile } from 'node:fs/promises';
import { validateHeaderName, validateHeaderValue } from 'node:http';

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
 */
export async function readHeaders(file: string): Promise<Headers> {
  const text = await readFile(file, 'utf8').catch((error: unknown) => {
    throw new Error(
      `--headers: cannot read the file: ${error instanceof Error ? error.message : String(error)}`,
    );
  });
  const headers = new Map<string, string[]>();
  for (const [i, line] of text.split(/\r?\n/).entries()) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    const [, name = '', value = ''] = /^([^:\s]+):(.*)$/.exec(line) ?? [];
    const fault = faultOf(name, value.trim());
    if (fault !== undefined) throw new Error(`--headers: ${file}, line ${i + 1}: ${fault}`);
    headers.set(name.toLowerCase(), [...(headers.get(name.toLowerCase()) ?? []), value.trim()]);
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
