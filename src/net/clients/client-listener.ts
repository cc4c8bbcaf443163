/**
 * A node's TCP port: accepts connections, and limits their number (spec.md, "Clients").
 *
 * Clients share this port with peers that catch up, receive large messages or open a proxy tunnel. Clients
 * that use all connections must not prevent that, so each admitted connection has a slot of one of three
 * kinds:
 *
 *     ordinary    any client, up to `max_connections` less the reserved slots
 *     reserved    a peer, usually one that requests the log
 *     peer        a connection that has presented a valid ticket; it does not count towards the limit
 *
 * With a cluster key, a connection gets its slot after it has authenticated (`Authentication`). Without one,
 * it gets an ordinary slot at once. If none is free, a connection from a member's host is put on probation,
 * and its first message must show that it is a peer.
 *
 * Invariants:
 *
 * - A connection has at most one slot, and `#taken` counts the entries of `#slots`.
 * - Connections without a slot are bounded too: those on probation, those being rejected, those not yet
 *   authenticated, and tunnels.
 * - `onClosed` is called once for each connection that had a slot, and for no other.
 * - All connections share one `AdmissionControl`, `LargeMessageLimiter` and `OutputBudget`, because limits
 *   per connection would not bound their sum.
 */
import { createServer, type Server, type Socket } from 'node:net';

import type { Address } from '../../core/types/address.js';
import { connectionId, type ConnectionId } from '../../core/types/ids.js';
import { MessageType, type Message } from '../../core/types/message.js';
import { Slab } from '../../wire/bytes/slab.js';
import { MessageWriter } from '../../wire/bytes/message-writer.js';
import { afterPolling } from '../common/after-polling.js';
import { ClientConnection, type ConnectionContext, type ConnectionHandlers } from './client-connection.js';
import type { AuthConfig } from '../common/auth-config.js';
import { AdmissionControl } from './admission-control.js';
import { LargeMessageLimiter } from './large-message-limiter.js';
import { LocalSocket } from './local-socket.js';
import { WriteBuffer } from './write-buffer.js';
import { plainHost } from '../common/hosts.js';
import { listenError } from '../common/listen-error.js';
import { errorCode } from '../../common/errors.js';
import { limitedLog, type Log } from '../../common/logging.js';
import {
  CLIENT_TYPES,
  DEFAULT_LISTENER_LIMITS,
  type ClientListener,
  type ListenerLimits,
  type ListenerOptions,
  type ConnectionCounts,
} from './listener-options.js';
import { OutputBudget } from './output-budget.js';
import { TickBudget } from './tick-budget.js';
import { Tick } from './tick.js';
import { Authentication, type AuthenticationOptions } from './authentication.js';

export { ClientConnection };
export type { ClientMessage, ClientRefusal, ConnectionLimits } from './client-connection.js';
export { APP_TYPES, CLIENT_TYPES, DEFAULT_LISTENER_LIMITS } from './listener-options.js';
export type {
  ClientListener,
  ListenerLimits,
  ListenerOptions,
  ConnectionCounts,
} from './listener-options.js';

/** Time for a candidate for a reserved slot to send its first message. */
const HELLO_TIMEOUT_MS = 1_000;

/**
 * Maximum number of candidates for reserved slots; another evicts the oldest. A peer sends its request in the
 * first segment, so it is evicted only if this many connections arrive within one round trip.
 */
const MAX_ON_PROBATION = 32;

/**
 * Rejected connections that receive an error and a graceful close. Any beyond this are closed immediately.
 */
const MAX_REJECTED = 64;

/** Each other member needs one tunnel. Another evicts the oldest, which may belong to a host that is off. */
const MAX_TUNNELS = 32;

/** Listen backlog. The kernel may lower it. */
const BACKLOG = 1024;

/** Time that `close` allows for flushing output. */
const CLOSE_GRACE_MS = 2_000;

