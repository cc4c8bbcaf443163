import { createServer, type Server, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Address } from '../../core/types/address.js';
import { listenError } from '../../net/common/listen-error.js';
import { dial, DIAL_TIMEOUT_MS, SOCKET_OPTIONS } from './dial.js';
import type { ProxyLimits } from './limits.js';

/** The interval at which a waiting client checks for an upstream. */
const RETRY_MS = 20;

/** The minimum interval between failed connection attempts of all clients together. */
export const MIN_PAUSE_MS = 10;

/** The dial timeout doubles after each failure, up to this limit. */
const MAX_DIAL_MS = 3_000;

/** A client waits this long for the program, which covers a failover and a slow start. */
const CLIENT_TIMEOUT_MS = 30_000;

/** The memory that one buffered read uses in addition to its bytes. */
const READ_OVERHEAD_BYTES = 256;

/** The destination of new connections: the local program (`here`), or the proxy of the primary (`there`). */
export interface Upstream {
  readonly type: 'here' | 'there';
  readonly epoch: number;
  readonly address: Address;
}

interface UpstreamConnection {
  readonly upstream: Upstream;
  readonly socket: Socket;
}

/** The result of the last attempt to connect to the upstream of an epoch. */
interface DialState {
  readonly epoch: number;
  is_reachable: boolean;
  /** While it is unreachable: the time and the timeout of the next attempt. */
  next_ms: number;
  timeout_ms: number;
}

function newDialState(epoch: number): DialState {
  return { epoch, is_reachable: false, next_ms: 0, timeout_ms: DIAL_TIMEOUT_MS };
}

export interface ProxyOptions {
  readonly listen: Address;
  readonly limits: ProxyLimits;
  /** Undefined while no primary accepts connections. */
  readonly upstream: () => Upstream | undefined;
  /** Whether the local listener belongs to the program (R7). */
  readonly isProgram: () => boolean;
  /**
   * Called for each read from the local program, and with 0 bytes at its end. `send` passes it to the client.
   */
  readonly onOutput: (bytes: number, send: () => void) => void;
}

/**
 * The TCP proxy behind one `--front`. It forwards any protocol, and passes the local program's output through
 * the output gate.
 */
export class ProxyServer {
  readonly #options: ProxyOptions;
  readonly #server: Server;
  /** Each client, with its upstream connection once it has one. */
  readonly #clients = new Map<Socket, UpstreamConnection | undefined>();
  #dial = newDialState(0);
  /** The latest epoch that has had an upstream. */
  #epoch = 0;

