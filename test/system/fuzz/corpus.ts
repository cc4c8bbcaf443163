import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../support/process.js';

/** Holds previously failing cases, in one directory per target, and `json.txt`. */
export const CORPUS = `${PROJECT}test/system/fuzz/corpus`;

const EXAMPLES = `${PROJECT}schema/examples`;

/** A JSON text and its classification under RFC 8259. */
export interface JsonCase {
  /** `y`: valid. `n`: invalid. `i`: valid, but beyond limits that a parser may set. */
  readonly verdict: 'y' | 'n' | 'i';
  readonly name: string;
  readonly bytes: Buffer;
}

/**
 * Decodes a text of `json.txt`, in which `\xNN` is a byte and `
 * `, `\r`, `\t` and `\\` are the usual escapes.
 */
function unescape(text: string): Buffer {
  const latin1 = Buffer.from(text, 'utf8')
    .toString('latin1')
    .replace(/\\(?:x([0-9a-f]{2})|([nrt\\]))/g, (_all, hex?: string, letter = '') =>
      hex === undefined
        ? ({ n: '\n', r: '\r', t: '\t', '\\': '\\' }[String(letter)] ?? '')
        : String.fromCharCode(parseInt(hex, 16)),
    );
  return Buffer.from(latin1, 'latin1');
}

/** Reads the cases in `json.txt`. */
export function jsonCases(): JsonCase[] {
  return readFileSync(join(CORPUS, 'json.txt'), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      const [verdict = '', name = '', ...text] = line.split('\t');
      if (!/^[yni]$/.test(verdict)) throw new Error(`json.txt: no verdict in "${line}"`);
      return { verdict: verdict as JsonCase['verdict'], name, bytes: unescape(text.join('\t')) };
    });
}

/** Returns the stored regression cases of a target. */
export function storedCases(target: string): { name: string; bytes: Buffer }[] {
  const directory = join(CORPUS, target);
  let names: string[];
  try {
    names = readdirSync(directory);
  } catch {
    return [];
  }
  return names.sort().map((name) => ({ name, bytes: readFileSync(join(directory, name)) }));
}

/** Stores a failing case as a regression test, and returns its path. */
export function storeCase(target: string, bytes: Buffer, corpus = CORPUS): string {
  const name = createHash('sha256').update(bytes).digest('hex').slice(0, 16);
  const file = join(corpus, target, `${name}.bin`);
  mkdirSync(join(corpus, target), { recursive: true });
  writeFileSync(file, bytes);
  return file;
}

/** Returns the valid and invalid schema examples. */
export function exampleTexts(kinds: readonly ('valid' | 'invalid')[] = ['valid', 'invalid']): Buffer[] {
  return readdirSync(EXAMPLES).flatMap((type) =>
    kinds.flatMap((kind) => {
      const directory = join(EXAMPLES, type, kind);
      return readdirSync(directory).map((name) => {
        const text = readFileSync(join(directory, name), 'utf8');
        return Buffer.from(text.trim());
      });
    }),
  );
}

/** Returns the seed inputs of a target that reads messages. */
export function seedsFor(target: string): Buffer[] {
  const embedded = jsonCases().map(({ bytes }) =>
    Buffer.concat([Buffer.from('{"type":7,"request":{"no":1,"value":'), bytes, Buffer.from('}}')]),
  );
  return [...exampleTexts(), ...embedded, ...storedCases(target).map(({ bytes }) => bytes)];
}
