/**
 * One TCP connection from a client, an application or a peer (spec.md, "Clients").
 *
 * Input is split into messages, which wait here until `AdmissionControl` calls `handleNext`. Each is then
 * decoded, admitted, authorized and passed to the handlers. Output is queued by `send`, and written once per
 * event loop tick, so that many responses share a system call. A burst of large responses is spread over several
 * ticks (`DeferredOutput`).
 *
 *     open ── close ──► closing ── the socket closes ──► closed
 *
 * Invariants:
 *
 * - Messages are handled in the order of their arrival, and only while the connection is open.
 * - Invalid input gets an error response. No remote behaviour causes an exception.
 * - Memory is bounded. The socket is paused while too many messages wait or a large one lacks a slot, and a
 *   client that does not read its responses is disconnected.
 * - Every buffered byte of output is charged to the `OutputBudget`, until the kernel accepts it or the
 *   connection closes.
 * - A half-closed connection stays open for its responses. `onEnded` follows its last message.
 */
import type { Socket } from 'node:net';
import { NO_REQUEST, type Request } from '../../core/types/decree.js';
import { errorText, type ErrorCode } from '../../core/types/errors.js';
import { entry, type ConnectionId } from '../../core/types/ids.js';
import {
  MESSAGE_NAMES,
  MessageType,
  type AppResponse,
  type ClientApp,
  type ClientConnectRequest,
  type ClientRequest,
  type Done,
  type Greeting,
  type Message,
} from '../../core/types/message.js';
import { type Role } from '../../keys/roles.js';
import type { Decoded } from '../../wire/codec/codec.js';
import { MAX_CLIENT_ITEMS } from '../../wire/codec/item-count.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import type { Encoded, MessageWriter } from '../../wire/bytes/message-writer.js';
import type { Access } from '../common/access.js';
import { afterPolling } from '../common/after-polling.js';
import type { AdmissionControl, InputSource } from './admission-control.js';
import { DeferredOutput, leastBytesOf, type Output } from './deferred-output.js';
import type { LargeMessageLimiter, LargeMessageSource } from './large-message-limiter.js';
import { isLocal, remoteOf } from '../common/hosts.js';
import { isTunnelRequest } from '../common/tunnel.js';
import { errorCode } from '../../common/errors.js';
import { TOKEN_TOO_LATE, type PreAuthShare } from './pre-auth-budget.js';
import type { Tick, TickListener } from './tick.js';
import type { Slab } from '../../wire/bytes/slab.js';
import type { Log } from '../../common/logging.js';
import type { Batch } from '../common/batch.js';
import type { WriteBuffer } from './write-buffer.js';
import type { OutputBudget } from './output-budget.js';
import type { TickBudget } from './tick-budget.js';

/** The messages that a client or an application may send. */
export type ClientMessage = ClientRequest | ClientConnectRequest | ClientApp | AppResponse | Done;

/** The error code sent to the client, or `slow-reader` for a connection that is closed without an error. */
export type ClientRefusal = ErrorCode | 'slow-reader';

/** Per-connection limits. `Infinity` disables a limit. */
export interface ConnectionLimits {
  /** Maximum line length, excluding the newline. */
  readonly max_line_bytes: number;
  /** Idle timeout for a connection with no pending requests. */
  readonly idle_ms: number;
  /** Maximum output buffered for a slow reader before it is disconnected. */
  readonly max_buffered_bytes: number;
}

