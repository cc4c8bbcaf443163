import { authorityCertificate } from './certificate.js';
import type { Keyring } from './keyring.js';
import { makeToken, type Principal } from './token.js';

/** Matches each PEM certificate in a text. */
export const CERTIFICATES = /^-----BEGIN CERTIFICATE-----$[^-]*^-----END CERTIFICATE-----$/gm;

/** How a client verifies nodes whose certificates come from a CA other than the cluster's. */
export interface CustomAuthority {
  /** The server name that all nodes' certificates share. */
  readonly name: string;
  /** The CA certificates in PEM format. If empty, the client uses the CAs that its machine trusts. */
  readonly certificates: string;
}

/**
 * Returns the text of a credentials file: the token, followed by the CA certificate of every key. TLS
 * libraries accept the file unchanged as a CA file.
 */
export function credentialsFile(keyring: Keyring, principal: Principal, other?: CustomAuthority): string {
  const known =
    other === undefined
      ? keyring.keys.map(authorityCertificate).join('')
      : `name ${other.name}\n${other.certificates}`;
  return `token ${makeToken(keyring, principal)}\n${known}`;
}

/** Returns the server name in a credentials file; undefined for the default name. */
export function nameIn(text: string): string | undefined {
  return /^name ([\w.-]+)\s*$/m.exec(text)?.[1];
}

/** Whether `text` is a valid host name. Digits and dots alone are an IP address or a mistake. */
export function isHostName(text: string): boolean {
  return /^[a-z\d]([\w.-]{0,251}[a-z\d])?$/i.test(text) && !/^[\d.]+$/.test(text);
}