  private constructor(options: ProxyOptions) {
    this.#options = options;
    // Until a client has an upstream, its data stays in the kernel.
    this.#server = createServer(
      { ...SOCKET_OPTIONS, pauseOnConnect: true },
      (client) => void this.#serve(client),
    );
  }

  /** Rejects with a `ListenError` if the address is unavailable. */
  static async open(options: ProxyOptions): Promise<ProxyServer> {
    const proxy = new ProxyServer(options);
    const { address, port } = options.listen;
    await new Promise<void>((resolve, reject) => {
      // The handler stays registered, because a failed `accept` emits an error later.
      proxy.#server.on('error', (error) => reject(listenError(error, 'TCP', options.listen)));
      proxy.#server.listen({ host: address, port: Number(port) }, resolve);
    });
    return proxy;
  }

  /** Whether any client is connected to an upstream. */
  get is_busy(): boolean {
    return [...this.#clients.values()].some((connection) => connection !== undefined);
  }

  /** The primary's proxy, if this node has not been able to connect to it in the current epoch. */
  get unreached(): Address | undefined {
    const upstream = this.#options.upstream();
    const is_reached = this.#dial.epoch === upstream?.epoch && this.#dial.is_reachable;
    return upstream?.type === 'there' && !is_reached ? upstream.address : undefined;
  }

  /** Resets all connections to an upstream, so that a partial response cannot look complete. */
  cut(): void {
    for (const [client, connection] of this.#clients) if (connection !== undefined) client.resetAndDestroy();
  }

  /**
   * Called periodically. Tests the route to a new primary, and resets connections to an earlier one, which
   * may be off.
   */
  poll(): void {
    const upstream = this.#options.upstream();
    if (upstream === undefined) return;
    if (this.unreached !== undefined) void this.#connect(upstream).then((socket) => socket?.destroy());
    if (upstream.epoch <= this.#epoch) return;
    this.#epoch = upstream.epoch;
    for (const [client, connection] of this.#clients)
      if (connection !== undefined && connection.upstream.epoch < upstream.epoch) client.resetAndDestroy();
  }

  close(): void {
    this.#server.close();
    for (const client of this.#clients.keys()) client.destroy();
  }

  async #serve(client: Socket): Promise<void> {
    const { limits } = this.#options;
    client.on('error', () => client.destroy());
    if (limits.connections >= limits.max_connections) {
      client.resetAndDestroy();
      limits.onRefused();
      return;
    }
    limits.connections++;
    this.#clients.set(client, undefined);
    client.on('close', () => {
      limits.connections--;
      this.#clients.get(client)?.socket.destroy();
      this.#clients.delete(client);
    });
    const connection = await this.#awaitUpstream(client);
    if (connection === undefined) {
      client.destroy();
      return;
    }
    const { upstream, socket } = connection;
    this.#clients.set(client, connection);
    socket.on('error', () => socket.destroy());
    client.pipe(socket);
    if (upstream.type === 'here') {
      this.#gate(socket, client);
      return;
    }
    socket.pipe(client);
    socket.on('close', (has_failed) => {
      if (has_failed) client.resetAndDestroy();
      else client.destroySoon();
    });
  }

  async #awaitUpstream(client: Socket): Promise<UpstreamConnection | undefined> {
    const until_ms = performance.now() + CLIENT_TIMEOUT_MS;
    const isConnected = (): boolean => !client.destroyed;
    while (isConnected() && performance.now() < until_ms) {
      const upstream = this.#options.upstream();
      const socket = upstream && (await this.#connect(upstream));
      if (upstream !== undefined && socket !== undefined && isConnected()) return { upstream, socket };
      socket?.destroy();
      await pause(RETRY_MS);
    }
    return undefined;
  }

  /**
   * While the upstream is unreachable, only one attempt runs at a time. Thousands of clients may be waiting
   * after a failover.
   */
  async #connect(upstream: Upstream): Promise<Socket | undefined> {
    if (this.#dial.epoch !== upstream.epoch) this.#dial = newDialState(upstream.epoch);
    const state = this.#dial;
    if (!state.is_reachable && performance.now() < state.next_ms) return undefined;
    state.next_ms = Infinity;
    const socket = await dial(upstream.address, state.timeout_ms);
    state.is_reachable = socket !== undefined && this.#isCurrent(upstream);
    if (state.is_reachable) return socket;
    socket?.destroy();
    state.next_ms = performance.now() + MIN_PAUSE_MS;
    state.timeout_ms = Math.min(2 * state.timeout_ms, MAX_DIAL_MS);
    return undefined;
  }

  /**
   * The program may have exited during the connection attempt, and another process may have taken its port.
   */
  #isCurrent({ type, epoch }: Upstream): boolean {
    const now = this.#options.upstream();
    return now?.type === type && now.epoch === epoch && (type === 'there' || this.#options.isProgram());
  }

  /**
   * Passes the program's output through `onOutput`. A read counts against the limits until the kernel has
   * taken it.
   */
  #gate(program: Socket, client: Socket): void {
    const { onOutput, limits } = this.#options;
    let buffered_bytes = 0;
    const account = (bytes: number): void => {
      if (client.destroyed) return;
      buffered_bytes += bytes;
      limits.buffered_bytes += bytes;
      if (limits.isFull(buffered_bytes)) program.pause();
      else if (program.isPaused()) program.resume();
    };
    client.on('close', () => (limits.buffered_bytes -= buffered_bytes));
    program.on('data', (data: Buffer) => {
      const cost = data.length + READ_OVERHEAD_BYTES;
      account(cost);
      onOutput(data.length, () => client.destroyed || client.write(data, () => account(-cost)));
    });
    let is_end_sent = false;
    program.on('end', () =>
      onOutput(0, () => {
        is_end_sent = true;
        client.end();
        if (program.destroyed) client.destroySoon();
      }),
    );
    // A close that follows the end of the stream reveals nothing, so it need not wait.
    program.on('close', () => {
      if (is_end_sent) client.destroySoon();
      else if (!program.readableEnded) onOutput(0, () => client.destroySoon());
    });
  }
}
