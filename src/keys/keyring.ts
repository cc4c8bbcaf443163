import { newKeyLine, readKeyLine, type ClusterKey } from './cluster-key.js';
import { KEY_PREFIX } from '../common/secrets.js';

/**
 * An unusable key or credentials file. The message gives the path, cause and remedy, and never the file's
 * content.
 */
export class KeyFileError extends Error {
  override readonly name = 'KeyFileError';
}

/** The content of a key file. */
export interface Keyring {
  /** Newest first. During a rotation there are two keys, and both are valid. */
  readonly keys: readonly [ClusterKey, ...ClusterKey[]];
  /** Client names whose tokens are revoked. */
  readonly revoked: ReadonlySet<string>;
}

/** Whether `text` is a valid client name. */
export function isName(text: string): boolean {
  return /^[\w-]{1,64}$/.test(text);
}

/**
 * Parses a key file: one line per key, one per revoked name, and comment lines that start with `#`. Throws a
 * KeyFileError.
 */
export function parseKeyring(text: string, path: string): Keyring {
  const keys: ClusterKey[] = [];
  const revoked = new Set<string>();
  for (const [index, line] of linesOf(text).entries()) {
    const refuse = (what: string): KeyFileError => new KeyFileError(`${path}, line ${index + 1}: ${what}`);
    const [word, name = '', ...rest] = line.split(/\s+/);
    if (line === '' || line.startsWith('#')) continue;
    if (isKeyLine(line)) {
      const key = readKeyLine(line);
      if (key === undefined) throw refuse('the key is altered or truncated; copy the file again');
      if (keys.some((other) => other.name === key.name)) throw refuse(`duplicate key ${key.name}`);
      keys.push(key);
    } else if (word === 'revoked' && isName(name) && rest.length === 0) revoked.add(name);
    else throw refuse('expected a key or "revoked NAME"');
  }
  const [newest, ...older] = keys;
  if (newest === undefined) {
    throw new KeyFileError(`${path} contains no key; create a key file with "paxosd key new FILE"`);
  }
  return { keys: [newest, ...older], revoked };
}

/** Prepends a new key to the text of a key file. */
export function withNewKey(text: string): string {
  return `${newKeyLine()}\n${text}`;
}

/** Appends a revocation to the text of a key file. */
export function withRevoked(text: string, name: string): string {
  return `${text.replace(/\n*$/, '\n')}revoked ${name}\n`;
}

/** Removes all keys except the newest from the text of a key file. */
export function withNewestKey(text: string): string {
  const lines = linesOf(text);
  const newest = lines.findIndex(isKeyLine);
  return lines.filter((line, index) => index === newest || !isKeyLine(line)).join('\n');
}

function linesOf(text: string): string[] {
  return text.split('\n').map((line) => line.trim());
}

function isKeyLine(line: string): boolean {
  return line.startsWith(KEY_PREFIX);
}
