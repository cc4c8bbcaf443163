import { isUtf8 } from 'node:buffer';
import { X509Certificate } from 'node:crypto';
import { closeSync, constants, fstatSync, openSync, readFileSync, type Stats } from 'node:fs';
import type { LookupFunction } from 'node:net';
import {
  connect as connectSecurely,
  createSecureContext,
  type SecureContext,
  type TLSSocket,
} from 'node:tls';
import { systemAuthorities } from './authorities.js';
import { countHandshake } from './handshake-limiter.js';
import { reasonOf } from './lookup.js';
import { formatServer, withoutSecrets, type ServerAddress } from './messages.js';

/** The environment variable that holds the default path of the client file. */
export const CLIENT_VARIABLE = 'PAXOSD_CLIENT';

/** The name expected in node certificates, at any address, unless the client file specifies another. */
const NODE_NAME = 'paxosd';

/**
 * Large enough for a corporate CA bundle of a few hundred kilobytes. Bounds the read if the path is wrong.
 */
const MAX_FILE_BYTES = 1024 * 1024;

/** Opening must not block if the path is a FIFO without a writer. */
const NOT_WAITING = constants.O_RDONLY | (process.platform === 'win32' ? 0 : constants.O_NONBLOCK);

/** Permission bits for users other than the owner and the group. */
const OTHERS = 0o007;

/** Bounds the cache of TLS session tickets, because the membership changes over time. */
const MAX_TICKETS = 64;

/** Matches the tokens of roles that cannot write. */
const READERS = /^pxt1\.(read|app)\./;

interface Contents {
  readonly token: string;
  /** The name expected in node certificates that are issued by an external CA. */
  readonly name: string | undefined;
  readonly context: SecureContext;
  /** TLS session tickets by server address. Resuming a session makes the handshake cheaper. */
  readonly tickets: Map<string, Buffer>;
}

/** Client files by path, so that all clients of a process share one TLS context. */
const files = new Map<string, ClientFile>();

/**
 * Returns the client file at `path`, or by default the one in PAXOSD_CLIENT. Returns undefined if the path is
 * unset or empty. Throws RangeError if the file is invalid.
 */
export function credentialsFrom(
  path: string | undefined,
  env: Readonly<Record<string, string | undefined>> = process.env,
): ClientFile | undefined {
  const named = path ?? env[CLIENT_VARIABLE] ?? '';
  if (named === '') return undefined;
  if (withoutSecrets(named) !== named) {
    throw new RangeError(
      'expected the path of a client file but got a token; pass the file that contains it',
    );
  }
  const file = files.get(named) ?? new ClientFile(named);
  file.read();
  files.set(named, file);
  return file;
}

/**
 * A client file created by `paxosd key client`: a token and the CA certificates that authenticate the nodes.
 * The file is checked for changes at each connection, so it can be replaced without a restart.
 */
export class ClientFile {
  readonly #path: string;
  #contents: Contents | undefined;
  /** The leader that a client of this process found most recently, and when. */
  leader: { readonly server: ServerAddress; readonly found_ms: number } | undefined;
  /** File metadata that detects a change since the last read. */
  #stamp = '';

  constructor(path: string) {
    this.#path = path;
  }

