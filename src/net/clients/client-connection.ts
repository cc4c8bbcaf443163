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
import { holds, type Role } from '../../keys/roles.js';
import type { Decoded } from '../../wire/codec/codec.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import type { Encoded, MessageWriter } from '../../wire/bytes/message-writer.js';
import type { Access } from '../common/access.js';
import { afterPolling } from '../common/after-polling.js';
import type { AdmissionControl, InputSource } from './admission-control.js';
import type { LargeMessageLimiter, TextSource } from './large-message-limiter.js';
import { isLocal, remoteOf } from '../common/hosts.js';
import { errorCode } from '../../common/errors.js';
import { TOKEN_TOO_LATE, type PreAuthShare } from './pre-auth-budget.js';
import type { Tick, TickListener } from './tick.js';
import type { Slab } from '../../wire/bytes/slab.js';
import type { Log } from '../../common/logging.js';
import type { Batch } from '../common/batch.js';
import type { WriteBuffer } from './write-buffer.js';
import type { OutputBudget } from './output-budget.js';

/** What a client or an application may say. */
export type ClientMessage = ClientRequest | ClientConnectRequest | ClientApp | AppResponse | Done;

/** Why input was refused or a connection ended: the error that the client got, or `slow-reader`, who gets none. */
export type ClientRefusal = ErrorCode | 'slow-reader';

/** Limits of one connection; `Infinity` for none. */
export interface ConnectionLimits {
  /** Longest line, in bytes without its newline. */
  readonly max_line_bytes: number;
  /** A connection with nothing outstanding on which nothing went either way for this long is closed. */
  readonly idle_ms: number;
  /** Output that waits for a slow reader; past it the connection is cut. */
  readonly max_buffered_bytes: number;
}

/** Who is told what happens on a connection. Nothing is called after `onClosed`. */
export interface ConnectionHandlers {
  onMessage(connection: ClientConnection, message: ClientMessage): void;
  /** An agent says who it is, and wants to know who is here. */
  onGreeting?(connection: ClientConnection, greeting: Greeting): void;
  /** An agent shows a ticket, for large messages. */
  onTicket?(connection: ClientConnection, ticket: string): void;
  /** The other side has closed its sending direction, and all that it sent was handled; it may still read. */
  onEnded(connection: ClientConnection): void;
  /** The connection is gone; called once for each that was admitted. */
  onClosed(connection: ClientConnection): void;
  /** Input was refused, or the connection cut; for counting. `why` is what the other side was told. */
  onRefused(code: ClientRefusal, connection?: ClientConnection, why?: string): void;
  /** An object without a type came. It says nothing, and is no mistake by itself. */
  onEmpty?(connection: ClientConnection): void;
  /** Whether answers are outstanding or a stream is running, so that silence is no reason to close. */
  isBusy?(connection: ClientConnection): boolean;
  /** Absent: everything is handled by itself. */
  readonly together?: Batch;
  /** Handles what was taken in and is still to be handled together, so that a refusal doesn't overtake its answers. */
  readonly settle?: () => void;
}

/** What a connection needs to know beside its socket. */
export interface ConnectionContext {
  readonly id: ConnectionId;
  /** Writes what is sent, with the sender that stands in it. */
  readonly writer: MessageWriter;
  readonly limits: ConnectionLimits;
  readonly allowed: ReadonlySet<MessageType>;
  readonly handlers: ConnectionHandlers;
  readonly budget: OutputBudget;
  readonly intake: AdmissionControl<ClientConnection>;
  readonly large_texts: LargeMessageLimiter<ClientConnection>;
  /** Where the values of requests go that stay in memory. */
  readonly kept: Slab;
  /** Where lines are written that are to leave. */
  readonly room: WriteBuffer;
  readonly log: Log;
  readonly turn: Tick;
  readonly now_ms: () => number;
  /**
   * Asked once, with the first complete line (undefined: it was refused), whether the connection may stay; it gets
   * `too-many-connections` otherwise. Absent: it may.
   */
  readonly admit?: (message: Message | undefined) => boolean;
  /** What the other side may do; absent where the node has no key. */
  readonly access?: Access;
  /** How much is listened to until it is known who that is; absent: it is, or nobody has to say so. */
  readonly stranger?: PreAuthShare;
  /** Asked once when the client is known: whether there is a place for it. If not, the client has been told. */
  readonly welcome?: (connection: ClientConnection) => boolean;
}

/** Below this much waiting output a connection is `writable`: what one turn of a stream may add on top. */
const WRITABLE_BELOW_BYTES = 256 * 1024;

/** `onDrain` calls back when no more than this waits: enough to keep the kernel busy while the stream is woken. */
const DRAINED_AT_BYTES = 64 * 1024;

