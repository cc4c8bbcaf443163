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

/** A connection that asks for a reserved place has this long to say what it wants. */
const HELLO_TIMEOUT_MS = 1_000;

/**
 * Connections that may be about to ask for a reserved place; one more ends the oldest. A peer asks with its first
 * segment, so it is pushed out only by this many newcomers within one round trip.
 */
const MAX_ON_PROBATION = 32;

/** Refused connections that are told why and seen off politely; in a storm the rest are just closed. */
const MAX_TURNED_AWAY = 64;

/** Connections that the system keeps for us until they are accepted; it may cut this to its own limit. */
const BACKLOG = 1024;

/** How long `close` lets connections get their last output out. */
const CLOSE_GRACE_MS = 2_000;

/** Silent connections are probed by TCP after this time, so that those of vanished hosts end some day. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Listens for clients (spec.md, "Clients"). `onClosed` is called for every admitted connection, also for those that
 * never said anything. Rejects with a `ListenError` that says what to do if the port can't be had.
 */
export async function openClientListener(options: ListenerOptions): Promise<ClientListener> {
  const listener = new Listener(options);
  await listener.listen();
  return listener;
}

/** The same, which has yet to `listen`. */
export function newClientListener(options: ListenerOptions): ClientListener {
  return new Listener(options);
}

/** One counter for all listeners of the process, so that a connection's name is never used twice in an agent's life. */
let last_connection_id = 0;

export function newConnectionId(): ConnectionId {
  return connectionId(++last_connection_id);
}

/** `peer`: it carries large messages to an agent, of which there is one connection for each, and takes no place. */
type Place = 'ordinary' | 'reserved' | 'peer';