/** Callbacks for connection events. None is called after `onClosed`. */
export interface ConnectionHandlers {
  onMessage(connection: ClientConnection, message: ClientMessage): void;
  /** An agent sent a greeting and expects one in return. */
  onGreeting?(connection: ClientConnection, greeting: Greeting): void;
  /** An agent presented a ticket for large messages, and possibly the number of bytes that it has received. */
  onTicket?(connection: ClientConnection, ticket: string, received?: number): void;
  /** The first input asks for a proxy tunnel. Returns whether the socket was taken over. */
  onTunnel?(connection: ClientConnection, socket: Socket): boolean;
  /** The remote side half-closed the connection and all its input was handled. It may still be reading. */
  onEnded(connection: ClientConnection): void;
  /** Called once for each admitted connection. */
  onClosed(connection: ClientConnection): void;
  /** Counts rejected input or a forced disconnect. `why` is the error text. */
  onRefused(code: ClientRefusal, connection?: ClientConnection, why?: string): void;
  /** An object without a type arrived. It is ignored and is not an error. */
  onEmpty?(connection: ClientConnection): void;
  /** Part of a message has arrived or a response has left, `ms` after that transfer began. */
  onTransfer?(connection: ClientConnection, ms: number): void;
  /** Whether a request or stream is active, which suspends the idle timeout. */
  isBusy?(connection: ClientConnection): boolean;
  /** Whether it has a watch. That also suspends the idle timeout, but holds no slot for a large message. */
  isWatching?(connection: ClientConnection): boolean;
  /** Wraps the handling of input that arrived together. Defaults to `unbatched`. */
  readonly batch?: Batch;
  /** Processes the current batch, so that an error does not overtake earlier responses. */
  readonly settle?: () => void;
}

/** The dependencies of a connection. */
export interface ConnectionContext {
  readonly id: ConnectionId;
  /** Encodes outgoing messages with the sender's address. */
  readonly writer: MessageWriter;
  readonly limits: ConnectionLimits;
  readonly allowed: ReadonlySet<MessageType>;
  readonly handlers: ConnectionHandlers;
  readonly budget: OutputBudget;
  readonly read_budget: TickBudget;
  readonly encode_budget: TickBudget;
  readonly admission: AdmissionControl<ClientConnection>;
  readonly large_messages: LargeMessageLimiter<ClientConnection>;
  /** False for a peer, and for an application, whose responses must be read in the same way in every replay. */
  readonly isClient: (connection: ClientConnection) => boolean;
  /** Storage for request values that stay in memory. */
  readonly request_slab: Slab;
  /** Shared buffer for outgoing lines. */
  readonly write_buffer: WriteBuffer;
  readonly log: Log;
  readonly tick: Tick;
  readonly now_ms: () => number;
  /**
   * Decides on the first complete line whether the connection is admitted; `message` is undefined if the line
   * was invalid. A rejected client receives `too-many-connections`. By default all are admitted.
   */
  readonly admit?: (message: Message | undefined) => boolean;
  /** The client's permissions; absent if the node has no key. */
  readonly access?: Access;
  /** Input budget before authentication; absent if the client is authenticated or need not be. */
  readonly pre_auth?: PreAuthShare;
  /** Called once after authentication to claim a slot. On false, the client has already received an error. */
  readonly onAuthenticated?: (connection: ClientConnection) => boolean;
}

/** Recording an alarm or a call takes about as long as handling a small message. */
const ACTION_COST_BYTES = 512;

function actionsIn(decoded: Decoded): number {
  if (!decoded.ok || decoded.message.type !== MessageType.AppResponse) return 0;
  const { later, call } = decoded.message;
  return (later?.length ?? 0) + (call?.length ?? 0);
}

/** A connection is `writable` while its buffered output is below this. A stream may add one batch on top. */
const WRITABLE_BELOW_BYTES = 256 * 1024;

/** Low-water mark for `onDrain`: enough to keep the kernel busy while the stream resumes. */
const DRAINED_AT_BYTES = 64 * 1024;

/** Output is normally written once per tick, but immediately when it reaches this size. */
const WRITE_NOW_BYTES = 64 * 1024;

/** Number of unprocessed messages at which the socket is paused. */
const MAX_WAITING_MESSAGES = 64;

/** Time for a closing connection to flush its output. */
const FLUSH_TIMEOUT_MS = 5_000;

/**
 * Time to wait for the remote side to close. Closing with unread input would send a TCP reset, which can
 * overtake the last response.
 */
const LINGER_MS = 1_000;

/**
 * Bounds of the growing interval of `probeUntilClosed`, and its output: whitespace before the next message.
 */
const FIRST_PROBE_MS = 10;
const MAX_PROBE_MS = 15_000;
const PROBE = Buffer.from(' ');