/** Output of one turn is joined into one write; a part this large does not wait for the turn's end. */
const WRITE_NOW_BYTES = 64 * 1024;

/** Texts that may wait for the node to take them in before the socket is read no further. */
const MAX_WAITING_TEXTS = 64;

/** How long a closing connection may take to get its last output out. */
const FLUSH_TIMEOUT_MS = 5_000;

/**
 * How long a connection that was closed here waits for the other side to close too. Input that nobody reads would
 * make the system reset the connection, and the reset may overtake the last answer on its way to the client.
 */
const LINGER_MS = 1_000;

/** The longest time a timer of the platform can run. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * One TCP connection of a client, an application or a catching-up agent (spec.md, "Clients").
 *
 * Output of one turn is joined into one write, which leaves at the turn's end. A half-closed connection is served to
 * the end. Nothing that the other side sends or fails to read throws, or holds more memory than the limits say.
 */
export class ClientConnection implements InputSource, TextSource, TickListener {
  readonly id: ConnectionId;
  /** `ADDRESS:PORT` of the other side. */
  readonly remote: string;
  /** Whether the other side is a program on this machine. */
  readonly is_local: boolean;

  readonly #socket: Socket;
  readonly #input: MessageReader;
  readonly #context: ConnectionContext;
  #state: 'open' | 'closing' | 'closed' = 'open';
  #admit: ConnectionContext['admit'];
  #stranger: PreAuthShare | undefined;
  #ended = false;
  #fresh = true;
  /** Whether nothing comes behind them. */
  #input_over = false;
  /** Whether it waits for its turn to send a large text. */
  #held_up = false;
  #pending: Encoded[] = [];
  /** At least so many: a byte for each character. They are counted when they are written. */
  #pending_bytes = 0;
  #written_bytes = 0;
  /** Whether it hears of the turn's end. */
  #awaits_end = false;
  #drain_listeners: (() => void)[] = [];
  #active_ms: number;
  #timer: NodeJS.Timeout | undefined;

  constructor(socket: Socket, context: ConnectionContext) {
    this.#socket = socket;
    this.#context = context;
    this.#admit = context.admit;
    this.#stranger = context.stranger;
    this.id = context.id;
    this.remote = remoteOf(socket);
    this.is_local = isLocal(socket);
    this.#active_ms = context.now_ms();
    context.budget.join();
    this.#input = new MessageReader({ max_line_bytes: context.limits.max_line_bytes }, context.kept);
    this.#listen(context);
    this.#watchIdle(context.limits.idle_ms);
  }

  /** What the other side may do, and how that is known; undefined where the node has no key. */
  get access(): Access | undefined {
    return this.#context.access;
  }

  /** The name of the member at the other end, if it has proved to be one. */
  get agent(): string | undefined {
    return this.#context.access?.agent;
  }

  /** What the other side may do, where the node has a key. */
  get role(): Role | undefined {
    return this.#context.access?.role;
  }

  /** Whether it may be the application, and not only follow the log. */
  get may_be_app(): boolean {
    return this.#context.access === undefined || holds(this.role, 'app');
  }

  /** Whether it is known who is at the other end, or nobody has to say so here. */
  get isKnown(): boolean {
    return this.#stranger === undefined;
  }

  /** Whether messages are still taken and sent. */
  get open(): boolean {
    return this.#state === 'open';
  }

  /** Whether the other side has closed its sending direction and everything it sent has been handled. */
  get ended(): boolean {
    return this.#ended;
  }

  /** Bytes of output that the system has not taken yet. */
  get buffered_bytes(): number {
    return this.#pending_bytes + this.#written_bytes;
  }

  /** How many more may wait before the connection is cut. */
  get room_bytes(): number {
    return this.#context.limits.max_buffered_bytes - this.buffered_bytes;
  }

  /** Whether a stream may go on sending; otherwise it waits for `onDrain`. */
  get writable(): boolean {
    return this.#state === 'open' && this.buffered_bytes < WRITABLE_BELOW_BYTES;
  }

