/**
 * The proxy ports (`--front`) of one node (docs/guides/proxy.md).
 *
 * The program runs only on the primary, and responds as soon as it has written to its local files. A client
 * that received that response directly could see a write that a failover then undoes. Clients therefore
 * connect to the proxy on any node, and the primary buffers the program's output until the earlier writes are
 * replicated.
 *
 * For example, a client reaches node B on a port in HTTP mode, while node A is the primary:
 *
 *     request:   client -> B: HttpProxy -> Router -> tunnel -> A: `#onStream` -> SocketChannel -> program
 *     response:  program -> A: SocketChannel -> output gate -> tunnel -> B: HttpProxy -> client
 *
 * B parses HTTP, and holds and retries requests, because it survives a crash of A. A only relays bytes. A
 * client of A itself needs no tunnel, and in the other modes `relay` takes the place of `HttpProxy`.
 *
 * States:
 *
 * - Serving, after `open`. While there is no primary, new clients wait for up to `wait_ms`.
 * - Draining, during `drain`, before the primary stops its program. New clients wait on all nodes, and the
 *   HTTP requests in progress get `drain_ms` to finish. Drains can overlap, and the last one to end admits
 *   clients again.
 * - Closing, when this node stops. `beginClosing` makes the node not ready, `finish` waits for its HTTP
 *   requests, and `close` drops the remaining connections.
 *
 * Invariants:
 *
 * - Every connection to the program comes from `Router`, which attaches the output gate. No mode bypasses it.
 * - Each accepted socket and tunnel stream occupies one slot of `ProxyLimits` until it closes.
 * - A PROXY header is read only from a trusted host, so a client cannot forge its address.
 */
import type { IncomingMessage } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { DEFAULT_RETRY, type RetryPolicy } from '../../cluster/program/proxy-retry.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { formatAddress, type Address } from '../../core/types/address.js';
import { isLoopback } from '../../net/common/hosts.js';
import { listenError } from '../../net/common/listen-error.js';
import { ChannelStream } from './channel-stream.js';
import { relay, type Channel } from './channel.js';
import { SOCKET_OPTIONS } from './dial.js';
import { hasForwardingHeader } from './http-headers.js';
import { HttpProxy } from './http-proxy.js';
import { ProxyLimits, type ProxyCounts } from './limits.js';
import { endpointsOf, readProxyHeader, type Endpoints } from './proxy-protocol.js';
import { Router, type ProxyMode, type RouterOptions } from './router.js';
import { SocketChannel } from './socket-channel.js';
import { resetNow } from './sockets.js';
import { Spill } from './spill.js';
import { isPrivateAddress, TrustedHosts, type Subnet } from './trusted-hosts.js';
import { TunnelServer, type StreamRequest, type TunnelStream } from './tunnel.js';

/** The interval between checks while a drain or a shutdown waits. */
const WAIT_MS = 5;

/**
 * A stopping node accepts requests until none has arrived for `QUIET_MS`, at most for `MAX_NOTICE_MS`. In
 * that time a load balancer notices that the node is not ready.
 */
const QUIET_MS = 1_000;
const MAX_NOTICE_MS = 5_000;

/** The time in which a connection that was just accepted normally sends its request. */
const FIRST_REQUEST_MS = 200;

/**
 * A tunnel that closes usually means that the primary has crashed. In HTTP mode the node stays ready for this
 * long, in which the failover begins.
 */
const TUNNEL_GRACE_MS = 5_000;

/** The `--front-*` flags. */
export interface ProxySettings {
  /** By front; undefined if no mode was given, which means `tcp`. */
  readonly modes: readonly (ProxyMode | undefined)[];
  /** Undefined if it was not given, which means `DEFAULT_RETRY`. */
  readonly retry: RetryPolicy | undefined;
  readonly trusted: readonly Subnet[];
  /** Whether the trusted hosts send a PROXY header. */
  readonly accepts_proxy: boolean;
  readonly drain_ms: number;
  readonly wait_ms: number;
}

export interface ProxyOptions
  extends
    ProxySettings,
    Pick<
      RouterOptions,
      | 'upstream'
      | 'isProgram'
      | 'listenerOf'
      | 'onInput'
      | 'onOutput'
      | 'onResponse'
      | 'pacedBytes'
      | 'peers'
      | 'grace_ms'
      | 'isPaused'
    > {
  /** By front. */
  readonly listen: readonly Address[];
  readonly program_ports: readonly number[];
  readonly max_connections: number;
  /** For the files of `Spill`. Its contents are deleted. */
  readonly spill_dir: string;
  readonly log: Log;
}

