import { readFileSync } from 'node:fs';
import tls from 'node:tls';

/** Locations of the system CA bundle on Debian and Alpine, Fedora, SUSE and other systems. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** Newer versions of Node.js can read the system trust store, even if it is not a file. */
interface Newer {
  readonly getCACertificates?: (type: 'system') => string[];
}

/**
 * Returns the CA certificates for a client file that contains none: those bundled with Node.js, those in
 * `NODE_EXTRA_CA_CERTS`, and the system trust store, which `SSL_CERT_FILE` overrides.
 */
export function systemAuthorities(): string {
  const { SSL_CERT_FILE: named = '', NODE_EXTRA_CA_CERTS: extra = '' } = process.env;
  const others = [...readFirst([extra]), ...(named === '' ? system() : readFirst([named]))];
  // Node.js parses one concatenated string in half the time of an array.
  return [...tls.rootCertificates, ...others].join('\n');
}

function system(): string[] {
  const { getCACertificates } = tls as Newer;
  return getCACertificates?.('system') ?? readFirst(BUNDLES);
}

/** Returns the content of the first readable file, if any. */
function readFirst(paths: readonly string[]): string[] {
  for (const path of paths) {
    try {
      if (path !== '') return [readFileSync(path, 'latin1')];
    } catch {
      // Try the next location.
    }
  }
  return [];
}