/** TCP keepalive eventually closes connections from vanished hosts. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Listens for clients (spec.md, "Clients"). `onClosed` is called for every admitted connection, even one that
 * sent nothing. Rejects with a `ListenError` if the port cannot be bound.
 */
export async function openClientListener(options: ListenerOptions): Promise<ClientListener> {
  const listener = new Listener(options);
  await listener.listen();
  return listener;
}

/** Creates a listener without calling `listen`. */
export function newClientListener(options: ListenerOptions): ClientListener {
  return new Listener(options);
}

/** Shared by all listeners, so that connection ids are unique within the process. */
let last_connection_id = 0;

export function newConnectionId(): ConnectionId {
  return connectionId(++last_connection_id);
}

/**
 * A `peer` connection carries large messages to an agent. There is one per agent, and it does not count
 * toward the limit.
 */
type SlotKind = 'ordinary' | 'reserved' | 'peer';

class Listener implements ClientListener {
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  #reserved: { readonly slots: number; readonly addresses: ReadonlySet<string> };
  readonly #log: Log;
  readonly #now_ms: () => number;
  readonly #server: Server;
  readonly #budget: OutputBudget;
  readonly #tick: Tick;
  readonly #admission: AdmissionControl<ClientConnection>;
  readonly #read_budget = new TickBudget();
  readonly #encode_budget = new TickBudget();
  readonly #large_messages: LargeMessageLimiter<ClientConnection>;
  readonly #request_slab = new Slab();
  readonly #write_buffer = new WriteBuffer();
  /** Admitted connections and their slot kinds. */
  readonly #slots = new Map<ClientConnection, SlotKind>();
  readonly #taken: Record<SlotKind, number> = { ordinary: 0, reserved: 0, peer: 0 };
  /** Candidates for a reserved slot, oldest first. */
  readonly #probation = new Set<ClientConnection>();
  readonly #rejected = new Set<ClientConnection>();
  /** Size limits of the two sets above. */
  readonly #passing: { readonly on_probation: number; readonly turned_away: number };
  /** Proxy tunnels, oldest first. They have no slot. Each has a function that rechecks its key. */
  readonly #tunnels = new Map<Socket, () => void>();
  /** Undefined if the node has no key. */
  readonly #authentication: Authentication | undefined;
  #address: Address;
  #writer: MessageWriter;
  #longest_transfer_ms = 0;
  #closing: Promise<void> | undefined;
  #onAllGone: (() => void) | undefined;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LISTENER_LIMITS, ...options.limits };
    const { max_strangers: max_unauthenticated = Infinity } = this.#limits;
    this.#passing = {
      on_probation: Math.min(MAX_ON_PROBATION, Math.ceil(max_unauthenticated / 3)),
      turned_away: Math.min(MAX_REJECTED, Math.floor((2 * max_unauthenticated) / 3)),
    };
    this.#reserved = { slots: 0, addresses: new Set() };
    this.reserve(options.reserved?.addresses ?? [], options.reserved?.slots ?? 0);
    this.#now_ms = options.now_ms ?? (() => performance.now());
    this.#log = limitedLog(options.log, this.#now_ms);
    this.#budget = new OutputBudget(this.#limits.max_total_buffered_bytes);
    this.#tick = new Tick(this.#now_ms);
    this.#admission = new AdmissionControl({
      openRequests: () => options.admission?.openRequests() ?? 0,
      isHeldUp: () => options.admission?.isHeldUp?.() === true,
      isAtLimit: (connection) => options.admission?.isAtLimit?.(connection) === true,
      // A connection's first message is always handled: it may be a catch-up request or Done.
      isExempt: (connection) =>
        connection.fresh ||
        !connection.is_known ||
        this.#isPeer(connection) ||
        options.admission?.isExempt(connection) === true,
      batch: options.batch,
    });
    // Without admission options, every connection is an application. Unauthenticated connections have their
    // own budget.
    this.#large_messages = new LargeMessageLimiter(
      (connection) => !connection.is_known || options.admission?.isExempt(connection) !== false,
    );
    this.#authentication = options.guard && new Authentication(this.#authenticationOptions(options.guard));
    this.#address = options.address;
    this.#writer = this.#newWriter(options.address);
    this.#server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      (socket) => this.#accept(socket),
    );
  }

  #authenticationOptions(guard: AuthConfig): AuthenticationOptions {
    const { max_connections, max_strangers: max_unauthenticated = max_connections } = this.#limits;
    return {
      guard,
      max_unauthenticated,
      log: this.#log,
      connect: (socket, known) => this.#connect(socket, () => undefined, known),
      claimSlot: (connection, is_peer) => this.#assignAuthenticatedSlot(connection, is_peer),
      isPeerHost: (host) => this.#reserved.addresses.has(host),
      onRefused: (code) => this.#options.onRefused(code),
      authenticated: () => this.#slots.keys(),
    };
  }

  /** Assigns a slot after authentication. Agents use ordinary slots only when the reserved ones are taken. */
  #assignAuthenticatedSlot(connection: ClientConnection, is_peer: boolean): boolean {
    if (is_peer && this.#taken.reserved < this.#reserved.slots) this.#assignSlot(connection, 'reserved');
    else if (this.#ordinaryLeft() > 0) this.#assignSlot(connection, 'ordinary');
    else {
      this.#refuse(connection);
      return false;
    }
    return true;
  }

  get connection_counts(): ConnectionCounts | undefined {
    return this.#authentication?.connection_counts;
  }

  recheck(): void {
    this.#authentication?.recheck();
    for (const recheck of this.#tunnels.values()) recheck();
  }

  reserve(addresses: readonly string[], slots: number): void {
    this.#reserved = { slots, addresses: new Set(addresses) };
  }

  get address(): Address {
    return this.#address;
  }

  get connections(): number {
    return this.#taken.ordinary + this.#taken.reserved;
  }

  get is_full(): boolean {
    return this.#ordinaryLeft() <= 0;
  }

  /** Number of free unreserved slots. */
  #ordinaryLeft(): number {
    return this.#limits.max_connections - this.#reserved.slots - this.#taken.ordinary;
  }

  takeLongestTransfer_ms(): number {
    const longest_ms = this.#longest_transfer_ms;
    this.#longest_transfer_ms = 0;
    return longest_ms;
  }

  #onTransfer(connection: ClientConnection, ms: number): void {
    if (this.#slots.get(connection) !== 'ordinary') return;
    this.#longest_transfer_ms = Math.max(this.#longest_transfer_ms, ms);
  }

  wake(): void {
    this.#large_messages.wake();
    this.#admission.wake();
  }

  async listen(): Promise<void> {
    const { address } = this.#options;
    await new Promise<void>((resolve, reject) => {
      const refused = (error: Error) => {
        this.#authentication?.close();
        reject(listenError(error, 'TCP', address));
      };
      this.#server.once('error', refused);
      const where = { host: address.address, port: Number(address.port), backlog: BACKLOG, exclusive: true };
      this.#server.listen(where, () => {
        this.#server.off('error', refused);
        this.#server.on('error', (error) => this.#acceptFailed(error));
        resolve();
      });
    });
    const bound = this.#server.address();
    if (bound === null || typeof bound !== 'object') return;
    this.#address = { address: bound.address, port: String(bound.port) };
    this.#writer = this.#newWriter(this.#address);
  }

  #newWriter(bound: Address): MessageWriter {
    const { self = bound, newWriter } = this.#options;
    return newWriter?.(self) ?? new MessageWriter(self);
  }

  close(grace_ms = CLOSE_GRACE_MS): Promise<void> {
    this.#closing ??= this.#closeAll(grace_ms);
    return this.#closing;
  }

  async #closeAll(grace_ms: number): Promise<void> {
    const server_closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#authentication?.close();
    for (const socket of this.#tunnels.keys()) socket.destroy();
    const deadline = setTimeout(() => {
      for (const connection of this.#allConnections()) connection.destroy();
    }, grace_ms);
    for (const connection of this.#allConnections()) connection.close();
    if (this.#allConnections().length > 0) await new Promise<void>((resolve) => (this.#onAllGone = resolve));
    clearTimeout(deadline);
    await server_closed;
  }

  #allConnections(): ClientConnection[] {
    const unauthenticated = this.#authentication?.unauthenticated ?? [];
    return [...this.#slots.keys(), ...this.#probation, ...this.#rejected, ...unauthenticated];
  }

  /** Usually caused by the file descriptor limit. Existing connections are unaffected. */
  #acceptFailed(error: Error): void {
    this.#log(
      'warn',
      'accept-failed',
      `could not accept a connection (${errorCode(error)}); the file descriptor limit (ulimit -n) may be too low`,
    );
  }

  #accept(socket: Socket): void {
    this.#admission.onAccepted();
    // A socket has no remote address if the client disconnected before it was accepted.
    if (socket.remoteAddress === undefined || this.#closing !== undefined) {
      socket.on('error', () => undefined);
      socket.destroy();
      return;
    }
    if (this.#authentication !== undefined) this.#authentication.enter(socket);
    else if (this.#ordinaryLeft() > 0) this.#admitOrdinary(socket);
    else if (this.#mayClaimReserved(plainHost(socket.remoteAddress))) this.#putOnProbation(socket);
    else this.#rejectSocket(socket);
  }

  connectLocally(): Socket {
    const [client, server] = LocalSocket.pair();
    if (this.#authentication === undefined || this.#closing !== undefined) this.#accept(server);
    else this.#authentication.enterLocally(server);
    return client;
  }

  #mayClaimReserved(remote_address: string): boolean {
    return this.#taken.reserved < this.#reserved.slots && this.#reserved.addresses.has(remote_address);
  }

  #admitOrdinary(socket: Socket): void {
    this.#assignSlot(
      this.#connect(socket, () => undefined),
      'ordinary',
    );
  }

  #assignSlot(connection: ClientConnection, place: SlotKind): void {
    this.#freeSlot(connection);
    this.#slots.set(connection, place);
    this.#taken[place]++;
  }

  /** Frees a connection's slot. Returns false if it had none. */
  #freeSlot(connection: ClientConnection): boolean {
    const place = this.#slots.get(connection);
    if (place === undefined) return false;
    this.#slots.delete(connection);
    this.#taken[place]--;
    return true;
  }

  #isPeer(connection: ClientConnection): boolean {
    return this.#slots.get(connection) === 'peer';
  }

  #onTicket(connection: ClientConnection, ticket: string, received?: number): void {
    if (this.#options.redeem?.(connection, ticket, received) !== true) connection.close();
    else if (!this.#isPeer(connection)) this.#assignSlot(connection, 'peer');
  }

  #onTunnel({ access }: ClientConnection, socket: Socket): boolean {
    const isAllowed = (): boolean => access?.may_tunnel !== false;
    const retire = isAllowed() ? this.#options.acceptTunnel?.(socket) : undefined;
    if (retire === undefined) return false;
    const [oldest] = this.#tunnels.keys();
    if (this.#tunnels.size >= MAX_TUNNELS) oldest?.destroy();
    this.#tunnels.set(socket, () => isAllowed() || retire());
    socket.once('close', () => this.#tunnels.delete(socket));
    return true;
  }

  #putOnProbation(socket: Socket): void {
    for (const oldest of this.#probation) {
      if (this.#probation.size < this.#passing.on_probation) break;
      this.#endProbation(oldest);
    }
    const timer = setTimeout(() => {
      afterPolling(() => {
        if (this.#probation.has(connection)) this.#endProbation(connection);
      });
    }, HELLO_TIMEOUT_MS);
    const admit = (message: Message | undefined): boolean => {
      clearTimeout(timer);
      const wants_log = message?.type === MessageType.ClientApp && message.request.noset;
      const showsTicket = message?.type === MessageType.Empty && message.ticket !== undefined;
      if (!(wants_log || showsTicket) || this.#taken.reserved >= this.#reserved.slots) {
        this.#endProbation(connection);
        return false;
      }
      this.#probation.delete(connection);
      this.#assignSlot(connection, 'reserved');
      return true;
    };
    const connection = this.#connect(socket, () => clearTimeout(timer), { admit });
    this.#probation.add(connection);
  }

  #endProbation(connection: ClientConnection): void {
    this.#probation.delete(connection);
    this.#refuse(connection);
  }

  #rejectSocket(socket: Socket): void {
    this.#refuse(this.#connect(socket, () => undefined));
  }

  /** Sends `too-many-connections` and closes. Under a flood, closes without the error. */
  #refuse(connection: ClientConnection): void {
    this.#logFull(connection.remote);
    const { max_connections } = this.#limits;
    if (this.#rejected.size >= this.#passing.turned_away) {
      this.#options.onRefused('too-many-connections');
      connection.destroy();
      return;
    }
    this.#rejected.add(connection);
    connection.refuse(
      'too-many-connections',
      `all ${max_connections} connection slots are in use; close unused connections or use another node`,
    );
    connection.close();
  }

  #logFull(remote: string): void {
    const { max_connections } = this.#limits;
    const text = `rejected a connection from ${remote}: all ${max_connections} connection slots are in use`;
    this.#log('warn', 'too-many-connections', text, { remote, max_connections });
  }

  #connect(
    socket: Socket,
    onGone: () => void,
    more: Pick<ConnectionContext, 'admit' | 'access' | 'pre_auth' | 'onAuthenticated'> = {},
  ): ClientConnection {
    const options = this.#options;
    const handlers: ConnectionHandlers = {
      onMessage: (connection, message) => options.onMessage(connection, message),
      onGreeting: (connection, greeting) => options.onGreeting?.(connection, greeting),
      onTicket: (connection, ticket, received) => this.#onTicket(connection, ticket, received),
      onTunnel: (connection, tunnel) => this.#onTunnel(connection, tunnel),
      onEnded: (connection) => {
        if (this.#isPeer(connection) || !connection.is_known) connection.close();
        else options.onEnded(connection);
      },
      onClosed: (connection) => {
        onGone();
        this.#leave(connection);
      },
      onRefused: (code, connection, why) => options.onRefused(code, connection, why),
      onEmpty: (connection) => options.onEmpty?.(connection),
      onTransfer: (connection, ms) => this.#onTransfer(connection, ms),
      isBusy: (connection) => this.#isPeer(connection) || options.isBusy?.(connection) === true,
      isWatching: (connection) => options.isWatching?.(connection) === true,
      settle: () => options.settle?.(),
    };
    return new ClientConnection(socket, {
      id: newConnectionId(),
      writer: this.#writer,
      limits: this.#limits,
      allowed: options.allowed ?? CLIENT_TYPES,
      handlers,
      budget: this.#budget,
      admission: this.#admission,
      large_messages: this.#large_messages,
      read_budget: this.#read_budget,
      encode_budget: this.#encode_budget,
      isClient: (connection) =>
        !this.#isPeer(connection) && this.#options.admission?.isExempt(connection) === false,
      request_slab: this.#request_slab,
      write_buffer: this.#write_buffer,
      tick: this.#tick,
      log: this.#log,
      now_ms: this.#now_ms,
      ...more,
    });
  }

  #leave(connection: ClientConnection): void {
    this.#probation.delete(connection);
    this.#rejected.delete(connection);
    this.#authentication?.leave(connection);
    if (this.#freeSlot(connection)) this.#options.onClosed(connection);
    if (this.#onAllGone !== undefined && this.#allConnections().length === 0) this.#onAllGone();
  }
}
