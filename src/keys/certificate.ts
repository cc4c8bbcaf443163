import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  type KeyObject,
} from 'node:crypto';
import { isIP } from 'node:net';
import { addressBytes } from '../common/address-bytes.js';
import type { ClusterKey } from './cluster-key.js';
import { around, bits, integer, octets, oid, sequence, set, tagged, text, time, TRUE } from './der.js';

/** A node's server certificate and private key in PEM format. They are kept in memory only. */
export interface NodeCertificate {
  readonly cert: string;
  readonly key: string;
  readonly made_ms: number;
}

/** The server name that paxosd clients verify, regardless of the node's address. */
export const COMMON_NAME = 'paxosd';

const DAY_MS = 24 * 3_600_000;
/** Certificates are backdated by this much, to tolerate slow client clocks. */
const VALID_BEFORE_MS = 30 * DAY_MS;
const VALID_MS = 395 * DAY_MS;
const RENEW_MS = 30 * DAY_MS;

/** The CA is valid as long as its key, so its validity is unbounded (RFC 5280, 4.1.2.5). */
const ALWAYS = sequence(time(Date.UTC(2000, 0)), time(Date.UTC(9999, 11, 31, 23, 59, 59)));

const ECDSA_WITH_SHA256 = sequence(oid('1.2.840.10045.4.3.2'));
const SIGNS_CERTIFICATES = bits(Buffer.from([0b0000_0110]), 1);
const SIGNS_HANDSHAKES = bits(Buffer.from([0b1000_0000]), 7);
const SERVER = oid('1.3.6.1.5.5.7.3.1');

/**
 * Returns the cluster's CA certificate in PEM format. Certificates generated from the same key are
 * interchangeable.
 */
export function authorityCertificate({ name, authority }: ClusterKey): string {
  const own = createPublicKey(authority);
  return certify({
    serial: keyIdOf(own),
    issuer: authorityName(name),
    subject: authorityName(name),
    valid: ALWAYS,
    key: own,
    signer: authority,
    extensions: [
      extension('2.5.29.19', sequence(TRUE), 'critical'),
      extension('2.5.29.15', SIGNS_CERTIFICATES, 'critical'),
      extension('2.5.29.14', octets(keyIdOf(own))),
    ],
  });
}

/**
 * Issues a node certificate with a new private key. `names` are the node's host names and addresses in
 * addition to the local ones. Sign with the oldest key of the keyring, which all clients trust during a key
 * rotation.
 */
export function nodeCertificate(
  { name, authority }: ClusterKey,
  names: readonly string[],
  now_ms: number,
): NodeCertificate {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const all = new Set([COMMON_NAME, 'localhost', '127.0.0.1', ...names]);
  const from_ms = now_ms - VALID_BEFORE_MS;
  const cert = certify({
    serial: randomBytes(16),
    issuer: authorityName(name),
    subject: nameOf(COMMON_NAME),
    valid: sequence(time(from_ms), time(from_ms + VALID_MS)),
    key: publicKey,
    signer: authority,
    extensions: [
      extension('2.5.29.17', sequence(...[...all].map(alternative))),
      extension('2.5.29.15', SIGNS_HANDSHAKES, 'critical'),
      extension('2.5.29.37', sequence(SERVER)),
      extension('2.5.29.35', sequence(tagged(0, keyIdOf(createPublicKey(authority))))),
    ],
  });
  return { cert, key: privateKey.export({ type: 'pkcs8', format: 'pem' }), made_ms: now_ms };
}

/** Whether the certificate needs renewal: after a month, or if the clock was set back. */
export function isDue({ made_ms }: NodeCertificate, now_ms: number): boolean {
  return now_ms < made_ms || now_ms >= made_ms + RENEW_MS;
}

interface Certificate {
  readonly serial: Buffer;
  readonly issuer: Buffer;
  readonly subject: Buffer;
  readonly valid: Buffer;
  /** The subject's public key. */
  readonly key: KeyObject;
  /** The issuer's private key. */
  readonly signer: KeyObject;
  readonly extensions: readonly Buffer[];
}

function certify({ serial, issuer, subject, valid, key, signer, extensions }: Certificate): string {
  const version = around(0, integer(Buffer.from([2])));
  // The leading 1 keeps the serial number positive and minimally encoded.
  const number = integer(Buffer.concat([Buffer.from([1]), serial.subarray(0, 16)]));
  const owner = key.export({ type: 'spki', format: 'der' });
  const body = sequence(
    version,
    number,
    ECDSA_WITH_SHA256,
    issuer,
    valid,
    subject,
    owner,
    around(3, sequence(...extensions)),
  );
  const all = sequence(body, ECDSA_WITH_SHA256, bits(sign('sha256', body, signer)));
  const lines = all.toString('base64').replaceAll(/.{64}/g, '$&\n').trimEnd();
  return `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
}

function nameOf(common_name: string): Buffer {
  return sequence(set(sequence(oid('2.5.4.3'), text(common_name))));
}

function authorityName(key_name: string): Buffer {
  return nameOf(`paxosd cluster ${key_name}`);
}

function extension(name: string, value: Buffer, critical?: 'critical'): Buffer {
  return sequence(oid(name), ...(critical === undefined ? [] : [TRUE]), octets(value));
}

/** A key identifier may be any value that is stable for the key (RFC 5280, 4.2.1.2). */
function keyIdOf(key: KeyObject): Buffer {
  return createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest()
    .subarray(0, 20);
}

/** Encodes a host name or IP address as a subject alternative name. */
function alternative(name: string): Buffer {
  return isIP(name) === 0 ? tagged(2, Buffer.from(name)) : tagged(7, addressBytes(name));
}
