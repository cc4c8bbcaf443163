import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { errorCode } from '../common/errors.js';
import type { ClusterKey } from './cluster-key.js';
import { Seal, SEAL_MATERIAL_BYTES, SEALED } from './seal.js';

/**
 * The initiator, receiver and purpose of a connection. None may contain spaces. Members are named by their
 * ids or similarly short names.
 */
export interface Call {
  readonly from: string;
  readonly to: string;
  readonly purpose: string;
}

/** A peer that has proved that it holds the cluster key. */
export interface AuthenticatedAgent {
  readonly call: Call;
  /**
   * Add it to `PeerSeals` immediately. The initiator sets `isShared` as soon as any data arrives on `socket`.
   */
  readonly seal: Seal;
  /** The caller uses or closes it. It already has an error listener; `close` signals its end. */
  readonly socket: TLSSocket;
}

/**
 * A failed handshake.
 * - `unknown`: the other side has no key of this name, or does not recognize the initiator or receiver.
 *   Another key of the keyring may succeed.
 * - `failed`: it has a different key under this name, is not an agent, timed out or disconnected.
 */
export class HandshakeError extends Error {
  override readonly name = 'HandshakeError';

  constructor(
    readonly code: 'unknown' | 'failed',
    message: string,
    cause?: unknown,
  ) {
    super(message, { cause });
  }
}

export interface SecureCall extends Call {
  /** The first key of the keyring. After `unknown`, retry with the next key on a new connection. */
  readonly key: ClusterKey;
}

export interface CallOptions extends SecureCall {
  readonly timeout_ms?: number;
}

export interface AnswerOptions {
  readonly keys: readonly ClusterKey[];
  /** Whether the other end of the connection is the peer with this name. */
  readonly isPeer: (name: string) => boolean;
  /** Whether this agent has this name. The check prevents reflection of the agent's own handshakes. */
  readonly isSelf: (name: string) => boolean;
  readonly timeout_ms?: number;
}

const HANDSHAKE_TIMEOUT_MS = 5_000;

/** OpenSSL's limit for a PSK identity. */
const MAX_IDENTITY_BYTES = 255;
const IDENTITY = /^paxosd1 ([0-9a-f]{8}) (\S+) (\S+) (\S+)$/;

/**
 * TLS 1.3 with a pre-shared key and ephemeral session keys. `ca` is empty because no certificate is
 * presented, requested or trusted. The cipher suite must be the one that external PSKs are bound to; with any
 * other, OpenSSL ignores the key. Every setting that the environment could override is set here or per call,
 * because some deployments disable certificate checks for all of Node.js.
 */
const OPTIONS: SecureContextOptions = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256',
  ca: [],
};

/**
 * Starts the handshake as initiator on `socket`, which may still be connecting. `secureConnect` on the
 * returned socket means that the other end is `to`, because only that agent accepts the name. Use
 * `isKeyUnknown` to classify an error.
 */
export function callSecurely(socket: Socket, { key, from, to, purpose }: SecureCall): TLSSocket {
  const identity = ['paxosd1', key.name, from, to, purpose].join(' ');
  if (!IDENTITY.test(identity) || Buffer.byteLength(identity) > MAX_IDENTITY_BYTES) {
    throw new RangeError(`invalid agent identity for the TLS handshake: ${identity}`);
  }
  socket.on('error', () => undefined);
  socket.write(Buffer.from([SEALED]));
  return connect({
    ...OPTIONS,
    socket,
    pskCallback: () => ({ identity, psk: key.peers.export() }),
    // Called only if the server presented a certificate, which an agent with the key never does.
    checkServerIdentity: () => new Error('the server presented a certificate, so it is not an agent'),
    // Otherwise NODE_TLS_REJECT_UNAUTHORIZED=0 would make Node.js ignore that error.
    rejectUnauthorized: true,
  });
}

/**
 * Performs mutual authentication as initiator. The other end is `to`, because only that agent accepts the
 * name. On failure it destroys the connection and rejects with a HandshakeError.
 */
export function callAgent(socket: Socket, options: CallOptions): Promise<AuthenticatedAgent> {
  const { key, from, to, purpose, timeout_ms = HANDSHAKE_TIMEOUT_MS } = options;
  return new Promise((resolve, reject) => {
    const secure = callSecurely(socket, { key, from, to, purpose });
    const refuse = (error: Error): void => {
      clearTimeout(timer);
      socket.destroy();
      reject(failure(`cannot authenticate ${to} as an agent of this cluster`, error));
    };
    const timer = setTimeout(refuse, timeout_ms, new Error('handshake timed out'));
    secure.on('error', refuse);
    secure.once('close', () => refuse(new Error('connection closed')));
    secure.once('secureConnect', () => {
      clearTimeout(timer);
      resolve(authenticated(secure, { from, to, purpose }, key, true));
    });
  });
}

/**
 * Authenticates the initiator of a connection whose first byte (`SEALED`) has been consumed. The server has
 * no certificate, so no handshake can succeed without a key. On failure it destroys the connection and
 * rejects with a HandshakeError.
 */
export function answerAgent(socket: Socket, options: AnswerOptions): Promise<AuthenticatedAgent> {
  const { keys, isPeer, isSelf, timeout_ms = HANDSHAKE_TIMEOUT_MS } = options;
  let known: { readonly call: Call; readonly key: ClusterKey } | undefined;
  return new Promise((resolve, reject) => {
    socket.on('error', () => undefined);
    // Otherwise a disconnect during the handshake would go unnoticed.
    socket.allowHalfOpen = false;
    const server = createServer({
      ...OPTIONS,
      handshakeTimeout: timeout_ms,
      // A session ticket would let a peer reconnect after its key has been removed.
      secureOptions: constants.SSL_OP_NO_TICKET,
      pskCallback: (_, identity) => {
        const [, key_name, from = '', to = '', purpose = ''] = IDENTITY.exec(identity) ?? [];
        const key = keys.find(({ name }) => name === key_name);
        if (key === undefined || !isPeer(from) || !isSelf(to)) return null;
        known = { call: { from, to, purpose }, key };
        return key.peers.export();
      },
    });
    const refuse = (error: Error): void => {
      socket.destroy();
      reject(failure('cannot authenticate an incoming connection as an agent of this cluster', error));
    };
    server.once('tlsClientError', refuse);
    server.once('secureConnection', (secure) => {
      if (known === undefined) return refuse(new Error('no pre-shared key presented'));
      secure.on('error', () => undefined);
      resolve(authenticated(secure, known.call, known.key, false));
    });
    server.emit('connection', socket);
  });
}

function authenticated(
  socket: TLSSocket,
  call: Call,
  key: ClusterKey,
  is_initiator: boolean,
): AuthenticatedAgent {
  const material = socket.exportKeyingMaterial(
    SEAL_MATERIAL_BYTES,
    'EXPORTER-paxosd-datagrams',
    Buffer.alloc(0),
  );
  return { call, seal: new Seal(material, is_initiator, key.name), socket };
}

/** The TLS alert that a receiver sends for an unknown key or identity. */
const NO_KEY = /ALERT_HANDSHAKE_FAILURE$/;

/** Whether the other side rejected the key or identity as unknown. */
export function isKeyUnknown(error: Error): boolean {
  return NO_KEY.test(errorCode(error));
}

function failure(what: string, error: Error): HandshakeError {
  return new HandshakeError(
    isKeyUnknown(error) ? 'unknown' : 'failed',
    `${what} (${errorCode(error)})`,
    error,
  );
}
