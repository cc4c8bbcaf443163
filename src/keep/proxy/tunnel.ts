/**
 * Multiplexes client connections over one connection from a forwarding node to the primary (spec.md, "Proxy
 * tunnels").
 *
 * With a cluster key, traffic between nodes is encrypted, and a connection for each client would cost a TLS
 * handshake. A tunnel instead carries each client as a numbered stream of frames:
 *
 *     TunnelClient (forwarding node)      TunnelServer (primary)
 *                                    <--  Hello {its --front flags}
 *     Open 1 {front, epoch, client}  -->  connects to the program
 *                                    <--  Accept 1, or Reset 1
 *     Data 1, End 1                  -->
 *                                    <--  Data 1, End 1
 *
 * A tunnel is open from Hello until its socket closes. Before a switchover the primary sends Drain. The
 * forwarding node then starts no HTTP request, and sends Drained when none is in progress. Resume ends the
 * drain. A retired tunnel is drained and then closed, and never resumed.
 *
 * A partition closes no socket, and TCP retransmits for about 15 minutes. While a side has streams, it
 * therefore sends Ping, to which the other responds with Pong, and closes the tunnel if it receives nothing.
 * Both frames queue behind the data of all streams, so their round trip is the delay that the tunnel adds.
 *
 * Invariants:
 *
 * - A stream ends normally only with an End frame, and the loss of the tunnel resets all its streams. The
 *   kernel closes the sockets of a killed node normally, which must not make a truncated response look
 *   complete.
 * - No data is sent before Accept, so a refused stream can be retried without executing a request twice.
 * - Stream numbers increase, so a late frame for a closed stream cannot reach another client.
 * - The shared socket is never paused, or one stalled client would block all others. Each stream has a window
 *   instead: the sender stops when its credit is used up, and the receiver returns Credit for the bytes that
 *   it has consumed. A stream that exceeds its window by more than `WINDOW_SLACK_BYTES` is reset.
 * - Only streams whose data moves retain the shared budget for windows. A slow receiver spills its queue and
 *   withholds as much credit. The sender of an idle stream gives its credit back on request (Reclaim, Release).
 */
import { isIP, type Socket } from 'node:net';
import type { PortMapping } from '../../cluster/program/port-mappings.js';
import { atEveryTick } from '../../common/ticks.js';
import { plainHost } from '../../net/common/hosts.js';
import { freeAfterWrite } from './buffer-pool.js';
import { Channel, type ChannelInput } from './channel.js';
import { Drain } from './drain.js';
import type { Endpoints } from './proxy-protocol.js';
import type { Spill } from './spill.js';

/** The frame types (spec.md, "Proxy tunnels"). */
const Frame = {
  Hello: 1,
  Open: 2,
  Accept: 3,
  Data: 4,
  End: 5,
  Reset: 6,
  Credit: 7,
  Drain: 8,
  Drained: 9,
  Resume: 10,
  Ping: 11,
  Pong: 12,
  Reclaim: 13,
  Release: 14,
} as const;

/** The type (1 byte), the stream (6 bytes) and the length of the payload (3 bytes). */
const HEADER_BYTES = 10;
const MAX_DATA_BYTES = 64 * 1024;
const MAX_CONTROL_BYTES = 1024;

/** One `PortMapping` in Hello: the proxy port (2 bytes), the program port (2 bytes) and `is_loopback`. */
const MAPPING_BYTES = 5;

/**
 * A stream may have this much data in flight. The window of a stream whose receiver keeps up grows, as long
 * as the growth of all streams of the tunnel stays within the budget.
 */
const MIN_WINDOW_BYTES = 128 * 1024;
const MAX_WINDOW_BYTES = 2 * 1024 * 1024;
const WINDOW_BUDGET_BYTES = 32 * 1024 * 1024;
const WINDOW_GROWTH = 4;

/** A sender learns that the window is full only after the write that fills it. */
const WINDOW_SLACK_BYTES = 1024 * 1024;

/** The primary responds to a new tunnel or stream within this time, or the attempt has failed. */
const RESPONSE_TIMEOUT_MS = 5_000;

