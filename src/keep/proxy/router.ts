/**
 * Connects clients to the program, wherever it runs, and holds them while it runs nowhere.
 *
 * The program moves with each failover. An epoch is the period in which one node is the primary, and
 * `options.upstream` returns the destination that this node currently knows, with its epoch:
 *
 * - `here`: this node is the primary. The router connects to the program's local port.
 * - `tunnel`: another node is. The router opens a stream in its one tunnel to that node (`tunnel.ts`), whose
 *   router then runs `connectLocal`.
 * - Undefined: no primary accepts connections.
 *
 * Normally the first attempt of `connect` succeeds. If the primary of epoch 4 has crashed, `connect` repeats
 * the attempt every `RETRY_MS`, for up to `wait_ms`. Once epoch 5 has an upstream, the router drops the old
 * tunnel, opens a new one and connects the waiting clients. Repeating is safe, because no byte of a client is
 * sent before `connect` has returned.
 *
 * Invariants:
 *
 * - Every connection to the local program has the output gate, which delays the program's output until the
 *   earlier writes are replicated (R4). Other connections have none, because the primary has applied its own.
 * - A local connection is used only if, after it was established, the epoch is the same and the listener
 *   belongs to the program. The writes of any other process on that port would not be replicated (R7).
 * - `#epoch` never decreases, and the remote connections of an earlier epoch are dropped. The caller ends the
 *   local ones with `resetConnections`.
 * - A stream goes only to the primary's port that `matchMappings` selects. Without one, the client is not
 *   forwarded.
 * - `connect` returns no connection on a path that is being drained.
 */
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { formatMappings, matchMappings, type PortMapping } from '../../cluster/program/port-mappings.js';
import type { Log } from '../../common/logging.js';
import type { Address } from '../../core/types/address.js';
import { isRunning } from '../../process/processes.js';
import type { Channel } from './channel.js';
import { DIAL_TIMEOUT_MS } from './dial.js';
import { Drain } from './drain.js';
import { formatProxyHeader, type Endpoints } from './proxy-protocol.js';
import { SocketChannel, type Gate } from './socket-channel.js';
import { TunnelClient } from './tunnel.js';

/** The interval at which a waiting client checks for an upstream. */
const RETRY_MS = 20;

/** The minimum interval between failed connection attempts of all clients together. */
export const MIN_PAUSE_MS = 10;

/** The dial timeout doubles after each failure, up to this limit. */
const MAX_DIAL_MS = 3_000;

/** The minimum interval between attempts to open a tunnel. */
const TUNNEL_RETRY_MS = 200;

/** Tunnels keep stalling if two have done so within this time. A single stall may be a pause of the primary. */
const STALLS_WITHIN_MS = 30_000;

export const PROXY_MODES = ['tcp', 'http', 'proxy-v1', 'proxy-v2'] as const;
export type ProxyMode = (typeof PROXY_MODES)[number];

/**
 * The destination of new connections: the local program (`here`), or the node port of the primary (`tunnel`).
 */
export interface Upstream {
  readonly type: 'here' | 'tunnel';
  readonly epoch: number;
  readonly address: Address;
}

export interface UpstreamConnection {
  readonly channel: Channel;
  readonly epoch: number;
  readonly drain: Drain;
}

export interface TunnelDialer {
  /** With a cluster key, the connection is encrypted and authenticated. */
  readonly dialTunnel: (address: Address) => Socket;
  readonly has_key: boolean;
}

export interface RouterOptions extends Gate {
  readonly fronts: readonly (PortMapping & { readonly mode: ProxyMode })[];
  /** Undefined while no primary accepts connections. */
  readonly upstream: (front: number) => Upstream | undefined;
  /** Whether the process that listens on the local port belongs to the program. */
  readonly isProgram: (front: number) => boolean;
  /** The pid of the process that listens there. */
  readonly listenerOf: (front: number) => number | undefined;
  /** Undefined until the node has joined the cluster. */
  readonly peers: () => TunnelDialer | undefined;
  /** The grace period of a stalled primary, which tunnels must outlast. */
  readonly grace_ms?: () => number;
  /** Whether this node is the primary, and has paused its program. `ProgramProxy.onPauseEnd` must follow. */
  readonly isPaused?: () => boolean;
  /** How long a client waits for a primary. */
  readonly wait_ms: number;
  readonly log: Log;
}

/** The result of the last attempt to connect to the upstream of an epoch. */
interface DialState {
  readonly epoch: number;
  is_reachable: boolean;
  /** While it is unreachable: the time and the timeout of the next attempt. */
  next_ms: number;
  timeout_ms: number;
}

