import { createHmac, timingSafeEqual } from 'node:crypto';
import type { ClusterKey } from './cluster-key.js';
import { isName, type Keyring } from './keyring.js';
import { ROLES, type Role } from './roles.js';
import { TOKEN_PREFIX } from '../common/secrets.js';

/** The identity and permissions that a token grants. */
export interface Principal {
  readonly name: string;
  readonly role: Role;
  /** The expiry time in seconds since 1970; 0 means never. */
  readonly ends_s: number;
}

/** The content of a token with a valid signature. */
export interface Token extends Principal {
  readonly key_name: string;
}

/** A verified token, or the rejection reason to send to the client. */
export type TokenResult =
  | { readonly ok: true; readonly token: Token }
  | { readonly ok: false; readonly text: string };

const MAC_BYTES = 16;
const TOKEN = new RegExp(
  `^(${TOKEN_PREFIX}\\.([a-z]+)\\.([\\w-]+)\\.(0|[1-9]\\d{0,11})\\.([0-9a-f]{8}))\\.([\\w-]+)$`,
);

/** Issues a token signed with the newest key. Tokens are self-contained, so the cluster stores nothing. */
export function makeToken({ keys: [newest], revoked }: Keyring, { name, role, ends_s }: Principal): string {
  if (!isName(name)) throw new RangeError('invalid client name: use up to 64 letters, digits, - and _');
  if (revoked.has(name)) throw new RangeError(`"${name}" is revoked in the key file; use another name`);
  const payload = `${TOKEN_PREFIX}.${role}.${name}.${ends_s}.${newest.name}`;
  return `${payload}.${sign(newest, payload)}`;
}

/** Parses and verifies a token that a client presented. */
export function readToken(keyring: Keyring, presented: string, now_ms: number): TokenResult {
  const [, payload = '', word = '', name = '', end = '', key_name = '', signature = ''] =
    TOKEN.exec(presented) ?? [];
  if (payload === '') return refuse('the token is malformed or truncated; copy it again');
  const key = keyring.keys.find((one) => one.name === key_name);
  if (key === undefined) return refuse(withoutKey(key_name));
  if (!isSame(signature, sign(key, payload))) {
    return refuse('the token has an invalid signature, so it was altered or mistyped; copy it again');
  }
  const role = ROLES.find((one) => one === word);
  if (role === undefined) return refuse(`this release does not support the role "${word}"`);
  const token = { name, role, ends_s: Number(end), key_name };
  const text = tokenRejectionReason(token, keyring, now_ms);
  return text === undefined ? { ok: true, token } : refuse(text);
}

/**
 * Returns the reason why a previously verified token is no longer valid; undefined if it still is. Call it
 * again whenever the keyring changes.
 */
export function tokenRejectionReason(
  token: Token,
  { keys, revoked }: Keyring,
  now_ms: number,
): string | undefined {
  const { name, ends_s, key_name } = token;
  if (!keys.some((key) => key.name === key_name)) return withoutKey(key_name);
  if (revoked.has(name)) return `the token of "${name}" was revoked`;
  if (ends_s === 0 || now_ms < ends_s * 1000) return undefined;
  return `the token of "${name}" expired on ${new Date(ends_s * 1000).toISOString().slice(0, 10)}`;
}

function withoutKey(name: string): string {
  return `the token was signed with the key ${name}, which this cluster does not accept or has rotated out; request a new token`;
}

function sign({ tokens }: ClusterKey, payload: string): string {
  return createHmac('sha256', tokens).update(payload).digest().subarray(0, MAC_BYTES).toString('base64url');
}

/**
 * Constant-time comparison. It compares the encoded strings, because different final base64 characters can
 * decode to the same bytes.
 */
function isSame(presented: string, right: string): boolean {
  return presented.length === right.length && timingSafeEqual(Buffer.from(presented), Buffer.from(right));
}

function refuse(text: string): TokenResult {
  return { ok: false, text };
}