class Listener implements ClientListener {
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  #reserved: { readonly places: number; readonly addresses: ReadonlySet<string> };
  readonly #log: Log;
  readonly #now_ms: () => number;
  readonly #server: Server;
  readonly #budget: OutputBudget;
  readonly #turn: Tick;
  readonly #intake: AdmissionControl<ClientConnection>;
  readonly #large_texts: LargeMessageLimiter<ClientConnection>;
  readonly #kept = new Slab();
  readonly #room = new WriteBuffer();
  /** Admitted connections and the kind of place that each takes. */
  readonly #places = new Map<ClientConnection, Place>();
  readonly #taken: Record<Place, number> = { ordinary: 0, reserved: 0, peer: 0 };
  /** Connections that may still ask for a reserved place, oldest first. */
  readonly #probation = new Set<ClientConnection>();
  readonly #turned_away = new Set<ClientConnection>();
  /** How many there may be of both. */
  readonly #passing: { readonly on_probation: number; readonly turned_away: number };
  /** Where the node has a key. */
  readonly #authentication: Authentication | undefined;
  #address: Address;
  #writer: MessageWriter;
  #closing: Promise<void> | undefined;
  #onAllGone: (() => void) | undefined;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LISTENER_LIMITS, ...options.limits };
    const { max_strangers = Infinity } = this.#limits;
    this.#passing = {
      on_probation: Math.min(MAX_ON_PROBATION, Math.ceil(max_strangers / 3)),
      turned_away: Math.min(MAX_TURNED_AWAY, Math.floor((2 * max_strangers) / 3)),
    };
    this.#reserved = { places: 0, addresses: new Set() };
    this.reserve(options.reserved?.addresses ?? [], options.reserved?.places ?? 0);
    this.#now_ms = options.now_ms ?? (() => performance.now());
    this.#log = limitedLog(options.log, this.#now_ms);
    this.#budget = new OutputBudget(this.#limits.max_total_buffered_bytes);
    this.#turn = new Tick(this.#now_ms);
    this.#intake = new AdmissionControl({
      openRequests: () => options.intake?.openRequests() ?? 0,
      isHeldUp: () => options.intake?.isHeldUp?.() === true,
      // Who is new is heard once at any time: it may be a peer that lacks entries, or somebody who says Done.
      isExempt: (connection) =>
        connection.fresh ||
        !connection.isKnown ||
        this.#isPeer(connection) ||
        options.intake?.isExempt(connection) === true,
      together: options.together,
    });
    // Where nothing is held back, whoever connects is an application.
    // Strangers have a room of their own.
    this.#large_texts = new LargeMessageLimiter(
      (connection) => !connection.isKnown || options.intake?.isExempt(connection) !== false,
    );
    this.#authentication = options.guard && new Authentication(this.#reception(options.guard));
    this.#address = options.address;
    this.#writer = this.#newWriter(options.address);
    this.#server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      (socket) => this.#accept(socket),
    );
  }

  #reception(guard: AuthConfig): AuthenticationOptions {
    const { max_connections, max_strangers = max_connections } = this.#limits;
    return {
      guard,
      max_strangers,
      log: this.#log,
      connect: (socket, known) => this.#connect(socket, () => undefined, known),
      seat: (connection, isPeer) => this.#seatKnown(connection, isPeer),
      isPeerHost: (host) => this.#reserved.addresses.has(host),
      onRefused: (code) => this.#options.onRefused(code),
      seated: () => this.#places.keys(),
    };
  }

  /** Agents have places of their own, and take others only if they have more to say. */
  #seatKnown(connection: ClientConnection, isPeer: boolean): boolean {
    if (isPeer && this.#taken.reserved < this.#reserved.places) this.#seat(connection, 'reserved');
    else if (this.#ordinaryLeft() > 0) this.#seat(connection, 'ordinary');
    else {
      this.#refuse(connection);
      return false;
    }
    return true;
  }

  get speakers(): ConnectionCounts | undefined {
    return this.#authentication?.speakers;
  }

  recheck(): void {
    this.#authentication?.recheck();
  }

  reserve(addresses: readonly string[], places: number): void {
    this.#reserved = { places, addresses: new Set(addresses) };
  }

  get address(): Address {
    return this.#address;
  }

  get connections(): number {
    return this.#taken.ordinary + this.#taken.reserved;
  }

  get isFull(): boolean {
    return this.#ordinaryLeft() <= 0;
  }

  /** Places that anybody may take. */
  #ordinaryLeft(): number {
    return this.#limits.max_connections - this.#reserved.places - this.#taken.ordinary;
  }

  wake(): void {
    this.#large_texts.wake();
    this.#intake.wake();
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
    const impatience = setTimeout(() => {
      for (const connection of this.#everyone()) connection.destroy();
    }, grace_ms);
    for (const connection of this.#everyone()) connection.close();
    if (this.#everyone().length > 0) await new Promise<void>((resolve) => (this.#onAllGone = resolve));
    clearTimeout(impatience);
    await server_closed;
  }

  #everyone(): ClientConnection[] {
    const strangers = this.#authentication?.strangers ?? [];
    return [...this.#places.keys(), ...this.#probation, ...this.#turned_away, ...strangers];
  }

  /** Out of descriptors, mostly. The system's queue keeps the connection or drops it; those we have go on. */
  #acceptFailed(error: Error): void {
    this.#log(
      'warn',
      'accept-failed',
      `could not accept a connection (${errorCode(error)}): too few file descriptors? Raise the limit (ulimit -n)`,
    );
  }

  #accept(socket: Socket): void {
    this.#intake.newcomer();
    // The other side may be gone again before it was accepted; without an address there is nobody to serve.
    if (socket.remoteAddress === undefined || this.#closing !== undefined) {
      socket.on('error', () => undefined);
      socket.destroy();
      return;
    }
    if (this.#authentication !== undefined) this.#authentication.enter(socket);
    else if (this.#ordinaryLeft() > 0) this.#admitOrdinary(socket);
    else if (this.#mayAskForReserved(plainHost(socket.remoteAddress))) this.#putOnProbation(socket);
    else this.#turnAway(socket);
  }

  #mayAskForReserved(remote_address: string): boolean {
    return this.#taken.reserved < this.#reserved.places && this.#reserved.addresses.has(remote_address);
  }

  #admitOrdinary(socket: Socket): void {
    this.#seat(
      this.#connect(socket, () => undefined),
      'ordinary',
    );
  }

  #seat(connection: ClientConnection, place: Place): void {
    this.#unseat(connection);
    this.#places.set(connection, place);
    this.#taken[place]++;
  }

  /** False if it had none. */
  #unseat(connection: ClientConnection): boolean {
    const place = this.#places.get(connection);
    if (place === undefined) return false;
    this.#places.delete(connection);
    this.#taken[place]--;
    return true;
  }

  #isPeer(connection: ClientConnection): boolean {
    return this.#places.get(connection) === 'peer';
  }

  #onTicket(connection: ClientConnection, ticket: string): void {
    if (this.#options.redeem?.(connection, ticket) !== true) connection.close();
    else if (!this.#isPeer(connection)) this.#seat(connection, 'peer');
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
      const wantsLog = message?.type === MessageType.ClientApp && message.request.noset;
      const showsTicket = message?.type === MessageType.Empty && message.ticket !== undefined;
      if (!(wantsLog || showsTicket) || this.#taken.reserved >= this.#reserved.places) {
        this.#endProbation(connection);
        return false;
      }
      this.#probation.delete(connection);
      this.#seat(connection, 'reserved');
      return true;
    };
    const connection = this.#connect(socket, () => clearTimeout(timer), { admit });
    this.#probation.add(connection);
  }

  #endProbation(connection: ClientConnection): void {
    this.#probation.delete(connection);
    this.#refuse(connection);
  }

  #turnAway(socket: Socket): void {
    this.#refuse(this.#connect(socket, () => undefined));
  }

  /** Tells a connection that there is no room, and closes it; in a storm, only closes it. */
  #refuse(connection: ClientConnection): void {
    this.#logFull(connection.remote);
    const { max_connections } = this.#limits;
    if (this.#turned_away.size >= this.#passing.turned_away) {
      this.#options.onRefused('too-many-connections');
      connection.destroy();
      return;
    }
    this.#turned_away.add(connection);
    connection.refuse(
      'too-many-connections',
      `all ${max_connections} places are taken; close connections that aren't needed, or ask another node`,
    );
    connection.close();
  }

  #logFull(remote: string): void {
    const { max_connections } = this.#limits;
    const text = `turned ${remote} away: all ${max_connections} places for connections are taken`;
    this.#log('warn', 'too-many-connections', text, { remote, max_connections });
  }

  #connect(
    socket: Socket,
    onGone: () => void,
    more: Pick<ConnectionContext, 'admit' | 'access' | 'stranger' | 'welcome'> = {},
  ): ClientConnection {
    const options = this.#options;
    const handlers: ConnectionHandlers = {
      onMessage: (connection, message) => options.onMessage(connection, message),
      onGreeting: (connection, greeting) => options.onGreeting?.(connection, greeting),
      onTicket: (connection, ticket) => this.#onTicket(connection, ticket),
      onEnded: (connection) => {
        if (this.#isPeer(connection) || !connection.isKnown) connection.close();
        else options.onEnded(connection);
      },
      onClosed: (connection) => {
        onGone();
        this.#leave(connection);
      },
      onRefused: (code, connection, why) => options.onRefused(code, connection, why),
      onEmpty: (connection) => options.onEmpty?.(connection),
      isBusy: (connection) => this.#isPeer(connection) || options.isBusy?.(connection) === true,
      settle: () => options.settle?.(),
    };
    return new ClientConnection(socket, {
      id: newConnectionId(),
      writer: this.#writer,
      limits: this.#limits,
      allowed: options.allowed ?? CLIENT_TYPES,
      handlers,
      budget: this.#budget,
      intake: this.#intake,
      large_texts: this.#large_texts,
      kept: this.#kept,
      room: this.#room,
      turn: this.#turn,
      log: this.#log,
      now_ms: this.#now_ms,
      ...more,
    });
  }

  #leave(connection: ClientConnection): void {
    this.#probation.delete(connection);
    this.#turned_away.delete(connection);
    this.#authentication?.leave(connection);
    if (this.#unseat(connection)) this.#options.onClosed(connection);
    if (this.#onAllGone !== undefined && this.#everyone().length === 0) this.#onAllGone();
  }
}