export class Router {
  /** The requests that this node has sent to its own program. */
  readonly local_drain = new Drain();
  /** When a tunnel to the current primary was last open. */
  tunnel_open_ms = -Infinity;
  /** Whether the last attempt of this epoch to connect to the local program has failed. */
  has_local_dial_failed = false;
  readonly #options: RouterOptions;
  /** By front. */
  readonly #dials: (DialState | undefined)[] = [];
  /** The connections to the local program. */
  readonly #local = new Set<SocketChannel>();
  /** The latest epoch that has had an upstream. */
  #epoch = 0;
  #tunnel: TunnelClient | undefined;
  #tunnel_ms = -Infinity;
  /** Whether the last tunnel of this epoch has failed, and no other is open yet. */
  #has_tunnel_failed = false;
  /** When the last two tunnels of this epoch that stalled were replaced. */
  #stalls_ms: readonly number[] = [];
  #is_closed = false;

  constructor(options: RouterOptions) {
    this.#options = options;
  }

  /** Whether any client is connected to the local program. */
  get is_busy(): boolean {
    return this.#local.size > 0;
  }

  /** The longest time for which the local program has been working on a request. */
  get longest_unanswered_ms(): number {
    const now_ms = performance.now();
    return [...this.#local].reduce((longest, channel) => Math.max(longest, channel.unanswered_ms(now_ms)), 0);
  }

  /** The tunnel to the primary, if it is open. */
  get tunnel(): TunnelClient | undefined {
    return this.#tunnel?.is_open === true ? this.#tunnel : undefined;
  }

  /** Whether a tunnel to the primary is open. It outlasts this node's membership. */
  get has_tunnel(): boolean {
    return this.#tunnel?.is_open === true && this.#options.upstream(0)?.type === 'tunnel';
  }

  /** Whether tunnels to the primary open, but then stop carrying data, as on a path that drops large packets. */
  get keeps_stalling(): boolean {
    return this.#stalls_ms.filter((at_ms) => performance.now() - at_ms < STALLS_WITHIN_MS).length > 1;
  }

  /** The primary, if this node cannot connect to it. */
  get unreached(): Upstream | undefined {
    const upstream = this.#options.upstream(0);
    const has_failed = this.#has_tunnel_failed && this.#tunnel?.is_open !== true;
    return upstream?.type === 'tunnel' && has_failed ? upstream : undefined;
  }

  /** Called periodically. Tests the route to a new primary, and drops the connections to an earlier one. */
  poll(): void {
    const upstream = this.#upstream(0);
    if (upstream?.type === 'tunnel') this.#tunnelTo(upstream);
  }

  /** Resets the connections to the local program. Output that the gate has released is still delivered. */
  resetConnections(): void {
    for (const channel of [...this.#local]) channel.drop();
  }

  /** Drops all connections, and fails the clients that wait. */
  close(): void {
    this.#is_closed = true;
    this.resetConnections();
    this.#dropRemote();
  }

  /** Resolves to undefined if no primary accepts the connection in time, or if `isWanted` turns false. */
  async connect(
    front: number,
    client: Endpoints,
    isWanted: () => boolean,
  ): Promise<UpstreamConnection | undefined> {
    const { limits, wait_ms } = this.#options;
    const until_ms = performance.now() + wait_ms;
    limits.counts.waiting++;
    try {
      while (!this.#is_closed && isWanted()) {
        const connection = await this.#attempt(front, client);
        if (connection?.drain.is_active === false && isWanted()) return connection;
        connection?.channel.reset();
        if (performance.now() >= until_ms) break;
        await pause(RETRY_MS);
      }
      return undefined;
    } finally {
      limits.counts.waiting--;
    }
  }

  /** Makes one attempt to connect to the program of `epoch` on this node. */
  async connectLocal(front: number, epoch: number, client: Endpoints): Promise<Channel | undefined> {
    const upstream = this.#upstream(front);
    if (upstream?.type !== 'here' || upstream.epoch !== epoch || this.local_drain.is_active) return undefined;
    const channel = await this.#dial(front, upstream);
    const mode = this.#options.fronts[front]?.mode;
    if (mode === 'proxy-v1' || mode === 'proxy-v2') {
      channel?.write(formatProxyHeader(mode === 'proxy-v1' ? 1 : 2, client));
    }
    return channel;
  }

  async #attempt(front: number, client: Endpoints): Promise<UpstreamConnection | undefined> {
    const upstream = this.#upstream(front);
    if (upstream === undefined) return undefined;
    const { type, epoch } = upstream;
    if (type === 'tunnel') {
      const tunnel = this.#tunnelTo(upstream);
      if (tunnel === undefined || tunnel.drain.is_active) return undefined;
      const target = this.#frontOnPrimary(front, tunnel);
      if (target === undefined) return undefined;
      const is_http = this.#options.fronts[front]?.mode === 'http';
      const channel = await tunnel.open({ front: target, epoch, is_http, client });
      return channel && { channel, epoch, drain: tunnel.drain };
    }
    const channel = await this.connectLocal(front, epoch, client);
    return channel && { channel, epoch, drain: this.local_drain };
  }

  #frontOnPrimary(front: number, { mappings }: TunnelClient): number | undefined {
    const { fronts, log } = this.#options;
    const target = mappings.length === 0 ? front : matchMappings(fronts, mappings)[front];
    if (target !== undefined) return target;
    const text =
      `cannot forward the clients of --front ${formatMappings(fronts.slice(front, front + 1))}: no flag ` +
      `of the primary (${formatMappings(mappings)}) matches it. Start all nodes with the same --front flags`;
    log('warn', 'keep-proxy-port', text);
    return undefined;
  }

  /**
   * Returns the current upstream, and advances `#epoch` to it. The primary of an earlier epoch may be off, so
   * its connections are dropped without waiting for it.
   */
  #upstream(front: number): Upstream | undefined {
    const upstream = this.#is_closed ? undefined : this.#options.upstream(front);
    if (upstream === undefined || upstream.epoch < this.#epoch) return undefined;
    if (upstream.epoch === this.#epoch) return upstream;
    this.#epoch = upstream.epoch;
    this.#dropRemote();
    return upstream;
  }

  #dropRemote(): void {
    const tunnel = this.#tunnel;
    this.#tunnel = undefined;
    this.#tunnel_ms = -Infinity;
    this.#has_tunnel_failed = false;
    this.#stalls_ms = [];
    this.tunnel_open_ms = -Infinity;
    this.#dials.length = 0;
    this.has_local_dial_failed = false;
    tunnel?.close();
  }

  /** Returns the open tunnel to the primary. If there is none, starts to open one. */
  #tunnelTo({ address }: Upstream): TunnelClient | undefined {
    if (this.#tunnel?.is_open === true) {
      this.#has_tunnel_failed = false;
      this.tunnel_open_ms = performance.now();
      return this.#tunnel;
    }
    if (this.#tunnel?.is_closed === false) return undefined;
    this.#has_tunnel_failed = this.#tunnel !== undefined;
    if (performance.now() - this.#tunnel_ms < TUNNEL_RETRY_MS) return undefined;
    this.#tunnel_ms = performance.now();
    if (this.#tunnel?.has_stalled === true) this.#stalls_ms = [...this.#stalls_ms.slice(-1), this.#tunnel_ms];
    const socket = this.#options.peers()?.dialTunnel(address);
    this.#tunnel = socket && new TunnelClient(socket, this.#options.grace_ms?.(), this.#options.limits.spill);
    return undefined;
  }

  /**
   * While the program is unreachable, only one attempt runs at a time. Thousands of clients may be waiting
   * after a failover.
   */
  async #dial(front: number, upstream: Upstream): Promise<Channel | undefined> {
    const { epoch, address } = upstream;
    this.#dials[front] ??= {
      epoch,
      is_reachable: false,
      next_ms: 0,
      timeout_ms: DIAL_TIMEOUT_MS,
    };
    const state = this.#dials[front];
    if (!state.is_reachable && performance.now() < state.next_ms) return undefined;
    state.next_ms = Infinity;
    // This checks the process that accepted the connection, and not the current one: a slow client may reach
    // the end of its response only after another run of the program has started.
    const isServing = (): boolean =>
      pid !== undefined &&
      isRunning(pid) &&
      (this.#isCurrent(front, upstream) || this.#isPaused(front, epoch));
    const gate = this.#gateFor(front, isServing, () => channel.abort());
    let pid: number | undefined = undefined;
    const { channel, connected } = SocketChannel.connect(address, state.timeout_ms, gate);
    this.#local.add(channel);
    channel.onClosed(() => this.#local.delete(channel));
    const is_connected = await connected;
    if (epoch === this.#epoch) this.has_local_dial_failed = !is_connected;
    state.is_reachable = is_connected && this.#isCurrent(front, upstream);
    pid = this.#options.listenerOf(front);
    if (state.is_reachable) return channel;
    channel.reset();
    state.next_ms = performance.now() + MIN_PAUSE_MS;
    state.timeout_ms = Math.min(2 * state.timeout_ms, MAX_DIAL_MS);
    return undefined;
  }

  /**
   * The kernel closes the connections of an exiting program normally. In HTTP mode such an end is turned into
   * a reset, or the proxy would mark a truncated response without a length as complete.
   */
  #gateFor(front: number, isServing: () => boolean, abort: () => void): Gate {
    const options = this.#options;
    if (options.fronts[front]?.mode !== 'http') return options;
    return {
      ...options,
      onOutput: (bytes, send) => options.onOutput(bytes, bytes > 0 || isServing() ? send : abort),
    };
  }

  /** A paused program is no upstream, but it has not exited either. */
  #isPaused(front: number, epoch: number): boolean {
    return epoch === this.#epoch && this.#options.isPaused?.() === true && this.#options.isProgram(front);
  }

  /**
   * Whether an upstream is still valid. The program may have exited during the connection attempt, and
   * another process may have taken its port.
   */
  #isCurrent(front: number, { type, epoch }: Upstream): boolean {
    const now = this.#options.upstream(front);
    return now?.type === type && now.epoch === epoch && (type !== 'here' || this.#options.isProgram(front));
  }
}
