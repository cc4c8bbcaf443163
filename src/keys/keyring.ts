import { newKeyLine, readKeyLine, type ClusterKey } from './cluster-key.js';
import { KEY_MARK } from '../common/secrets.js';

/** A key file that can't be used; the message says what, where, and what to do, and never what is in the file. */
export class KeyFileError extends Error {
  override readonly name = 'KeyFileError';
}

/** What a key file says. */
export interface Keyring {
  /** The newest first. While one is exchanged for another there are two, and both count. */
  readonly keys: readonly [ClusterKey, ...ClusterKey[]];
  /** Names whose tokens don't count any more. */
  readonly revoked: ReadonlySet<string>;
}

/** Whether a client can be called so. */
export function isName(text: string): boolean {
  return /^[\w-]{1,64}$/.test(text);
}

/**
 * Reads the text of a key file: a line for each key, one for each revoked name, and comments behind `#`. Throws a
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
      if (key === undefined) throw refuse('this key was changed or cut off; copy the file again');
      if (keys.some((other) => other.name === key.name))
        throw refuse(`the key ${key.name} stands there twice`);
      keys.push(key);
    } else if (word === 'revoked' && isName(name) && rest.length === 0) revoked.add(name);
    else throw refuse('this is neither a key nor "revoked NAME"');
  }
  const [newest, ...older] = keys;
  if (newest === undefined)
    throw new KeyFileError(`${path} holds no key; "paxosd key new FILE" makes a file with one`);
  return { keys: [newest, ...older], revoked };
}

/** The text of a key file with a new key in front. */
export function withNewKey(text: string): string {
  return `${newKeyLine()}\n${text}`;
}

/** The text of a key file in which a name is revoked, too. */
export function withRevoked(text: string, name: string): string {
  return `${text.replace(/\n*$/, '\n')}revoked ${name}\n`;
}

/** The text of a key file with the newest of its keys only. */
export function withNewestKey(text: string): string {
  const lines = linesOf(text);
  const newest = lines.findIndex(isKeyLine);
  return lines.filter((line, index) => index === newest || !isKeyLine(line)).join('\n');
}

function linesOf(text: string): string[] {
  return text.split('\n').map((line) => line.trim());
}

function isKeyLine(line: string): boolean {
  return line.startsWith(KEY_MARK);
}