/** A dead tunnel is closed after 10 to 12 s. That outlasts several retransmissions and a busy peer. */
const PING_INTERVAL_MS = 2_000;
export const MAX_SILENT_CHECKS = 5;

/** These cover a minute. Later ones would not change the delay, which is that of the oldest. */
const MAX_TIMED_PINGS = 30;

/** A probe has this many Ping frames of the maximum size, so that it needs a full packet. */
const PROBE_PINGS = 2;

/** Describes a client connection that a node forwards to the primary. */
export interface StreamRequest {
  /** The index of the `--front` flag on the primary. */
  readonly front: number;
  readonly epoch: number;
  /** Whether the stream carries HTTP requests whose headers the forwarding node has rewritten. */
  readonly is_http: boolean;
  readonly client: Endpoints;
}

interface StreamTransport {
  readonly send: (type: number, id: number, payload?: Buffer) => void;
  /** The bytes by which windows may still grow. */
  spare_bytes: number;
  readonly spill: Spill | undefined;
}

/** One client connection inside a tunnel. */
export class TunnelStream extends Channel {
  readonly #transport: StreamTransport;
  readonly #id: number;
  /** The bytes that this side may still send. The last write can make it negative. */
  #credit_bytes = MIN_WINDOW_BYTES;
  /** The window that this side grants, and the received bytes that its listener has not taken yet. */
  #window_bytes = MIN_WINDOW_BYTES;
  #unread_bytes = 0;
  /** Consumed, and not yet returned to the sender as credit. Negative while a spill has left the window overfull. */
  #consumed_bytes = 0;
  /** Whether data has arrived since the last `reclaimIfIdle`. */
  #has_input = false;