type ProxyPort = RouterOptions['fronts'][number] & Pick<ProxySettings, 'retry'>;

export class ProgramProxy {
  readonly limits: ProxyLimits;
  readonly fronts: readonly ProxyPort[];
  readonly #options: ProxyOptions;
  readonly #log: Log;
  readonly #trusted: TrustedHosts;
  readonly #router: Router;
  /** Undefined if no port is in HTTP mode. */
  readonly #http: HttpProxy | undefined;
  readonly #servers: Server[] = [];
  readonly #clients = new Set<Socket>();
  readonly #tunnels = new Set<TunnelServer>();
  /** The streams that wait for the end of a pause, each with the function that continues it. */
  readonly #paused_streams = new Set<() => void>();
  /** The number of `drain` calls in progress. */
  #drains = 0;
  /** The number of those calls that are still waiting for requests. */
  #awaited_drains = 0;
  #is_closing = false;
  #has_warned_untrusted = false;
  /** When a connection or request last arrived, and when a primary was last known. */
  #arrival_ms = -Infinity;
  #primary_ms = -Infinity;

  constructor(options: ProxyOptions) {
    const { listen, modes, retry, max_connections } = options;
    const log = limitedLog(options.log, () => performance.now());
    const spill = new Spill(options.spill_dir, log);
    const limits = new ProxyLimits(max_connections, spill, () => {
      const text =
        `the proxy refused a connection: the limit of ${max_connections} is reached. ` +
        'Raise --front-max-connections and the limit on open files';
      log('warn', 'keep-refused', text);
    });
    const fronts = listen.map((address, front) => ({
      proxy_port: Number(address.port),
      program_port: options.program_ports[front] ?? 0,
      is_loopback: isLoopback(address),
      mode: modes[front] ?? 'tcp',
      retry,
    }));
    this.fronts = fronts;
    this.#options = options;
    this.#log = log;
    this.limits = limits;
    this.#trusted = new TrustedHosts(options.trusted);
    this.#router = new Router({ ...options, fronts, limits, log });
    if (!modes.includes('http')) return;
    this.#http = new HttpProxy({
      router: this.#router,
      trusted: this.#trusted,
      retry: retry ?? DEFAULT_RETRY,
      counts: limits.counts,
      log,
      isClosing: () => this.#is_closing,
      onRequest: (request, peer) => this.#onRequest(request, peer),
    });
  }

  /**
   * Any remote client can send forwarding headers, but a peer in a private network that does is probably a
   * reverse proxy.
   */
  #onRequest(request: IncomingMessage, { address }: Endpoints): void {
    this.#arrival_ms = performance.now();
    if (this.#has_warned_untrusted || !hasForwardingHeader(request)) return;
    if (this.#trusted.has(address) || !isPrivateAddress(address)) return;
    this.#has_warned_untrusted = true;
    const text =
      `the proxy discards the X-Forwarded-* headers from ${address}, so the program sees neither ` +
      `the client's address nor HTTPS. If that is your reverse proxy, add --front-trust ${address}`;
    this.#log('warn', 'keep-proxy-untrusted', text);
  }

  /** Rejects with a `ListenError` if an address is unavailable. */
  async open(): Promise<void> {
    for (const [front, address] of this.#options.listen.entries()) {
      const server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (socket) =>
        this.#accept(socket, front),
      );
      this.#servers.push(server);
      await new Promise<void>((resolve, reject) => {
        // The handler stays registered, because a failed `accept` emits an error later.
        server.on('error', (error) => reject(listenError(error, 'TCP', address)));
        server.listen({ host: address.address, port: Number(address.port) }, resolve);
      });
    }
  }

  /**
   * Removes the files that an earlier process has left in `spill_dir`. Call this only with the lock of the data
   * directory, because they may otherwise belong to a running node.
   */
  removeLeftovers(): void {
    this.limits.spill.clear();
  }

  get counts(): Readonly<ProxyCounts> {
    return this.limits.counts;
  }

  /** Whether any client is connected to the local program. */
  get is_busy(): boolean {
    return this.#router.is_busy;
  }

  /** The longest time for which the local program has been working on a request. */
  get longest_unanswered_ms(): number {
    return this.#router.longest_unanswered_ms;
  }

  /** The delay that the tunnel to the primary adds to the requests of this node's clients. */
  get tunnel_delay_ms(): number {
    return this.#router.tunnel?.delay_ms ?? 0;
  }

  /** See `Router`. */
  get has_local_dial_failed(): boolean {
    return this.#router.has_local_dial_failed;
  }

  /** Whether a switchover is waiting for requests. */
  get is_draining(): boolean {
    return this.#awaited_drains > 0;
  }

  /** Whether HTTP requests are held because the primary has been missing for less than `wait_ms`. */
  get is_holding(): boolean {
    return (
      this.#http !== undefined &&
      !this.#is_closing &&
      performance.now() - this.#primary_ms < this.#options.wait_ms
    );
  }

  /** Why clients should use another node; undefined if no reason is known. */
  get problem(): string | undefined {
    if (this.#is_closing) return 'this node is stopping';
    if (this.#router.keeps_stalling) {
      return 'requests that are forwarded to the primary keep stalling. Check the network between the nodes, and its MTU';
    }
    const upstream = this.#router.unreached;
    const is_recent = performance.now() - this.#router.tunnel_open_ms < TUNNEL_GRACE_MS;
    if (upstream === undefined || (is_recent && this.is_holding)) return undefined;
    const address = formatAddress(upstream.address);
    return `cannot forward clients to the primary at ${address}. If that node is running, allow TCP connections to its port`;
  }

  /** Called periodically. `has_primary`: whether a reachable member runs the program. */
  poll(has_primary: boolean): void {
    if (has_primary) this.#primary_ms = performance.now();
    this.#router.poll();
  }

  /** Resets all connections to the local program, so that a partial response cannot look complete. */
  resetConnections(): void {
    this.#router.resetConnections();
  }

  /**
   * Resets the connections while the program keeps its state. The tunnels are closed first, because the other
   * nodes would take a reset of a single stream for the program's own, and repeat a request that it still has.
   */
  cutOffProgram(): void {
    for (const tunnel of this.#tunnels) tunnel.close();
    this.resetConnections();
  }

  /** Call when the program resumes, or its epoch ends. */
  onPauseEnd(): void {
    const waiting = [...this.#paused_streams];
    this.#paused_streams.clear();
    for (const resume of waiting) resume();
  }

  /** Serves the clients that another node forwards over `socket`. See `AcceptTunnel`. */
  acceptTunnel(socket: Socket): () => void {
    const tunnel = new TunnelServer(
      socket,
      this.fronts,
      (stream, request) => this.#onStream(stream, request),
      this.#options.grace_ms?.(),
      this.limits.spill,
    );
    this.#tunnels.add(tunnel);
    socket.on('close', () => this.#tunnels.delete(tunnel));
    if (this.#drains > 0) tunnel.drain();
    return () => tunnel.retire(this.#options.drain_ms);
  }

  /** Calls `onSuccess` if a tunnel to or from the node at `host` passes `Tunnel.probe`. */
  probeTunnels(host: string, onSuccess: () => void): void {
    for (const tunnel of [this.#router.tunnel, ...this.#tunnels]) {
      if (tunnel?.remote_host === host) tunnel.probe(onSuccess);
    }
  }

  /**
   * Makes new clients wait on all nodes, lets the HTTP requests in progress finish, and runs `action`.
   * Clients are admitted again afterwards, if this node is still the primary.
   */
  async drain(action: () => Promise<void>): Promise<void> {
    const { local_drain } = this.#router;
    this.#drains++;
    if (this.#drains === 1) {
      local_drain.begin();
      for (const tunnel of this.#tunnels) tunnel.drain();
    }
    try {
      if (!this.#isDrained()) await this.#awaitDrained();
      await action();
    } finally {
      this.#drains--;
      if (this.#drains === 0) {
        local_drain.end();
        for (const tunnel of this.#tunnels) tunnel.resume();
      }
    }
  }

  #isDrained(): boolean {
    return (
      this.#router.local_drain.requests === 0 && [...this.#tunnels].every(({ is_drained }) => is_drained)
    );
  }

  async #awaitDrained(): Promise<void> {
    const { drain_ms, log } = this.#options;
    this.#awaited_drains++;
    const is_drained = await waitUntil(() => this.#isDrained(), drain_ms);
    this.#awaited_drains--;
    if (is_drained) return;
    const text =
      `stopping the program although requests are still in progress after ${drain_ms} ms. ` +
      'Raise --front-drain-ms if they need longer';
    log('warn', 'keep-proxy-drain', text);
  }

  /** The node is stopping. From now on each HTTP response closes its connection. */
  beginClosing(): void {
    this.#is_closing = true;
  }

  /**
   * Stops listening, and waits for this node's HTTP requests. `hasCandidate`: whether another node runs the
   * program or could start it. If none does and no tunnel is open, waiting requests fail at once.
   */
  async finish(hasCandidate: () => boolean): Promise<void> {
    if (this.#http === undefined) return;
    const { drain_ms, wait_ms } = this.#options;
    const { counts } = this.limits;
    const mayBeServed = (): boolean => hasCandidate() || this.#router.has_tunnel;
    const isQuiet = (quiet_ms: number): boolean => performance.now() - this.#arrival_ms >= quiet_ms;
    await waitUntil(() => isQuiet(QUIET_MS) || !mayBeServed(), MAX_NOTICE_MS);
    for (const server of this.#servers.splice(0)) server.close();
    const isDone = (): boolean => counts.requests_active === 0 && isQuiet(FIRST_REQUEST_MS);
    await waitUntil(() => isDone() || counts.waiting === 0 || !mayBeServed(), wait_ms);
    await waitUntil(() => isDone() || !mayBeServed(), drain_ms);
    this.#router.close();
    await waitUntil(() => counts.requests_active === 0, FIRST_REQUEST_MS);
  }

  close(): void {
    for (const server of this.#servers.splice(0)) server.close();
    for (const client of this.#clients) if (client.writableLength > 0) resetNow(client);
    // This closes idle connections normally. A reset would discard the end of a response in the kernel.
    this.#http?.close();
    for (const client of this.#clients) resetNow(client);
    for (const tunnel of this.#tunnels) tunnel.close();
    this.#router.close();
  }

  #accept(socket: Socket, front: number): void {
    socket.on('error', () => undefined);
    const peer = endpointsOf(socket);
    const release = peer && this.limits.admit();
    if (peer === undefined || release === undefined) return resetNow(socket);
    this.#arrival_ms = performance.now();
    this.#clients.add(socket);
    socket.on('close', () => {
      release();
      this.#clients.delete(socket);
    });
    const serve = (client: Endpoints): void => {
      if (this.#options.modes[front] === 'http') this.#http?.serve(socket, front, client);
      else void this.#serveTcp(SocketChannel.accept(socket), front, client);
    };
    if (!this.#options.accepts_proxy || !this.#trusted.has(peer.address)) return serve(peer);
    readProxyHeader(socket, (header) => {
      if (typeof header !== 'string') return serve(header.client ?? peer);
      resetNow(socket);
      if (header === 'closed') return;
      const text =
        `the load balancer ${peer.address} sent no valid PROXY header. ` +
        'Configure it to send one, or remove --front-accept-proxy';
      this.#log('warn', 'keep-proxy-header', text);
    });
  }

  async #serveTcp(client: Channel, front: number, endpoints: Endpoints): Promise<void> {
    const connection = await this.#router.connect(front, endpoints, () => !client.is_broken);
    if (connection === undefined) client.reset();
    else relay(client, connection.channel);
  }

  /**
   * A paused program gets no new request, because a successor could still serve that. The stream waits here,
   * because on slow machines the program runs only briefly between pauses, and a distant node's retries could
   * miss all of them.
   */
  #onStream(stream: TunnelStream, request: StreamRequest): void {
    const { listen, upstream, isPaused } = this.#options;
    const is_paused = isPaused?.() === true;
    const is_primary =
      listen[request.front] !== undefined && (is_paused || upstream(request.front)?.type === 'here');
    const release = is_primary ? this.limits.admit() : undefined;
    if (release === undefined) return stream.reset();
    stream.onClosed(release);
    if (!is_paused) return this.#serveStream(stream, request);
    const resume = (): void =>
      upstream(request.front)?.type === 'here' ? this.#serveStream(stream, request) : stream.reset();
    this.#paused_streams.add(resume);
    stream.onClosed(() => this.#paused_streams.delete(resume));
  }

  #serveStream(stream: TunnelStream, { front, epoch, is_http, client }: StreamRequest): void {
    const { modes } = this.#options;
    // While `--front-mode` is being changed node by node, the forwarding node may relay a client's raw bytes.
    // The primary then parses them itself, so that the program still gets no forged header.
    if (modes[front] === 'http' && !is_http) {
      stream.accept();
      return this.#http?.serve(new ChannelStream(stream), front, client);
    }
    void this.#router.connectLocal(front, epoch, client).then((program) => {
      if (program === undefined) return stream.reset();
      stream.accept();
      relay(stream, program);
    });
  }
}

/** Resolves to whether the condition became true in time. */
async function waitUntil(condition: () => boolean, timeout_ms: number): Promise<boolean> {
  const until_ms = performance.now() + timeout_ms;
  while (!condition() && performance.now() < until_ms) await pause(WAIT_MS);
  return condition();
}
