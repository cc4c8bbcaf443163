import { readFileSync } from 'node:fs';
import tls from 'node:tls';

/** Locations of the system CA bundle: Debian and Alpine, Fedora, SUSE, and others. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** Newer Node.js versions can read the system trust store, even if it is not a file. */
interface Newer {
  readonly getCACertificates?: (type: 'system') => string[];
}

/**
 * Returns the CAs that this machine trusts, for credentials files that name none. Node.js by itself trusts
 * only its bundled CAs and `NODE_EXTRA_CA_CERTS`; both are included. `SSL_CERT_FILE` replaces the system
 * bundle, as in other tools.
 */
export function systemTrustedCAs(): string {
  const { SSL_CERT_FILE: named = '', NODE_EXTRA_CA_CERTS: extra = '' } = process.env;
  const others = [...readFirst([extra]), ...(named === '' ? system() : readFirst([named]))];
  // Node.js parses one long string in half the time that it needs for many short ones.
  return [...tls.rootCertificates, ...others].join('\n');
}

function system(): string[] {
  const { getCACertificates } = tls as Newer;
  return getCACertificates?.('system') ?? readFirst(BUNDLES);
}

/** Reads the first of these files that exists, if any. */
function readFirst(paths: readonly string[]): string[] {
  for (const path of paths) {
    try {
      if (path !== '') return [readFileSync(path, 'latin1')];
    } catch {
      // Each system has only one of the files.
    }
  }
  return [];
}