  /** Sends one message at the end of this turn. Returns `writable`; ignored once the connection is closing. */
  send(message: Message): boolean {
    const encoded = this.#context.writer.write(message);
    const least_bytes = 1 + encoded.length;
    if (!this.#hold(least_bytes)) return false;
    this.#pending.push(encoded);
    this.#pending_bytes += least_bytes;
    if (this.#pending_bytes >= WRITE_NOW_BYTES) this.flush();
    else this.#leaveSoon();
    return this.writable;
  }

  /** Sends complete lines, each with its newline, at once. They must not be changed any more. Otherwise as `send`. */
  sendBytes(lines: Buffer): boolean {
    this.flush();
    if (!this.#hold(lines.length)) return false;
    this.#written_bytes += lines.length;
    this.#socket.write(lines, (error) => this.#written(lines.length, error));
    return this.writable;
  }

  /** Counts what is to be sent. False if it isn't: the connection is closing, or its reader too slow. */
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

  /** Lets what waits for the turn's end leave now. */
  flush(): void {
    if (this.#state !== 'open' || this.#pending.length === 0) return;
    const { limits, budget, room } = this.#context;
    const lines = room.lines(this.#pending);
    const bytes = lines.length;
    if (bytes > this.#pending_bytes) {
      budget.hold(bytes - this.#pending_bytes);
      this.#pending_bytes = bytes;
      const own_bytes = this.buffered_bytes;
      if (own_bytes > limits.max_buffered_bytes || budget.exceededBy(own_bytes, 0))
        return this.#cutSlowReader();
    }
    this.#pending = [];
    this.#pending_bytes = 0;
    this.#written_bytes += bytes;
    room.send(this.#socket, lines, (error) => this.#written(bytes, error));
  }

  #written(bytes: number, error: Error | null | undefined): void {
    if (!error && this.#state !== 'closed') this.#taken(bytes);
  }

  /** Answers with an Error message and counts the refusal; the connection lives. */
  refuse(code: ErrorCode, text: string, request: Request = NO_REQUEST): void {
    if (this.#state !== 'open') return;
    this.#context.handlers.settle?.();
    this.#context.log('debug', `client-${code}`, `refused input of ${this.remote}: ${text}`);
    this.send({ type: MessageType.Error, error: errorText(code, text), request, entry: entry(0) });
    this.#context.handlers.onRefused(code, this, text);
  }

  /** Calls back once, when the waiting output has shrunk; never if the connection closes before. */
  onDrain(listener: () => void): void {
    this.#drain_listeners.push(listener);
    if (this.buffered_bytes <= DRAINED_AT_BYTES) setImmediate(() => this.#tellDrained());
  }

  /** Sends what waits, then closes. Nothing is read or sent any more. */
  close(): void {
    if (this.#state !== 'open') return;
    this.flush();
    if (!this.open) return;
    this.#state = 'closing';
    this.#dropInput();
    this.#socket.once('finish', () => this.#destroyAfter(LINGER_MS));
    this.#destroyAfter(FLUSH_TIMEOUT_MS);
    this.#socket.end();
    this.#socket.resume();
  }

  /** Ends the connection at once, whatever waits. */
  destroy(): void {
    this.#socket.destroy();
  }

  #listen(context: ConnectionContext): void {
    this.#socket.on('error', (error) => {
      this.#context.log(
        'debug',
        'connection-error',
        `the connection of ${this.remote} broke (${errorCode(error)})`,
      );
    });
    this.#socket.once('close', () => this.#closed());
    this.#socket.on('data', (chunk: Buffer) => {
      this.#input.put(chunk);
      this.#offer();
      this.#held_up = this.#state === 'open' && !context.large_texts.mayReadOn(this);
      if (this.#held_up) this.#socket.pause();
      if (this.#stranger !== undefined) this.#boundStranger(this.#stranger);
    });
    this.#socket.once('end', () => {
      this.#input_over = true;
      this.#input.end();
      context.large_texts.mayReadOn(this);
      this.#offer();
      if (this.waiting === 0) this.#inputEnded();
    });
  }

  get unfinished_bytes(): number {
    return this.#input.unfinished_bytes;
  }

  get isAwaited(): boolean {
    return this.waiting > 0 || this.#context.handlers.isBusy?.(this) === true;
  }

  readOn(): void {
    this.#held_up = false;
    if (this.waiting === 0) this.#socket.resume();
  }

  endSlowText(timeout_ms: number): void {
    this.refuse('idle', `a text of this length has to come within ${timeout_ms} ms; connect again`);
    this.close();
  }

  /** Whether nothing that it said has been handled yet. */
  get fresh(): boolean {
    return this.#fresh;
  }

  /** Texts that wait to be taken in. */
  get waiting(): number {
    return this.#input.waiting;
  }

  /** Handles the oldest text that waits, and returns its length. */
  handOut(): number {
    const taken = this.#input.take();
    if (taken === undefined) return 0;
    this.#fresh = false;
    if (this.waiting === 0 && !this.#held_up && this.#socket.isPaused()) this.#socket.resume();
    if (this.#stranger?.hears(taken.length) === false) this.#endStranger();
    else this.#receive(taken.decoded);
    if (this.#input.isForeign) this.close();
    if (this.waiting === 0 && this.#input_over) this.#inputEnded();
    return taken.length;
  }

  /** Until it is known who that is, no more is read than can be handled at once, and no long text but where there is room. */
  #boundStranger(stranger: PreAuthShare): void {
    if (this.waiting > 0) this.#socket.pause();
    else if (!stranger.holds(this.unfinished_bytes)) this.#endStranger();
  }

  #endStranger(): void {
    this.refuse('not-allowed', TOKEN_TOO_LATE);
    this.close();
  }

  #offer(): void {
    if (this.#state !== 'open') return this.#input.clear();
    if (this.waiting === 0) return;
    this.#context.intake.offer(this);
    if (this.waiting > MAX_WAITING_TEXTS) this.#socket.pause();
  }

  #dropInput(): void {
    this.#input.clear();
    this.#context.intake.leave(this);
    this.#context.large_texts.leave(this);
  }

  #receive(decoded: Decoded): void {
    if (this.#state !== 'open') return;
    this.#active_ms = this.#context.turn.now_ms();
    if (!this.#admitted(decoded.ok ? decoded.message : undefined)) return;
    if (!decoded.ok) this.refuse(decoded.code, decoded.text, decoded.request);
    else if (this.#mayHear(decoded.message)) this.#route(decoded.message);
  }

  /** Where the node has a key, not everybody may say everything. Nothing is done of what is refused here. */
  #mayHear(message: Message): boolean {
    const { access, welcome } = this.#context;
    if (access === undefined) return true;
    const objection = access.objectionTo(message);
    if (this.#stranger !== undefined && access.isKnown) {
      this.#endStrangeness();
      if (welcome?.(this) === false) return false;
    }
    if (objection === undefined) return this.isKnown;
    this.refuse('not-allowed', objection.text, requestOf(message));
    if (objection.is_final) this.close();
    return false;
  }

  #endStrangeness(): void {
    this.#stranger?.end();
    this.#stranger = undefined;
  }

  /** The keys have changed, or time has passed: a client that may not speak any more is told why, and its connection ends. */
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
        if (message.ticket !== undefined) this.#context.handlers.onTicket?.(this, message.ticket);
        else if (message.greeting === undefined) this.#context.handlers.onEmpty?.(this);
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
        this.#refuseType(message, 'agents say it to each other, over UDP');
        return;
      case MessageType.ClientResponse:
      case MessageType.ClientRedirect:
      case MessageType.ClientConn:
      case MessageType.LogResponse:
      case MessageType.Error:
        this.#refuseType(message, 'only a node says it');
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

  #leaveSoon(): void {
    if (this.#awaits_end) return;
    this.#awaits_end = true;
    this.#context.turn.atEnd(this);
  }

  turnEnded(): void {
    this.#awaits_end = false;
    this.flush();
  }

  /** The system has taken `bytes` of the output. */
  #taken(bytes: number): void {
    this.#written_bytes -= bytes;
    this.#context.budget.release(bytes);
    this.#active_ms = this.#context.now_ms();
    this.#tellDrained();
  }

  #tellDrained(): void {
    if (this.#state !== 'open' || this.buffered_bytes > DRAINED_AT_BYTES) return;
    const listeners = this.#drain_listeners;
    this.#drain_listeners = [];
    for (const listener of listeners) listener();
  }

  #cutSlowReader(): void {
    const buffered_bytes = this.buffered_bytes;
    const text = `${this.remote} does not read its answers; closing it with ${buffered_bytes} bytes unsent`;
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

  /** The time is up, and what had arrived was read: is the connection idle? (spec.md, "Limits") */
  #checkIdle(): void {
    if (this.#state !== 'open') return;
    const { limits, handlers, now_ms } = this.#context;
    if (this.waiting > 0 || handlers.isBusy?.(this) === true) this.#active_ms = now_ms();
    const left_ms = this.#active_ms + limits.idle_ms - now_ms();
    if (left_ms > 0) {
      this.#watchIdle(left_ms);
      return;
    }
    this.refuse('idle', `no complete line for ${limits.idle_ms} ms and nothing outstanding; connect again`);
    this.close();
  }

  #destroyAfter(delay_ms: number): void {
    clearTimeout(this.#timer);
    if (this.#state !== 'closed') this.#timer = setTimeout(() => this.#socket.destroy(), delay_ms);
  }

  #closed(): void {
    this.#state = 'closed';
    this.#stranger?.end();
    clearTimeout(this.#timer);
    this.#context.budget.leave(this.buffered_bytes);
    this.#pending = [];
    this.#pending_bytes = 0;
    this.#written_bytes = 0;
    this.#drain_listeners = [];
    this.#dropInput();
    this.#context.handlers.onClosed(this);
  }
}

function requestOf(message: Message): Request {
  return 'request' in message ? message.request : NO_REQUEST;
}
