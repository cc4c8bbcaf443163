import {
  createECDH,
  createHash,
  createPrivateKey,
  createSecretKey,
  hkdfSync,
  randomBytes,
} from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { around, bits, integer, octets, oid, sequence } from './der.js';
import { KEY_PREFIX } from '../common/secrets.js';

/**
 * The subkeys of a cluster key. Each is derived independently from the secret, so none reveals another. They
 * are `KeyObject`s, whose bytes are stored outside the heap and appear in no log or heap snapshot.
 */
export interface ClusterKey {
  /** A prefix of the secret's hash. It is not confidential. */
  readonly name: string;
  /** The pre-shared key with which agents authenticate each other. */
  readonly peers: KeyObject;
  /** The private key of the cluster's CA. */
  readonly authority: KeyObject;
  /** The key that signs client tokens. */
  readonly tokens: KeyObject;
}

const SECRET_BYTES = 32;
const NAME_LENGTH = 8;
const LINE = new RegExp(`^${KEY_PREFIX}\\.([0-9a-f]{${NAME_LENGTH}})\\.([\\w-]{43})$`);

/** The curve P-256 and its order. */
const CURVE = { name: 'prime256v1', oid: '1.2.840.10045.3.1.7' };
const CURVE_ORDER = 0xffffffff_00000000_ffffffff_ffffffff_bce6faad_a7179e84_f3b9cac2_fc632551n;

/** Generates a key and returns its line for a key file. */
export function newKeyLine(): string {
  return lineOf(randomBytes(SECRET_BYTES));
}

function lineOf(secret: Buffer): string {
  const name = createHash('sha256').update(secret).digest('hex').slice(0, NAME_LENGTH);
  return `${KEY_PREFIX}.${name}.${secret.toString('base64url')}`;
}

/** Parses a key line; undefined if it is malformed or altered. */
export function readKeyLine(line: string): ClusterKey | undefined {
  const [, name = '', written = ''] = LINE.exec(line) ?? [];
  const secret = Buffer.from(written, 'base64url');
  if (secret.length !== SECRET_BYTES || lineOf(secret) !== line) return undefined;
  const part = (purpose: string, bytes: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, '', `paxosd ${purpose}`, bytes));
  return {
    name,
    peers: createSecretKey(part('peers', 32)),
    // More bytes than the curve's order needs, to avoid modulo bias.
    authority: privateKeyFrom(part('authority', 48)),
    tokens: createSecretKey(part('tokens', 32)),
  };
}

/** Derives a private key on the curve deterministically from `bytes` (RFC 5915). */
function privateKeyFrom(bytes: Buffer): KeyObject {
  const number = (BigInt(`0x${bytes.toString('hex')}`) % (CURVE_ORDER - 1n)) + 1n;
  const curve = createECDH(CURVE.name);
  const own = Buffer.from(number.toString(16).padStart(64, '0'), 'hex');
  curve.setPrivateKey(own);
  const parts = [
    integer(Buffer.from([1])),
    octets(own),
    around(0, oid(CURVE.oid)),
    around(1, bits(curve.getPublicKey())),
  ];
  return createPrivateKey({ key: sequence(...parts), format: 'der', type: 'sec1' });
}