/** The maximum delay of a Node.js timer. */
const MAX_TIMER_MS = 2 ** 31 - 1;

export class ClientConnection implements InputSource, LargeMessageSource, TickListener {
  readonly id: ConnectionId;
  /** The remote `ADDRESS:PORT`. */
  readonly remote: string;
  /** Whether the remote process is on this machine. */
  readonly is_local: boolean;

  readonly #socket: Socket;
  readonly #input: MessageReader;
  readonly #context: ConnectionContext;
  readonly #deferred: DeferredOutput;
  #state: 'open' | 'closing' | 'closed' = 'open';
  #admit: ConnectionContext['admit'];
  #pre_auth: PreAuthShare | undefined;
  #ended = false;
  #fresh = true;
  /** The socket has ended; buffered messages may remain. */
  #input_over = false;
  /** Reading is paused until a slot for a large message is free. */
  #held_up = false;
  #pending: Encoded[] = [];
  /** A lower bound of one byte per character. `flush` determines the exact size. */
  #pending_bytes = 0;
  /** Includes the lower bound of the deferred output. */
  #written_bytes = 0;
  /** A callback for the end of the tick is registered. */
  #awaits_end = false;
  #drain_listeners: (() => void)[] = [];
  #active_ms: number;
  /** When the unfinished message began to arrive, and since when responses have waited for the kernel. */
  #input_began_ms: number | undefined;
  #output_began_ms: number | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(socket: Socket, context: ConnectionContext) {
    this.#socket = socket;
    this.#context = context;
    this.#admit = context.admit;
    this.#pre_auth = context.pre_auth;
    this.id = context.id;
    this.remote = remoteOf(socket);
    this.is_local = isLocal(socket);
    this.#active_ms = context.now_ms();
    context.budget.join();
    this.#input = new MessageReader({ max_line_bytes: context.limits.max_line_bytes }, context.request_slab);
    this.#deferred = new DeferredOutput({
      budget: context.encode_budget,
      write: (output) => this.#writeDeferred(output),
      onWritten: () => this.#endIfClosing(),
    });
    this.#listen(context);
    this.#watchIdle(context.limits.idle_ms);
  }

  /** The client's permissions; undefined if the node has no key. */
  get access(): Access | undefined {
    return this.#context.access;
  }

  /** The remote member's name, if it has authenticated as an agent. */
  get agent(): string | undefined {
    return this.#context.access?.agent;
  }

  /** The client's role, if the node has a key. */
  get role(): Role | undefined {
    return this.#context.access?.role;
  }

  /** Whether the client is authenticated or need not be. */
  get is_known(): boolean {
    return this.#pre_auth === undefined;
  }

  /** Whether messages are still received and sent. */
  get open(): boolean {
    return this.#state === 'open';
  }

  /** Whether the remote side has half-closed and all its input was handled. */
  get ended(): boolean {
    return this.#ended;
  }

  /** Output not yet accepted by the kernel. */
  get buffered_bytes(): number {
    return this.#pending_bytes + this.#written_bytes;
  }

  /** Remaining output capacity before the connection is closed as a slow reader. */
  get capacity_bytes(): number {
    return this.#context.limits.max_buffered_bytes - this.buffered_bytes;
  }

  /** Whether a stream may continue sending; otherwise it must wait for `onDrain`. */
  get writable(): boolean {
    return this.#state === 'open' && this.buffered_bytes < WRITABLE_BELOW_BYTES;
  }

  /**
   * Queues a message until the end of the tick and returns `writable`. Ignored once the connection is
   * closing.
   */
  send(message: Message): boolean {
    if (this.#state !== 'open') return false;
    if (this.#mustDefer(message)) return this.#defer(message);
    const encoded = this.#context.writer.write(message);
    const least_bytes = 1 + encoded.length;
    if (!this.#hold(least_bytes)) return false;
    this.#pending.push(encoded);
    this.#pending_bytes += least_bytes;
    if (this.#pending_bytes >= WRITE_NOW_BYTES) this.flush();
    else this.#scheduleFlush();
    return this.writable;
  }

  /**
   * Like `send`, but writes newline-terminated lines immediately. The caller must not modify the buffer
   * afterwards.
   */
  sendBytes(lines: Buffer): boolean {
    if (!this.#deferred.is_empty) return this.#defer(lines);
    this.flush();
    if (!this.#hold(lines.length)) return false;
    this.#written_bytes += lines.length;
    this.#socket.write(lines, (error) => this.#written(lines.length, error));
    return this.writable;
  }

  /** Streams need no budget, because they pause while the connection is not `writable`. */
  #mustDefer(message: Message): boolean {
    if (!this.#deferred.is_empty) return true;
    return message.type === MessageType.ClientResponse && !this.#deferred.admits(message);
  }

  #defer(output: Output): boolean {
    this.flush();
    const least_bytes = leastBytesOf(output);
    if (!this.#hold(least_bytes)) return false;
    this.#written_bytes += least_bytes;
    this.#deferred.push(output);
    return this.writable;
  }

  #writeDeferred(output: Output): void {
    if (this.#socket.destroyed) return this.#deferred.clear();
    const { writer, budget, write_buffer } = this.#context;
    const lines = Buffer.isBuffer(output) ? output : write_buffer.lines([writer.write(output)]);
    const further_bytes = lines.length - leastBytesOf(output);
    budget.hold(further_bytes);
    this.#written_bytes += further_bytes;
    if (this.#is_over_limit) this.#cutSlowReader();
    else this.#write(lines);
  }

  get #is_over_limit(): boolean {
    const { limits, budget } = this.#context;
    return this.buffered_bytes > limits.max_buffered_bytes || budget.exceededBy(this.buffered_bytes, 0);
  }

  /** Reserves output capacity. Returns false if the connection is closing or is closed as a slow reader. */
  #hold(bytes: number): boolean {
    if (this.#state !== 'open') return false;
    const own_bytes = this.buffered_bytes + bytes;
    const { limits, budget } = this.#context;
    if (own_bytes > limits.max_buffered_bytes || budget.exceededBy(own_bytes, bytes)) {
      this.#cutSlowReader();
      return false;
    }
    budget.hold(bytes);
    return true;
  }

  /** Writes queued output without waiting for the end of the tick. */
  flush(): void {
    if (this.#state !== 'open' || this.#pending.length === 0) return;
    const { budget, write_buffer } = this.#context;
    const lines = write_buffer.lines(this.#pending);
    const bytes = lines.length;
    if (bytes > this.#pending_bytes) {
      budget.hold(bytes - this.#pending_bytes);
      this.#pending_bytes = bytes;
      if (this.#is_over_limit) return this.#cutSlowReader();
    }
    this.#pending = [];
    this.#pending_bytes = 0;
    this.#written_bytes += bytes;
    this.#write(lines);
  }

  #write(lines: Buffer): void {
    const bytes = lines.length;
    this.#context.write_buffer.send(this.#socket, lines, (error) => this.#written(bytes, error));
    if (this.#socket.writableLength > 0) this.#output_began_ms ??= this.#context.now_ms();
  }

  #written(bytes: number, error: Error | null | undefined): void {
    if (!error && this.#state !== 'closed') this.#taken(bytes);
  }

  /** Sends an Error and counts the rejection. The connection stays open. */
  refuse(code: ErrorCode, text: string, request: Request = NO_REQUEST): void {
    if (this.#state !== 'open') return;
    this.#context.handlers.settle?.();
    this.#context.log('debug', `client-${code}`, `rejected input from ${this.remote}: ${text}`);
    this.send({ type: MessageType.Error, error: errorText(code, text), request, entry: entry(0) });
    this.#context.handlers.onRefused(code, this, text);
  }

  /** Calls back once when the output has drained, unless the connection closes first. */
  onDrain(listener: () => void): void {
    this.#drain_listeners.push(listener);
    if (this.buffered_bytes <= DRAINED_AT_BYTES) setImmediate(() => this.#notifyDrained());
  }

  /**
   * Detects whether a connection whose input has ended was closed or only half-closed. Both look the same
   * until a write provokes a reset and the next write fails. Replaces the idle timeout.
   */
  probeUntilClosed(delay_ms = FIRST_PROBE_MS): void {
    if (!this.open) return;
    // Buffered output has the same effect.
    if (this.buffered_bytes === 0) this.sendBytes(PROBE);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.probeUntilClosed(Math.min(2 * delay_ms, MAX_PROBE_MS)), delay_ms);
  }

  /** Flushes queued output and closes. Further input is discarded. */
  close(): void {
    if (this.#state !== 'open') return;
    this.flush();
    if (!this.open) return;
    this.#state = 'closing';
    this.#dropInput();
    this.#socket.once('finish', () => this.#destroyAfter(LINGER_MS));
    this.#destroyAfter(FLUSH_TIMEOUT_MS);
    this.#endIfClosing();
    this.#socket.resume();
  }

  #endIfClosing(): void {
    if (this.#state === 'closing' && this.#deferred.is_empty) this.#socket.end();
  }

  /** Closes immediately and discards queued output. */
  destroy(): void {
    this.#socket.destroy();
  }

  #listen(context: ConnectionContext): void {
    this.#socket.on('error', (error) => {
      this.#context.log(
        'debug',
        'connection-error',
        `the connection from ${this.remote} failed (${errorCode(error)})`,
      );
    });
    const onClose = (): void => this.#closed();
    const onData = (chunk: Buffer): void => {
      const is_tunnel = isTunnelRequest(chunk) && this.open && this.#fresh && this.unfinished_bytes === 0;
      if (is_tunnel && context.handlers.onTunnel?.(this, this.#socket) === true) {
        this.#socket.off('data', onData).off('end', onEnd).off('close', onClose);
        return onClose();
      }
      if (this.#defers(chunk)) return;
      this.#putAndTime(chunk);
      this.#offer();
      this.#held_up = this.#state === 'open' && !context.large_messages.mayContinueReading(this);
      if (this.#held_up) this.#socket.pause();
      if (this.#pre_auth !== undefined) this.#limitPreAuthInput(this.#pre_auth);
      // The time of a pause is not the link's.
      if (this.#socket.isPaused()) this.#input_began_ms = undefined;
    };
    const onEnd = (): void => {
      this.#input_over = true;
      this.#input.end();
      context.large_messages.mayContinueReading(this);
      this.#offer();
      if (this.waiting === 0) this.#inputEnded();
    };
    this.#socket.once('close', onClose).on('data', onData).once('end', onEnd);
  }

  /** Returns the chunk to the socket until the next tick, if the clients have used this tick's budget. */
  #defers(chunk: Buffer): boolean {
    const { isClient, read_budget } = this.#context;
    if (!isClient(this) || read_budget.admits(chunk.length, () => this.#socket.resume())) return false;
    this.#socket.pause().unshift(chunk);
    // The time of a pause is not the link's.
    this.#input_began_ms = undefined;
    return true;
  }

  #putAndTime(chunk: Buffer): void {
    const { handlers, tick } = this.#context;
    const { waiting } = this;
    this.#input.put(chunk);
    if (this.#input_began_ms !== undefined) handlers.onTransfer?.(this, tick.now_ms() - this.#input_began_ms);
    if (this.unfinished_bytes === 0 || this.waiting > waiting) this.#input_began_ms = undefined;
    if (this.unfinished_bytes > 0) this.#input_began_ms ??= tick.now_ms();
  }

  get unfinished_bytes(): number {
    return this.#input.unfinished_bytes;
  }

  get is_awaited(): boolean {
    return this.waiting > 0 || this.#context.handlers.isBusy?.(this) === true;
  }

  resumeReading(): void {
    this.#held_up = false;
    if (this.waiting === 0) this.#socket.resume();
  }

  closeForSlowMessage(timeout_ms: number): void {
    this.refuse('idle', `a large message must arrive within ${timeout_ms} ms; reconnect`);
    this.close();
  }

  /** Whether no message has been handled yet. */
  get fresh(): boolean {
    return this.#fresh;
  }

  /** Number of complete messages waiting for admission. */
  get waiting(): number {
    return this.#input.waiting;
  }

  /** Handles the oldest waiting message and returns its cost, in bytes. */
  handleNext(): number {
    const taken = this.#input.take(this.#context.isClient(this) ? MAX_CLIENT_ITEMS : Infinity);
    if (taken === undefined) return 0;
    this.#fresh = false;
    if (this.waiting === 0 && !this.#held_up && this.#socket.isPaused()) this.#socket.resume();
    if (this.#pre_auth?.chargeMessage(taken.length) === false) this.#rejectOverBudget();
    else this.#receive(taken.decoded);
    if (this.#input.is_foreign) this.close();
    if (this.waiting === 0 && this.#input_over) this.#inputEnded();
    return taken.length + ACTION_COST_BYTES * actionsIn(taken.decoded);
  }

  /** Before authentication, pauses while messages are waiting and charges partial ones to the budget. */
  #limitPreAuthInput(pre_auth: PreAuthShare): void {
    if (this.waiting > 0) this.#socket.pause();
    else if (!pre_auth.chargePartial(this.unfinished_bytes)) this.#rejectOverBudget();
  }

  #rejectOverBudget(): void {
    this.refuse('not-allowed', TOKEN_TOO_LATE);
    this.close();
  }

  #offer(): void {
    if (this.#state !== 'open') return this.#input.clear();
    if (this.waiting === 0) return;
    this.#context.admission.offer(this);
    if (this.waiting > MAX_WAITING_MESSAGES) this.#socket.pause();
  }

  #dropInput(): void {
    this.#input.clear();
    this.#context.admission.leave(this);
    this.#context.large_messages.leave(this);
  }

  #receive(decoded: Decoded): void {
    if (this.#state !== 'open') return;
    this.#active_ms = this.#context.tick.now_ms();
    if (!this.#admitted(decoded.ok ? decoded.message : undefined)) return;
    if (!decoded.ok) this.refuse(decoded.code, decoded.text, decoded.request);
    else if (this.#authorize(decoded.message)) this.#route(decoded.message);
  }

  /** Authorizes a message if the node has a key. A denied message has no effect. */
  #authorize(message: Message): boolean {
    const { access, onAuthenticated } = this.#context;
    if (access === undefined) return true;
    const denial = access.denialOf(message);
    if (this.#pre_auth !== undefined && access.is_known) {
      this.#releasePreAuthShare();
      if (onAuthenticated?.(this) === false) return false;
    }
    if (denial === undefined) return this.is_known;
    this.refuse('not-allowed', denial.text, requestOf(message));
    if (denial.is_final) this.close();
    return false;
  }

  #releasePreAuthShare(): void {
    this.#pre_auth?.end();
    this.#pre_auth = undefined;
  }

  /** Closes the connection with an error if its token has expired or was revoked, or its key was removed. */
  recheck(): void {
    const text = this.#context.access?.whyOver();
    if (text === undefined) return;
    this.refuse('not-allowed', text);
    this.close();
  }

  #admitted(message: Message | undefined): boolean {
    if (this.#admit === undefined || this.#admit(message)) {
      this.#admit = undefined;
      return true;
    }
    return false;
  }

  #route(message: Message): void {
    switch (message.type) {
      case MessageType.Empty:
        if (message.ticket !== undefined) {
          this.#context.handlers.onTicket?.(this, message.ticket, message.received);
        } else if (message.greeting === undefined) this.#context.handlers.onEmpty?.(this);
        else this.#context.handlers.onGreeting?.(this, message.greeting);
        return;
      case MessageType.ClientRequest:
      case MessageType.ClientConnectRequest:
      case MessageType.ClientApp:
      case MessageType.AppResponse:
      case MessageType.Done:
        if (this.#context.allowed.has(message.type)) this.#context.handlers.onMessage(this, message);
        else this.#refuseType(message, 'not on this port');
        return;
      case MessageType.Prepare:
      case MessageType.Promise:
      case MessageType.Nack:
      case MessageType.AcceptRequest:
      case MessageType.Accepted:
      case MessageType.Heartbeat:
        this.#refuseType(message, 'it is only sent between agents, over UDP');
        return;
      case MessageType.ClientResponse:
      case MessageType.ClientRedirect:
      case MessageType.ClientConn:
      case MessageType.LogResponse:
      case MessageType.Error:
        this.#refuseType(message, 'it is only sent by nodes');
        return;
    }
  }

  #refuseType(message: Message, why: string): void {
    const name = MESSAGE_NAMES[message.type] ?? 'a message';
    const text = `${name} (type ${message.type}) may not be sent here: ${why}`;
    this.refuse('not-allowed', text, requestOf(message));
  }

  #inputEnded(): void {
    if (this.#state !== 'open' || this.#ended) return;
    this.#ended = true;
    if (this.#admitted(undefined)) this.#context.handlers.onEnded(this);
  }

  #scheduleFlush(): void {
    if (this.#awaits_end) return;
    this.#awaits_end = true;
    this.#context.tick.atEnd(this);
  }

  onTickEnd(): void {
    this.#awaits_end = false;
    this.flush();
  }

  /** The kernel has accepted `bytes` of output. */
  #taken(bytes: number): void {
    this.#written_bytes -= bytes;
    this.#context.budget.release(bytes);
    this.#active_ms = this.#context.now_ms();
    if (this.#output_began_ms !== undefined) {
      this.#context.handlers.onTransfer?.(this, this.#active_ms - this.#output_began_ms);
      this.#output_began_ms = undefined;
    }
    this.#notifyDrained();
  }

  #notifyDrained(): void {
    if (this.#state !== 'open' || this.buffered_bytes > DRAINED_AT_BYTES) return;
    const listeners = this.#drain_listeners;
    this.#drain_listeners = [];
    for (const listener of listeners) listener();
  }

  #cutSlowReader(): void {
    const buffered_bytes = this.buffered_bytes;
    const text = `${this.remote} is not reading its responses; closing the connection with ${buffered_bytes} bytes unsent`;
    this.#context.log('warn', 'slow-reader', text, { remote: this.remote, buffered_bytes });
    this.#state = 'closing';
    this.#dropInput();
    this.#socket.destroy();
    this.#context.handlers.onRefused('slow-reader', this, text);
  }

  #watchIdle(delay_ms: number): void {
    if (!Number.isFinite(delay_ms)) return;
    const wait_ms = Math.min(Math.max(1, Math.ceil(delay_ms)), MAX_TIMER_MS);
    this.#timer = setTimeout(() => afterPolling(() => this.#checkIdle()), wait_ms);
  }

  /** Enforces the idle timeout after pending input has been read (spec.md, "Limits"). */
  #checkIdle(): void {
    if (this.#state !== 'open') return;
    const { limits, handlers, now_ms } = this.#context;
    if (this.is_awaited || handlers.isWatching?.(this) === true) this.#active_ms = now_ms();
    const left_ms = this.#active_ms + limits.idle_ms - now_ms();
    if (left_ms > 0) {
      this.#watchIdle(left_ms);
      return;
    }
    this.refuse('idle', `no complete line for ${limits.idle_ms} ms and no pending request; reconnect`);
    this.close();
  }

  #destroyAfter(delay_ms: number): void {
    clearTimeout(this.#timer);
    if (this.#state !== 'closed') this.#timer = setTimeout(() => this.#socket.destroy(), delay_ms);
  }

  #closed(): void {
    this.#state = 'closed';
    this.#pre_auth?.end();
    clearTimeout(this.#timer);
    this.#context.budget.leave(this.buffered_bytes);
    this.#pending = [];
    this.#pending_bytes = 0;
    this.#written_bytes = 0;
    this.#deferred.clear();
    this.#drain_listeners = [];
    this.#dropInput();
    this.#context.handlers.onClosed(this);
  }
}

function requestOf(message: Message): Request {
  return 'request' in message ? message.request : NO_REQUEST;
}
