import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createSecureContext, type ConnectionOptions, type SecureContext } from 'node:tls';
import { systemTrustedCAs } from './trusted-cas.js';
import { COMMON_NAME } from './certificate.js';
import { CERTIFICATES, credentialsFile, nameIn } from './credentials-file.js';
import { readKeyText } from './key-file.js';
import { KeyFileError, type Keyring } from './keyring.js';
import type { Role } from './roles.js';
import { KEY_PREFIX, TOKEN_PREFIX } from '../common/secrets.js';

/** The environment variable that names the credentials file if the command line does not. */
export const CLIENT_VARIABLE = 'PAXOSD_CLIENT';

/** Only TLS 1.3, regardless of the environment's defaults. */
const TLS_VERSION = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' } as const;

const TOKEN_LINE = new RegExp(`^token (${TOKEN_PREFIX}\\.[\\w.-]+)\\s*$`, 'm');
const KEY_LINE = new RegExp(`^\\s*${KEY_PREFIX}\\.`, 'm');

const WRONG_TIME: ReadonlySet<string> = new Set(['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID']);
/** Prefixes of the other Node.js error codes for an invalid certificate. */
const WRONG_CERTIFICATE = /^(CERT_|DEPTH_ZERO_|ERR_TLS_CERT_|SELF_SIGNED_|UNABLE_TO_)/;

/** A parsed credentials file (`credentialsFile`): the client's token and the CAs that it trusts. */
export class Credentials {
  /** Must be sent only in the first message of each connection. */
  readonly token: string;
  readonly #path: string;
  /** The server name to verify, if the nodes' certificates come from a custom CA. */
  readonly #name: string | undefined;
  readonly #context: SecureContext;
  /** TLS session tickets by node address. Resuming a session saves computation. */
  readonly #tickets = new Map<string, Buffer>();

  /** Throws a KeyFileError if the text is invalid. */
  constructor(text: string, path: string) {
    if (KEY_LINE.test(text)) {
      throw new KeyFileError(
        `${path} is a cluster key file, which is only for nodes; create a credentials file from it with "paxosd key client"`,
      );
    }
    const [, token] = TOKEN_LINE.exec(text) ?? [];
    const ca = text.match(CERTIFICATES);
    this.#name = nameIn(text);
    if (token === undefined || (ca === null && this.#name === undefined)) {
      throw new KeyFileError(
        `${path} is not a credentials file or is truncated: ` +
          'expected a "token …" line and certificates, as written by "paxosd key client"',
      );
    }
    this.token = token;
    this.#path = path;
    try {
      // `createSecureContext` silently ignores invalid certificates, so parse them first.
      for (const certificate of ca ?? []) new X509Certificate(certificate);
      this.#context = createSecureContext({ ca: ca ?? systemTrustedCAs(), ...TLS_VERSION });
    } catch (error) {
      throw new KeyFileError(`cannot parse the certificates in ${path}; copy the file again`, {
        cause: error,
      });
    }
  }

  /**
   * Connects to a node over TLS 1.3. `secureConnect` signals that the node is verified; earlier writes are
   * buffered until then.
   */
  connect(options: ConnectionOptions): Socket {
    const place = `${options.host} ${options.port}`;
    const session = this.#tickets.get(place);
    const socket = connect({
      ...options,
      ...(session && { session }),
      secureContext: this.#context,
      servername: this.#name ?? COMMON_NAME,
      // Overrides NODE_TLS_REJECT_UNAUTHORIZED.
      rejectUnauthorized: true,
    });
    socket.on('session', (ticket: Buffer) => this.#tickets.set(place, ticket));
    socket.setNoDelay(true);
    socket.cork();
    return socket.once('secureConnect', () => socket.uncork());
  }

  /** Returns the cause of a connection failure and its remedy; undefined if it is unrelated to TLS. */
  explain(error: Error & { readonly code?: unknown }): string | undefined {
    const code = typeof error.code === 'string' ? error.code : '';
    if (WRONG_TIME.has(code)) {
      return "the node's certificate is not valid at this machine's current time; check the clock";
    }
    if (WRONG_CERTIFICATE.test(code) && this.#name !== undefined) {
      return (
        `the node presented no certificate for ${this.#name} from a CA listed in ${this.#path}; start the node with --tls-cert and ` +
        '--tls-key, or create the credentials file without --name'
      );
    }
    if (WRONG_CERTIFICATE.test(code)) {
      return (
        `the node's certificate does not match ${this.#path}: ` +
        'that file belongs to another cluster or to a key that was rotated out'
      );
    }
    // A node without a key replies in plaintext or not at all.
    if (code.startsWith('ERR_SSL_') || error.message.includes('before secure TLS connection')) {
      return 'TLS handshake failed: the node has no cluster key and needs no credentials file, or the server is not a paxosd node';
    }
    return undefined;
  }
}

let default_credentials: Credentials | undefined;

/** Sets the credentials that this process uses instead of those of the environment, as for `--config`. */
export function setDefaultCredentials(credentials: Credentials | undefined): void {
  default_credentials = credentials;
}

/**
 * Reads the credentials file named by `path` or by the environment; undefined if neither names one. Rejects
 * with a KeyFileError.
 */
export async function readCredentials(path: string | undefined): Promise<Credentials | undefined> {
  if (path === undefined && default_credentials !== undefined) return default_credentials;
  const named = path ?? process.env[CLIENT_VARIABLE] ?? '';
  return named === '' ? undefined : new Credentials(await readKeyText(named), named);
}

/** Returns credentials for a process that has the cluster key itself. */
export function ownCredentials(keyring: Keyring, role: Role = 'read'): Credentials {
  return new Credentials(credentialsFile(keyring, { name: 'key', role, ends_s: 0 }), 'the key');
}
