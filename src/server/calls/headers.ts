import { readFile } from 'node:fs/promises';
import { validateHeaderName, validateHeaderValue } from 'node:http';

/** What follows from the URL, the value and the call; to say it again could only contradict. */
const OWN = new Set([
  'connection',
  'content-length',
  'host',
  'idempotency-key',
  'transfer-encoding',
  'upgrade',
]);

/** Headers by name; of one that is repeated, all values. */
export type Headers = Readonly<Record<string, readonly string[]>>;

/**
 * Reads a file of headers, one `Name: value` a line. It may hold secrets: so what is wrong is said by the number of the line, and
 * nothing of the line is repeated. Rejects with an Error.
 */
export async function readHeaders(file: string): Promise<Headers> {
  const text = await readFile(file, 'utf8').catch((error: unknown) => {
    throw new Error(`--headers: can't be read: ${error instanceof Error ? error.message : String(error)}`);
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
    return 'this is no header; write "Name: value", in letters of Latin-1';
  }
}