  /** Reloads the file if it has changed. Throws RangeError with the cause and the remedy. */
  read(): Contents {
    const file = this.#open();
    try {
      const found = fstatSync(file);
      const stamp = [found.ino, found.mtimeMs, found.size, found.mode].join(' ');
      if (this.#contents !== undefined && stamp === this.#stamp) return this.#contents;
      this.#check(found);
      this.#contents = this.#parse(this.#decode(readFileSync(file)));
      this.#stamp = stamp;
      return this.#contents;
    } finally {
      closeSync(file);
    }
  }

  /**
   * Connects over TLS 1.3. The socket is corked until the node is authenticated, because Node.js does not
   * guarantee that earlier writes are held back.
   */
  connect(server: ServerAddress, lookup: LookupFunction): { socket: TLSSocket; token: string } {
    const { token, name = NODE_NAME, context, tickets } = this.#newest();
    const place = formatServer(server);
    const session = tickets.get(place);
    const socket = connectSecurely({
      host: server.host,
      port: server.port,
      lookup,
      secureContext: context,
      servername: name,
      // Overrides NODE_TLS_REJECT_UNAUTHORIZED.
      rejectUnauthorized: true,
      ...(session && { session }),
    });
    countHandshake(socket);
    socket.setNoDelay(true);
    socket.cork();
    socket.once('secureConnect', () => socket.uncork());
    socket.on('session', (ticket: Buffer) => {
      if (tickets.size >= MAX_TICKETS) tickets.clear();
      tickets.set(place, ticket);
    });
    return { socket, token };
  }

  /** The token in the current file. */
  get token(): string {
    return this.#newest().token;
  }

  /** Whether the role of the token forbids sessions. */
  get readsOnly(): boolean {
    return READERS.test(this.#contents?.token ?? '');
  }

  /** Describes a connection error and its remedy. */
  explain(error: NodeJS.ErrnoException): string {
    const { code = '', message } = error;
    if (TIME_CODES.has(code)) {
      return `the node's certificate is expired or not yet valid; check the system clock`;
    }
    const name = this.#contents?.name;
    if (CERTIFICATE_CODES.has(code) && name !== undefined) {
      return (
        `the node has no certificate for ${name} from a CA trusted by ${this.#path}; start the node with --tls-cert and ` +
        '--tls-key, or create the client file without --name'
      );
    }
    if (CERTIFICATE_CODES.has(code)) {
      return `the node's certificate does not match ${this.#path}: the file belongs to another cluster, or the cluster key was rotated`;
    }
    // A node without a cluster key responds in plain text or not at all.
    if (code.startsWith('ERR_SSL_') || message.includes('before secure TLS connection')) {
      return `TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node`;
    }
    return reasonOf(error);
  }

  /** Returns the current contents, or the last valid contents if the file has become unreadable. */
  #newest(): Contents {
    try {
      return this.read();
    } catch (error) {
      if (this.#contents === undefined) throw error;
      return this.#contents;
    }
  }

  #open(): number {
    try {
      return openSync(this.#path, NOT_WAITING);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const why = code === 'ENOENT' ? 'no such file' : `open failed (${code})`;
      throw new RangeError(`cannot read client file ${this.#path}: ${why}`, { cause: error });
    }
  }

  #check(found: Stats): void {
    if (!found.isFile()) throw new RangeError(`${this.#path} is not a file`);
    if (process.platform !== 'win32' && (found.mode & OTHERS) !== 0) {
      throw new RangeError(`${this.#path} is accessible to other users; run: chmod o= ${this.#path}`);
    }
    if (found.size > MAX_FILE_BYTES) throw new RangeError(`${this.#path} is too large for a client file`);
  }

  /** Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF. */
  #decode(bytes: Buffer): string {
    if (!isUtf8(bytes)) {
      throw new RangeError(`${this.#path} is not UTF-8 text; save it as UTF-8`);
    }
    const lines = new TextDecoder().decode(bytes).split(/\r\n?|\n/);
    return lines.map((line) => line.trimEnd()).join('\n');
  }

  #parse(text: string): Contents {
    if (/^\s*pxk1\./m.test(text)) {
      throw new RangeError(
        `${this.#path} contains a cluster key, which is only for nodes; "paxosd key client" creates a client file from it`,
      );
    }
    const [, token] = /^token (pxt1\.[\w.-]+)\s*$/m.exec(text) ?? [];
    const certificates = text.match(/^-----BEGIN CERTIFICATE-----$[^-]*^-----END CERTIFICATE-----$/gm);
    const [, name] = /^name ([\w.-]+)\s*$/m.exec(text) ?? [];
    if (token === undefined || (certificates === null && name === undefined)) {
      throw new RangeError(
        `${this.#path} is not a client file or is truncated: "paxosd key client" writes a line "token …" and certificates`,
      );
    }
    try {
      // `createSecureContext` silently ignores invalid certificates.
      for (const certificate of certificates ?? []) new X509Certificate(certificate);
      const context = createSecureContext({
        ca: certificates ?? systemAuthorities(),
        minVersion: 'TLSv1.3',
        maxVersion: 'TLSv1.3',
      });
      return { token, name, context, tickets: new Map() };
    } catch (error) {
      throw new RangeError(`the certificates in ${this.#path} are invalid; copy the file again`, {
        cause: error,
      });
    }
  }
}

const TIME_CODES: ReadonlySet<string> = new Set(['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID']);
const CERTIFICATE_CODES: ReadonlySet<string> = new Set([
  'CERT_SIGNATURE_FAILURE',
  'CERT_UNTRUSTED',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'ERR_TLS_CERT_ALTNAME_INVALID',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);
