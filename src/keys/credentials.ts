import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createSecureContext, type ConnectionOptions, type SecureContext } from 'node:tls';
import { trustedHere } from './authorities.js';
import { COMMON_NAME } from './certificate.js';
import { CERTIFICATES, clientFile, nameIn } from './client-file.js';
import { readKeyText } from './key-file.js';
import { KeyFileError, type Keyring } from './keyring.js';
import { KEY_MARK, TOKEN_MARK } from '../common/secrets.js';

/** The environment names a client file where a command doesn't. */
export const CLIENT_VARIABLE = 'PAXOSD_CLIENT';

/** The newest one only, whatever the environment allows. */
const TLS_VERSION = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' } as const;

const TOKEN_LINE = new RegExp(`^token (${TOKEN_MARK}\\.[\\w.-]+)\\s*$`, 'm');
const KEY_LINE = new RegExp(`^\\s*${KEY_MARK}\\.`, 'm');

const WRONG_TIME: ReadonlySet<string> = new Set(['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID']);
/** What else is wrong with a certificate, by the beginnings of the platform's codes. */
const WRONG_CERTIFICATE = /^(CERT_|DEPTH_ZERO_|ERR_TLS_CERT_|SELF_SIGNED_|UNABLE_TO_)/;

/** The contents of a client file (`clientFile`), ready to be used: the client's token, and what it knows the nodes by. */
export class Credentials {
  /** To stand in the first message of each connection, and nowhere else. */
  readonly token: string;
  readonly #path: string;
  /** By which name nodes prove themselves, if their certificates are of another authority. */
  readonly #name: string | undefined;
  readonly #context: SecureContext;
  /** What nodes have given, by their addresses: who comes back with it has less to compute. */
  readonly #tickets = new Map<string, Buffer>();

  /** Throws a KeyFileError if the text is of no use. */
  constructor(text: string, path: string) {
    if (KEY_LINE.test(text))
      throw new KeyFileError(
        `${path} holds the key of a cluster, which is for nodes; "paxosd key client" makes a client file of it`,
      );
    const [, token] = TOKEN_LINE.exec(text) ?? [];
    const ca = text.match(CERTIFICATES);
    this.#name = nameIn(text);
    if (token === undefined || (ca === null && this.#name === undefined))
      throw new KeyFileError(
        `${path} is no client file, or was cut off: "paxosd key client" writes a line "token …" and certificates`,
      );
    this.token = token;
    this.#path = path;
    try {
      // The platform passes over what it can't read.
      for (const certificate of ca ?? []) new X509Certificate(certificate);
      this.#context = createSecureContext({ ca: ca ?? trustedHere(), ...TLS_VERSION });
    } catch (error) {
      throw new KeyFileError(`the certificates in ${path} can't be read; copy the file again`, {
        cause: error,
      });
    }
  }

  /**
   * Connects to a node over TLS 1.3. `secureConnect` tells that it has proved to be of the cluster; what is written before that
   * waits.
   */
  connect(options: ConnectionOptions): Socket {
    const place = `${options.host} ${options.port}`;
    const session = this.#tickets.get(place);
    const socket = connect({
      ...options,
      ...(session && { session }),
      secureContext: this.#context,
      servername: this.#name ?? COMMON_NAME,
      // Whatever the environment says.
      rejectUnauthorized: true,
    });
    socket.on('session', (ticket: Buffer) => this.#tickets.set(place, ticket));
    socket.setNoDelay(true);
    socket.cork();
    return socket.once('secureConnect', () => socket.uncork());
  }

  /** Why a connection has failed, and what to do; undefined if that has nothing to do with keys. */
  explain(error: Error & { readonly code?: unknown }): string | undefined {
    const code = typeof error.code === 'string' ? error.code : '';
    if (WRONG_TIME.has(code))
      return "its certificate doesn't hold at the time of this machine; set the clock";
    if (WRONG_CERTIFICATE.test(code) && this.#name !== undefined)
      return (
        `it shows no certificate for ${this.#name} by an authority that ${this.#path} names: start the node with --tls-cert and ` +
        '--tls-key, or make the client file without --name'
      );
    if (WRONG_CERTIFICATE.test(code))
      return `its certificate doesn't fit ${this.#path}: that file is of another cluster, or of a key that was exchanged`;
    // A node without a key answers in plain text, or not at all.
    if (code.startsWith('ERR_SSL_') || error.message.includes('before secure TLS connection'))
      return "it doesn't speak TLS: the node has no key, and wants no client file; or it is no node";
    return undefined;
  }
}

/**
 * Reads the client file that a command names, or else the environment; undefined if neither does. Rejects with a KeyFileError.
 */
export async function readCredentials(
  path: string | undefined,
  env: Readonly<Record<string, string | undefined>> = process.env,
): Promise<Credentials | undefined> {
  const named = path ?? env[CLIENT_VARIABLE] ?? '';
  return named === '' ? undefined : new Credentials(await readKeyText(named), named);
}

/** What somebody shows who has the key of the cluster itself, to ask. */
export function ownCredentials(keyring: Keyring): Credentials {
  return new Credentials(clientFile(keyring, { name: 'key', role: 'read', ends_s: 0 }), 'the key');
}
