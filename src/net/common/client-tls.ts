import { createSecureContext, TLSSocket, type SecureContext } from 'node:tls';
import type { Socket } from 'node:net';
import { COMMON_NAME, isDue, nodeCertificate, type NodeCertificate } from '../../keys/certificate.js';
import { timeOf, type AuthConfig } from './auth-config.js';
import { plainHost } from './hosts.js';

type TlsConfig = Pick<AuthConfig, 'keyring' | 'names' | 'given' | 'now_ms'>;

interface GeneratedCertificate {
  readonly certificate: NodeCertificate;
  readonly context: SecureContext;
  /** The inputs from which the certificate was generated. */
  readonly key_name: string;
  readonly names: string;
}

/**
 * The server side of TLS for clients. The node generates its certificate and renews it when it is due or when
 * its names or keys change. The oldest key signs, because all clients trust it during a rotation. A custom
 * certificate is served if it covers the SNI name or, without SNI, the local address. Clients with a
 * credentials file request the name `paxosd` and get the generated certificate.
 */
export class ClientTls {
  readonly #config: TlsConfig;
  #generated: GeneratedCertificate | undefined;

  constructor(guard: TlsConfig) {
    this.#config = guard;
  }

  /** Starts a handshake on an unread socket. `onSecure` is called only on success. */
  begin(socket: Socket, onSecure: (secure: TLSSocket) => void): void {
    const { given } = this.#config;
    const contextFor = (place: string): SecureContext =>
      place !== COMMON_NAME && given?.isFor(place) === true ? given.context : this.#context;
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: contextFor(plainHost(socket.localAddress ?? '')),
      ...(given && { SNICallback: (name, choose) => choose(null, contextFor(name)) }),
    });
    secure.on('error', () => undefined);
    secure.once('secure', () => onSecure(secure));
  }

  get #context(): SecureContext {
    const { keyring, names } = this.#config;
    const now_ms = timeOf(this.#config);
    const key = keyring.keys.at(-1) ?? keyring.keys[0];
    const all = names.join(' ');
    const generated = this.#generated;
    if (
      generated?.key_name === key.name &&
      generated.names === all &&
      !isDue(generated.certificate, now_ms)
    ) {
      return generated.context;
    }
    const certificate = nodeCertificate(key, names, now_ms);
    const { cert, key: own } = certificate;
    const context = createSecureContext({ cert, key: own, minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' });
    this.#generated = { certificate, context, key_name: key.name, names: all };
    return context;
  }
}
