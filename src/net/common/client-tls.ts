import { createSecureContext, TLSSocket, type SecureContext } from 'node:tls';
import type { Socket } from 'node:net';
import { COMMON_NAME, isDue, nodeCertificate, type NodeCertificate } from '../../keys/certificate.js';
import { timeOf, type AuthConfig } from './auth-config.js';
import { plainHost } from './hosts.js';

type TlsConfig = Pick<AuthConfig, 'keyring' | 'names' | 'given' | 'now_ms'>;

interface Shown {
  readonly certificate: NodeCertificate;
  readonly context: SecureContext;
  /** What it was made of. */
  readonly key_name: string;
  readonly names: string;
}

/**
 * The TLS that clients speak to a node. The node makes its certificate itself, and another one whenever it is time, its names
 * have changed, or the keys. The last key signs: while keys are exchanged all clients know that one. One that it was given is for
 * those who ask for a name in it, or for an address in it and no name: whoever has a client file asks for `paxosd`.
 */
export class ClientTls {
  readonly #guard: TlsConfig;
  #shown: Shown | undefined;

  constructor(guard: TlsConfig) {
    this.#guard = guard;
  }

  /** Begins a handshake on a connection of which nothing was read. `onSecure` is told its end, and nobody if it fails. */
  begin(socket: Socket, onSecure: (secure: TLSSocket) => void): void {
    const { given } = this.#guard;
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
    const { keyring, names } = this.#guard;
    const now_ms = timeOf(this.#guard);
    const key = keyring.keys.at(-1) ?? keyring.keys[0];
    const all = names.join(' ');
    const shown = this.#shown;
    if (shown?.key_name === key.name && shown.names === all && !isDue(shown.certificate, now_ms))
      return shown.context;
    const certificate = nodeCertificate(key, names, now_ms);
    const { cert, key: own } = certificate;
    const context = createSecureContext({ cert, key: own, minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' });
    this.#shown = { certificate, context, key_name: key.name, names: all };
    return context;
  }
}
