/** Runs `AgentTransport` on the machine's UDP and TCP sockets. */
import type { Socket } from 'node:dgram';

import { errorCode } from '../../common/errors.js';
import { afterTimeout } from '../../common/platform.js';
import { connectTo, onceConnected, type LocalEndpoint } from '../common/hosts.js';
import { listenError } from '../common/listen-error.js';
import { AgentTransport, localEndpointOf, type AgentTransportOptions } from './agent-transport.js';
import { DatagramBacklog } from './datagram-backlog.js';
import type { TransportPlatform } from './transport-platform.js';
import { checkSendBuffer, enlargeBuffers, newUdpSocket } from './udp-socket.js';

/** Limit on the polling rounds of `drain`. At 32 datagrams each, they cover a full receive buffer. */
const MAX_DRAIN_ROUNDS = 512;

/** TCP keepalive detects vanished peers and keeps middleboxes from dropping idle connections. */
const KEEP_ALIVE_MS = 30_000;

export class AgentSocket extends AgentTransport {
  readonly #options: AgentTransportOptions;
  readonly #socket: Socket;
  readonly #backlog = new DatagramBacklog({
    handle: (bytes, source) => this.receive(bytes, source),
    onOverflow: ({ address, port }) =>
      this.dropped('receive-error', `dropped a datagram from ${address}:${port}: too many are waiting`),
  });

  /** Creates the socket without binding it. */
  constructor(options: AgentTransportOptions) {
    const self = localEndpointOf(options);
    const socket = newUdpSocket(self);
    super(options, platformOf(socket, self));
    this.#options = options;
    this.#socket = socket;
  }

  /** Call once. Rejects with a `ListenError` on failure. */
  async bind(): Promise<void> {
    const self = localEndpointOf(this.#options);
    await new Promise<void>((resolve, reject) => {
      this.#socket.on('error', (error) => {
        if (this.state === 'binding') reject(listenError(error, 'UDP', self));
        else this.dropped('receive-error', `reading from the socket failed (${errorCode(error)})`);
      });
      this.#socket.on('message', (bytes, source) => this.#backlog.receive(bytes, source));
      this.#socket.bind({ address: self.address, port: Number(self.port), exclusive: true }, resolve);
    });
    enlargeBuffers(this.#socket);
    checkSendBuffer(this.#socket, this.#options.agents.length, this.#options.log);
    this.start();
  }

  /** Resolves once previously arrived datagrams have been handled. Await it before acting on a timeout. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      let rounds = 0;
      let { received } = this;
      const poll = (): void => {
        rounds++;
        // The first round may start after this tick's poll phase, so only a later quiet round is conclusive.
        const quiet = rounds > 1 && this.received === received && this.#backlog.is_empty;
        received = this.received;
        if (quiet || rounds >= MAX_DRAIN_ROUNDS || this.state === 'closed') resolve();
        else setImmediate(poll);
      };
      setImmediate(poll);
    });
  }

  async close(): Promise<void> {
    if (this.state === 'closed') return;
    this.stop();
    await new Promise<void>((resolve) => this.#socket.close(() => resolve()));
  }
}

function platformOf(datagrams: Socket, self: LocalEndpoint): TransportPlatform {
  return {
    datagrams,
    sendBufferBytes: () => datagrams.getSendBufferSize(),
    connect: (peer, { onConnected, onData, onClosed }) => {
      const socket = connectTo(self, peer, { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
      onceConnected(socket, onConnected);
      socket.on('data', onData);
      // The peer offers a new ticket when it needs a connection.
      socket.on('error', () => undefined);
      socket.once('close', onClosed);
      return socket;
    },
    after: afterTimeout,
    // An immediate runs after all datagrams of one poll phase, so the replies to a burst are coalesced; a
    // microtask would run after each datagram. It adds no latency, because the loop does not sleep first.
    atTickEnd: (run) => {
      const immediate = setImmediate(run);
      return () => clearImmediate(immediate);
    },
  };
}