  constructor(transport: StreamTransport, id: number) {
    super(transport.spill);
    this.#transport = transport;
    this.#id = id;
    this.onClosed(() => (transport.spare_bytes += this.#window_bytes - MIN_WINDOW_BYTES));
  }

  /** Confirms to the forwarding node that the stream is connected. It has sent no data before. */
  accept(): void {
    this.#transport.send(Frame.Accept, this.#id);
  }

  abort(): void {
    this.sendReset();
    this.receive('reset');
  }

  onInput(input: ChannelInput): void {
    if (typeof input !== 'string') this.#unread_bytes += input.length;
    this.#has_input = true;
    const excess_bytes = this.#unread_bytes + Math.min(0, this.#consumed_bytes) - this.#window_bytes;
    if (excess_bytes > WINDOW_SLACK_BYTES) this.drop();
    else this.receive(input);
  }

  onCredit(bytes: number): void {
    this.#credit_bytes += bytes;
    if (this.#credit_bytes > 0) this.drained();
  }

  /** Requests the unused credit of a large window, if no data has arrived since the last call. */
  reclaimIfIdle(): void {
    const has_grown = this.#window_bytes > MIN_WINDOW_BYTES;
    if (has_grown && !this.#has_input) this.#transport.send(Frame.Reclaim, this.#id);
    this.#has_input = false;
  }

  onReclaim(): void {
    const bytes = this.#credit_bytes - MIN_WINDOW_BYTES;
    if (bytes <= 0) return;
    this.#credit_bytes -= bytes;
    this.#transport.send(Frame.Release, this.#id, encodeBytes(bytes));
  }

  /** Released credit is as if it had been used and consumed, and the window shrinks instead of returning it. */
  onRelease(released_bytes: number): void {
    const granted_bytes = this.#window_bytes - this.#unread_bytes - this.#consumed_bytes;
    const bytes = Math.max(0, Math.min(released_bytes, granted_bytes));
    this.#consumed_bytes += bytes;
    this.#shrinkWindow(bytes);
  }

  protected spilled(bytes: number): void {
    this.#shrinkWindow(bytes);
  }

  #shrinkWindow(max_bytes: number): void {
    const bytes = Math.min(max_bytes, this.#window_bytes - MIN_WINDOW_BYTES);
    this.#window_bytes -= bytes;
    this.#consumed_bytes -= bytes;
    this.#transport.spare_bytes += bytes;
  }

  protected sendData(chunk: Buffer): boolean {
    let rest = chunk;
    for (; rest.length > MAX_DATA_BYTES; rest = rest.subarray(MAX_DATA_BYTES)) {
      this.#transport.send(Frame.Data, this.#id, rest.subarray(0, MAX_DATA_BYTES));
    }
    this.#transport.send(Frame.Data, this.#id, rest);
    this.#credit_bytes -= chunk.length;
    return this.#credit_bytes > 0;
  }

  protected sendEnd(): void {
    this.#transport.send(Frame.End, this.#id);
  }

  protected sendReset(): void {
    this.#transport.send(Frame.Reset, this.#id);
  }

  protected consumed(bytes: number): void {
    this.#unread_bytes -= bytes;
    this.#consumed_bytes += bytes;
    if (this.#consumed_bytes < MIN_WINDOW_BYTES / 2) return;
    const target_bytes = Math.min(
      WINDOW_GROWTH * this.#window_bytes,
      MAX_WINDOW_BYTES,
      this.read_ahead_bytes,
    );
    const wanted_bytes = Math.max(0, target_bytes - this.#window_bytes);
    const growth_bytes = this.#unread_bytes > 0 ? 0 : Math.min(wanted_bytes, this.#transport.spare_bytes);
    this.#transport.spare_bytes -= growth_bytes;
    this.#window_bytes += growth_bytes;
    const credit = encodeBytes(this.#consumed_bytes + growth_bytes);
    this.#consumed_bytes = 0;
    this.#transport.send(Frame.Credit, this.#id, credit);
  }
}

/** The payload of Credit and Release. */
function encodeBytes(bytes: number): Buffer {
  const payload = Buffer.allocUnsafe(4);
  payload.writeUInt32BE(bytes);
  return payload;
}

/** The framing and the table of streams, which are the same on both sides. */
abstract class Tunnel {
  readonly #socket: Socket;
  readonly #streams = new Map<number, TunnelStream>();
  readonly #transport: StreamTransport;
  /** The beginning of a header or of a control frame. */
  #partial: Buffer | undefined;
  /** The Data frame whose payload is arriving. */
  #data = { id: 0, left_bytes: 0 };
  /** Counts the reads from the socket, to detect a tunnel that has become silent. */
  protected reads = 0;
  /** `reads` at the last liveness check, and the consecutive checks that found it unchanged. */
  #checked_reads = 0;
  #silent_checks = 0;
  #onProbeSuccess: (() => void) | undefined;
  /** The number of the last numbered Ping, and when each that still awaits its Pong was sent. */
  #last_ping = 0;
  readonly #pings_ms = new Map<number, number>();
  #has_queued_pong = false;
  /** Whether the tunnel was closed because nothing arrived. */
  has_stalled = false;
  readonly #stopChecks = atEveryTick(PING_INTERVAL_MS, () => {
    this.checkLiveness();
    this.reclaimWindows();
  });

  readonly #max_silent_checks: number;
  protected readonly response_timeout_ms: number;

  /**
   * A pause that causes no failover must not reset clients either, so a long grace period extends the limits.
   */
  constructor(socket: Socket, grace_ms = 0, spill?: Spill) {
    this.#transport = {
      send: (type, id, payload) => this.send(type, id, payload),
      spare_bytes: WINDOW_BUDGET_BYTES,
      spill,
    };
    this.response_timeout_ms = Math.max(RESPONSE_TIMEOUT_MS, grace_ms);
    this.#max_silent_checks = Math.max(MAX_SILENT_CHECKS, (2 * grace_ms) / PING_INTERVAL_MS);
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#read(chunk)).resume();
    socket.on('error', () => this.close()).on('end', () => this.close());
    socket.on('close', () => this.close());
  }

  get is_closed(): boolean {
    return this.#socket.destroyed;
  }

  /** How long the oldest Ping has been waiting for its Pong; 0 without clients, or if that proves nothing. */
  get delay_ms(): number {
    const [sent_ms] = this.#pings_ms.values();
    if (sent_ms === undefined || this.#streams.size === 0) return 0;
    return performance.now() - sent_ms;
  }

  get remote_host(): string {
    return plainHost(this.#socket.remoteAddress ?? '');
  }

  /**
   * Tests this connection as the link checks test a new one, and calls `onSuccess` at the next Pong. That may
   * respond to an earlier Ping, but only once: later ones are queued behind the padding.
   */
  probe(onSuccess: () => void): void {
    this.#onProbeSuccess = onSuccess;
    // Output that is already waiting needs full packets too, and is followed by the Ping of `checkLiveness`.
    if (this.#socket.writableNeedDrain) return;
    for (let i = 0; i < PROBE_PINGS; i++) this.send(Frame.Ping, 0, Buffer.alloc(MAX_CONTROL_BYTES));
  }

  /**
   * Counts checks instead of measuring time. After a pause of this process, the timer fires before the queued
   * input is read, and the whole pause then counts as one check.
   */
  checkLiveness(): void {
    if (this.is_closed) return this.close();
    const expects_input = this.#streams.size > 0;
    const is_silent = expects_input && this.reads === this.#checked_reads;
    this.#checked_reads = this.reads;
    this.#silent_checks = is_silent ? this.#silent_checks + 1 : 0;
    if (this.#silent_checks >= this.#max_silent_checks) this.closeAsStalled();
    // A side that receives data pings too: on a slow link, the sender's own Ping is queued behind that data.
    else if (expects_input) this.ping();
    else this.#pings_ms.clear();
  }

  protected ping(): void {
    this.#last_ping++;
    if (this.#pings_ms.size < MAX_TIMED_PINGS) this.#pings_ms.set(this.#last_ping, performance.now());
    this.send(Frame.Ping, this.#last_ping);
  }

  /** A peer that does not read must not make the queue grow, so it has at most one Pong. */
  #onPing(number: number): void {
    if (this.#has_queued_pong) return;
    this.#has_queued_pong = true;
    this.send(Frame.Pong, number, undefined, () => (this.#has_queued_pong = false));
  }

  /** A Pong covers all Pings up to its number. The Pong of a probe has 0, which covers all. */
  #onPong(number: number): void {
    for (const ping of this.#pings_ms.keys()) if (number === 0 || ping <= number) this.#pings_ms.delete(ping);
    this.#onProbeSuccess?.();
    this.#onProbeSuccess = undefined;
  }

  protected closeAsStalled(): void {
    this.has_stalled = true;
    this.close();
  }

  /** A connection that stays open after a download would otherwise retain its window. */
  reclaimWindows(): void {
    if (this.#transport.spare_bytes > WINDOW_BUDGET_BYTES / 2) return;
    for (const stream of this.#streams.values()) stream.reclaimIfIdle();
  }

  close(): void {
    this.#stopChecks();
    // Sends the frames of this tick.
    if (!this.is_closed) this.#socket.uncork();
    this.#socket.destroy();
    for (const stream of [...this.#streams.values()]) {
      stream.was_dropped = true;
      stream.onInput('reset');
    }
    this.#streams.clear();
  }

  /** Handles a frame that only this side receives. Unknown types are ignored. */
  protected abstract onControl(type: number, id: number, payload: Buffer): void;

  protected addStream(id: number): TunnelStream {
    const stream = new TunnelStream(this.#transport, id);
    this.#streams.set(id, stream);
    stream.onClosed(() => this.#streams.delete(id));
    return stream;
  }

  protected send(type: number, id = 0, payload?: Buffer, onWritten?: () => void): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt8(type, 0);
    header.writeUIntBE(id, 1, 6);
    header.writeUIntBE(payload?.length ?? 0, 7, 3);
    socket.write(header, onWritten);
    if (payload !== undefined) socket.write(payload, freeAfterWrite(payload));
  }

  #read(chunk: Buffer): void {
    const bytes = this.#partial === undefined ? chunk : Buffer.concat([this.#partial, chunk]);
    let at = 0;
    this.reads++;
    while (at < bytes.length && !this.is_closed) {
      if (this.#data.left_bytes > 0) {
        const part = bytes.subarray(at, at + this.#data.left_bytes);
        at += part.length;
        this.#data.left_bytes -= part.length;
        // A small slice would keep the whole read in memory while its client stalls.
        const is_small = part.length < bytes.length / 4;
        this.#streams.get(this.#data.id)?.onInput(is_small ? Buffer.from(part) : part);
        continue;
      }
      if (bytes.length - at < HEADER_BYTES) break;
      const type = bytes.readUInt8(at);
      const id = bytes.readUIntBE(at + 1, 6);
      const length = bytes.readUIntBE(at + 7, 3);
      if (length > (type === Frame.Data ? MAX_DATA_BYTES : MAX_CONTROL_BYTES)) return this.close();
      const end = at + HEADER_BYTES + (type === Frame.Data ? 0 : length);
      if (end > bytes.length) break;
      if (type === Frame.Data) this.#data = { id, left_bytes: length };
      else this.#onFrame(type, id, bytes.subarray(at + HEADER_BYTES, end));
      at = end;
    }
    this.#partial = at < bytes.length ? bytes.subarray(at) : undefined;
  }

  #onStreamFrame(type: number, id: number, payload: Buffer): void {
    const stream = this.#streams.get(id);
    if (type === Frame.End) stream?.onInput('end');
    else if (type === Frame.Reset) stream?.onInput('reset');
    else if (type === Frame.Credit && payload.length === 4) stream?.onCredit(payload.readUInt32BE());
    else if (type === Frame.Reclaim) stream?.onReclaim();
    else if (type === Frame.Release && payload.length === 4) stream?.onRelease(payload.readUInt32BE());
  }

  #onFrame(type: number, id: number, payload: Buffer): void {
    this.#onStreamFrame(type, id, payload);
    if (type === Frame.Ping) this.#onPing(id);
    if (type === Frame.Pong) this.#onPong(id);
    this.onControl(type, id, payload);
  }
}

/** The forwarding node's side of a tunnel. */
export class TunnelClient extends Tunnel {
  readonly drain = new Drain(() => this.send(Frame.Drained));
  readonly #opening = new Map<number, (is_accepted: boolean) => void>();
  readonly #timer = setTimeout(() => this.close(), RESPONSE_TIMEOUT_MS).unref();
  #last_id = 0;
  #has_hello = false;
  /** The `--front` flags of the primary. Empty if Hello lists none. */
  mappings: readonly PortMapping[] = [];

  get is_open(): boolean {
    return this.#has_hello && !this.is_closed;
  }

  /**
   * Resolves to undefined if the primary does not accept the stream. The program has then received nothing.
   */
  open(request: StreamRequest): Promise<TunnelStream | undefined> {
    if (!this.is_open) return Promise.resolve(undefined);
    const id = ++this.#last_id;
    const reads = this.reads;
    const stream = this.addStream(id);
    this.send(Frame.Open, id, Buffer.from(JSON.stringify(request)));
    return new Promise((resolve) => {
      const settle = (is_accepted: boolean): void => {
        clearTimeout(timer);
        this.#opening.delete(id);
        if (!is_accepted) stream.reset();
        resolve(is_accepted ? stream : undefined);
      };
      // A tunnel that has received nothing at all is closed, so that the router replaces it. After a
      // partition, a new connection succeeds long before TCP retransmits on the old one.
      const timer = setTimeout(() => {
        const is_silent = reads === this.reads;
        if (is_silent) this.closeAsStalled();
        else settle(false);
      }, this.response_timeout_ms);
      this.#opening.set(id, settle);
    });
  }

  override close(): void {
    clearTimeout(this.#timer);
    super.close();
    for (const settle of [...this.#opening.values()]) settle(false);
  }

  protected onControl(type: number, id: number, payload: Buffer): void {
    if (type === Frame.Accept || type === Frame.Reset) this.#opening.get(id)?.(type === Frame.Accept);
    else if (type === Frame.Drain) this.drain.begin();
    else if (type === Frame.Resume) this.drain.end();
    else if (type === Frame.Hello) {
      clearTimeout(this.#timer);
      this.#has_hello = true;
      this.mappings = decodeMappings(payload);
      // Before the first stream, this exchange shows each side that the other supports Ping, and this
      // side whether Pongs have numbers.
      this.ping();
    }
  }
}

/** The primary's side of a tunnel. */
export class TunnelServer extends Tunnel {
  readonly #onStream: (stream: TunnelStream, request: StreamRequest) => void;
  #last_id = 0;
  #http_streams = 0;
  #is_drained = false;
  #is_retired = false;

  /** `onStream` must accept or reset each stream. */
  constructor(
    socket: Socket,
    mappings: readonly PortMapping[],
    onStream: (stream: TunnelStream, request: StreamRequest) => void,
    grace_ms?: number,
    spill?: Spill,
  ) {
    super(socket, grace_ms, spill);
    this.#onStream = onStream;
    this.send(Frame.Hello, 0, encodeMappings(mappings));
  }

  /** After `drain`: whether the forwarding node has no HTTP request in progress, and will start none. */
  get is_drained(): boolean {
    return this.#is_drained || this.#http_streams === 0 || this.is_closed;
  }

  drain(): void {
    this.#is_drained = false;
    this.send(Frame.Drain);
  }

  resume(): void {
    if (!this.#is_retired) this.send(Frame.Resume);
  }

  /**
   * Accepts no more streams, and closes after the HTTP requests in progress. The other node then reconnects.
   */
  retire(timeout_ms: number): void {
    if (this.#is_retired) return;
    this.#is_retired = true;
    this.drain();
    setTimeout(() => this.close(), timeout_ms).unref();
  }

  protected onControl(type: number, id: number, payload: Buffer): void {
    if (type === Frame.Drained) this.#is_drained = true;
    if (type === Frame.Drained && this.#is_retired) this.close();
    if (type !== Frame.Open) return;
    const request = parseRequest(payload);
    if (request === undefined || id <= this.#last_id) return this.close();
    this.#last_id = id;
    const stream = this.addStream(id);
    stream.is_client = true;
    if (this.#is_retired) return stream.reset();
    if (request.is_http) {
      this.#http_streams++;
      stream.onClosed(() => this.#http_streams--);
    }
    this.#onStream(stream, request);
  }
}

/** Returns undefined if the list exceeds a control frame, because the receiver would close the tunnel. */
function encodeMappings(mappings: readonly PortMapping[]): Buffer | undefined {
  const payload = Buffer.alloc(mappings.length * MAPPING_BYTES);
  for (const [i, { proxy_port, program_port, is_loopback }] of mappings.entries()) {
    const at = i * MAPPING_BYTES;
    payload.writeUInt16BE(proxy_port, at);
    payload.writeUInt16BE(program_port, at + 2);
    payload.writeUInt8(Number(is_loopback), at + 4);
  }
  return payload.length > MAX_CONTROL_BYTES ? undefined : payload;
}

function decodeMappings(payload: Buffer): PortMapping[] {
  const mappings: PortMapping[] = [];
  for (let at = 0; at + MAPPING_BYTES <= payload.length; at += MAPPING_BYTES) {
    mappings.push({
      proxy_port: payload.readUInt16BE(at),
      program_port: payload.readUInt16BE(at + 2),
      is_loopback: payload.readUInt8(at + 4) === 1,
    });
  }
  return mappings;
}

function parseRequest(payload: Buffer): StreamRequest | undefined {
  try {
    const request = JSON.parse(payload.toString()) as StreamRequest;
    const { address, port, local_address, local_port } = request.client;
    const is_valid =
      [request.front, request.epoch].every(Number.isSafeInteger) &&
      [port, local_port].every((value) => value === (value & 0xffff)) &&
      [address, local_address].every((value) => typeof value === 'string' && isIP(value) !== 0);
    return is_valid ? request : undefined;
  } catch {
    return undefined;
  }
}
