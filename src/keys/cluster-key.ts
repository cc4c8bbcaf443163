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
import { KEY_MARK } from '../common/secrets.js';

/**
 * What a cluster's key is good for. Each part is made of the key's secret by itself, so that none tells anything about the
 * others. All are `KeyObject`s: their bytes lie outside of the heap, and no log or snapshot of it shows them.
 */
export interface ClusterKey {
  /** The beginning of the secret's hash. It may be shown to anybody. */
  readonly name: string;
  /** By which agents know each other. */
  readonly peers: KeyObject;
  /** With which the cluster's authority signs certificates. */
  readonly authority: KeyObject;
  /** With which the tokens of clients are signed. */
  readonly tokens: KeyObject;
}

const SECRET_BYTES = 32;
const NAME_LENGTH = 8;
const LINE = new RegExp(`^${KEY_MARK}\\.([0-9a-f]{${NAME_LENGTH}})\\.([\\w-]{43})$`);

/** The curve P-256, and the number of its points. */
const CURVE = { name: 'prime256v1', oid: '1.2.840.10045.3.1.7' };
const POINTS = 0xffffffff_00000000_ffffffff_ffffffff_bce6faad_a7179e84_f3b9cac2_fc632551n;

/** A new key, as the line that holds it. */
export function newKeyLine(): string {
  return lineOf(randomBytes(SECRET_BYTES));
}

function lineOf(secret: Buffer): string {
  const name = createHash('sha256').update(secret).digest('hex').slice(0, NAME_LENGTH);
  return `${KEY_MARK}.${name}.${secret.toString('base64url')}`;
}

/** The key in a line; undefined if the line was not copied to the letter. */
export function readKeyLine(line: string): ClusterKey | undefined {
  const [, name = '', written = ''] = LINE.exec(line) ?? [];
  const secret = Buffer.from(written, 'base64url');
  if (secret.length !== SECRET_BYTES || lineOf(secret) !== line) return undefined;
  const part = (purpose: string, bytes: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, '', `paxosd ${purpose}`, bytes));
  return {
    name,
    peers: createSecretKey(part('peers', 32)),
    // More bytes than the curve has, or some of its numbers would come up more often than others.
    authority: privateKeyFrom(part('authority', 48)),
    tokens: createSecretKey(part('tokens', 32)),
  };
}

/** The private key on the curve that these bytes choose, always the same one (RFC 5915). */
function privateKeyFrom(bytes: Buffer): KeyObject {
  const number = (BigInt(`0x${bytes.toString('hex')}`) % (POINTS - 1n)) + 1n;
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
