/** Maps the `Idempotency-Key` header to the id and number under which the cluster executes a request once. */
import { hash } from 'node:crypto';
import { CLIENT_IDS_PER_ROUND } from '../../../core/types/message.js';
import { refused, type Refused } from './outcome.js';

/** Identifies a request by its id and number (spec.md, "Sessions" and "Keyed requests"). */
export interface Key {
  readonly id: number;
  readonly no: number;
  /** The client's key, if the id and the number are its hash. Otherwise the id is a session. */
  readonly text?: string;
}

/** Room for a UUID with a prefix. A response repeats the key twice. */
export const MAX_KEY_LENGTH = 255;

const INVALID_KEY = refused(
  400,
  'malformed',
  `idempotency-key: expected 1 to ${MAX_KEY_LENGTH} printable ASCII characters, such as a UUID`,
);

/**
 * Parses a key. Enclosing quotes are ignored, because some libraries add them. `credential` is the name in the
 * client's token.
 */
export function readKey(header: string, credential: string | undefined): Key | Refused {
  const is_quoted = header.length > 1 && header.startsWith('"') && header.endsWith('"');
  const text = is_quoted ? header.slice(1, -1) : header;
  if (text.length > MAX_KEY_LENGTH || !/^[ -~]+$/.test(text)) return INVALID_KEY;
  return sessionKey(text) ?? hashedKey(text, credential);
}

function sessionKey(text: string): Key | undefined {
  const [, id, no] = /^([1-9]\d{0,15}):([1-9]\d{0,15})$/.exec(text) ?? [];
  const key = { id: Number(id), no: Number(no) };
  return Number.isSafeInteger(key.id) && key.no < Number.MAX_SAFE_INTEGER ? key : undefined;
}

/**
 * All nodes and releases must derive the same numbers. Both are positive and below 10^15, as the byte templates
 * of `src/wire/bytes` require.
 */
function hashedKey(text: string, credential = ''): Key {
  const digest = hash('sha256', JSON.stringify([credential, text]), 'buffer');
  const id = (digest.readUInt32BE(0) + 1) * CLIENT_IDS_PER_ROUND;
  return { id, no: digest.readUIntBE(4, 6) + 1, text };
}
