/**
 * The receiving side of a catch-up: requests a peer's raw log over TCP, and passes on its entries. If the
 * peer has compacted the first entry, a snapshot in parts precedes them. Backups read the log in the same
 * way.
 *
 * A catch-up can transfer millions of entries, so a line with the usual layout is parsed in place, and its
 * value is not copied. All other lines take the general parser.
 *
 * Invariants:
 *
 * - `onEntry` receives consecutive entries, from `first` or from the snapshot's entry. A gap, an invalid
 *   message or a message from another sender ends the stream.
 * - No callback is made while the stream is paused, except `onEnded`, and none after `cancel`.
 * - `onEnded` is called at most once. This file never retries; the caller selects the next peer.
 */
import type { OnReadOpts, Socket } from 'node:net';

import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import { NEWEST_FORMAT } from '../../core/types/configuration.js';
import { decreeOf, NO_REQUEST, type Decree } from '../../core/types/decree.js';
import { errorText } from '../../core/types/errors.js';
import { entry, type Entry } from '../../core/types/ids.js';
import { MAX_MESSAGE_BYTES } from '../../core/types/limits.js';
import { MESSAGE_NAMES, MessageType, type LogResponse, type Message } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { LogFetch, LogSink } from '../../driver/ports.js';
import type { Credentials } from '../../keys/credentials.js';
import { encodeMessage, type Decoded } from '../../wire/codec/codec.js';
import { templateOf } from '../../wire/bytes/message-template.js';
import { RawReader } from '../../wire/bytes/raw-reader.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import { afterPolling } from '../common/after-polling.js';
import { dial, tokenOf } from '../common/dial.js';
import { connectTo, onceConnected, signatureOf, type LocalEndpoint } from '../common/hosts.js';
import { errorCode } from '../../common/errors.js';
import { printable } from '../../common/logging.js';
import { MAX_RAW_BYTES, SNAPSHOT_FILES, snapshotRequest } from './snapshot-stream.js';

/** A peer on the same network connects within milliseconds. After a timeout, another peer is tried. */
const CONNECT_TIMEOUT_MS = 1_000;

/** A peer sends available entries immediately, so an idle one has no more or is hung. */
const IDLE_TIMEOUT_MS = 2_000;

/** The leader timeout is raised for slow machines and networks, whose catch-up needs longer timeouts too. */
export function fetchTimeouts(leader_timeout_ms: number): {
  connect_timeout_ms: number;
  idle_timeout_ms: number;
} {
  return {
    connect_timeout_ms: Math.max(CONNECT_TIMEOUT_MS, 2 * leader_timeout_ms),
    idle_timeout_ms: Math.max(IDLE_TIMEOUT_MS, 4 * leader_timeout_ms),
  };
}

const NEWLINE = 0x0a;

/** Maximum size of one read: about 200 typical entries. */
const MOST_READ_BYTES = 64 * 1024;

/** Minimum space offered to a read. */
const LEAST_READ_BYTES = 16 * 1024;

/**
 * Size of the blocks that reads fill consecutively. The first block is smaller, because most streams are
 * short.
 */
const BLOCK_BYTES = 256 * 1024;

/**
 * Supplies read buffers. Entries keep referencing this memory, so it is never reused. By default Node.js
 * would allocate twice, zero-fill and copy for each read.
 */
class ReadBuffer {
  #bytes = Buffer.allocUnsafeSlow(MOST_READ_BYTES);
  #used = 0;

  /** Returns the buffer for the next read. */
  offer(): Buffer {
    if (this.#bytes.length - this.#used < LEAST_READ_BYTES) {
      this.#bytes = Buffer.allocUnsafeSlow(BLOCK_BYTES);
      this.#used = 0;
    }
    return this.#bytes.subarray(this.#used, this.#used + MOST_READ_BYTES);
  }

  /** Consumes the bytes of the last read. */
  take(bytes: number): Buffer {
    const chunk = this.#bytes.subarray(this.#used, this.#used + bytes);
    this.#used += bytes;
    return chunk;
  }
}

export interface FetchOptions extends LogSink {
  /**
   * The request's sender and source address, which qualifies it for a reserved slot. Absent for a caller that
   * is not an agent.
   */
  readonly self?: LocalEndpoint;
  readonly peer: Address;
  /** Credentials of a caller that is not an agent. */
  readonly credentials?: Credentials | undefined;
  /** The sender address in the peer's messages. Defaults to `peer`. */
  readonly name?: Address;
  /** The expected cluster's member list. A node of another cluster rejects the request. */
  readonly members?: string;
  /** Called before `onEnded` if the peer refuses because its log starts at a later entry. */
  readonly onCompacted?: (first: Entry) => void;
  readonly connect_timeout_ms?: number;
  readonly idle_timeout_ms?: number;
}

/**
 * Streams a peer's raw log starting at `first`, including no-ops (spec.md, "Learning and catch-up"). The
 * stream continues with newly chosen entries until it is cancelled or idle.
 */
export function fetchLog(options: FetchOptions): LogFetch {
  return new Fetch(options);
}

interface RawChunk {
  readonly bytes: Buffer;
  filled: number;
  readonly onComplete: () => void;
}

/** The endpoint of a caller that is not an agent. */
const WILDCARD: LocalEndpoint = { address: '::', port: '' };

class Fetch implements LogFetch {
  readonly #options: FetchOptions;
  readonly #socket: Socket;
  /** Unprocessed input. There are several chunks only while the stream is paused. */
  #chunks: Buffer[] = [];
  /** Read offset in the first chunk. */
  #at = 0;
  /** Fast parser for the usual message layout. */
  readonly #lines: RawReader<typeof MessageType.LogResponse>;
  /** General parser for all other lines, including those that span chunks. */
  readonly #input: MessageReader;
  /** The raw chunk that is being received. */
  #raw: RawChunk | undefined;
  /** `#input` returns a message before its newline has arrived, but raw bytes start after it. */
  #is_inside_line = false;
  #input_over = false;
  /** `#input` has been notified of the end of the stream. */
  #ended = false;
  #next: Entry;
  #over = false;
  #connected = false;
  #paused = false;
  #timer: NodeJS.Timeout | undefined;
  /** Activity counter, by which the timeout detects input since it was set. */
  #activity = 0;

  constructor(options: FetchOptions) {
    this.#options = options;
    this.#next = options.first;
    this.#lines = new RawReader(templateOf(MessageType.LogResponse, options.name ?? options.peer));
    this.#input = new MessageReader({ max_line_bytes: MAX_MESSAGE_BYTES });
    const { peer, self = WILDCARD, credentials } = options;
    const is_secure = self.prove !== undefined || credentials !== undefined;
    const reading = is_secure ? {} : { onread: this.#onRead() };
    this.#socket = credentials === undefined ? connectTo(self, peer, reading) : dial(peer, credentials);
    // TLS delivers data in its own buffers.
    if (is_secure) this.#socket.on('data', (chunk: Buffer) => this.#receiveChunk(chunk));
    this.#listen(self);
    this.#wait(options.connect_timeout_ms ?? CONNECT_TIMEOUT_MS, 'no connection');
  }

  #onRead(): OnReadOpts {
    const buffers = new ReadBuffer();
    /** The rest of a raw chunk, which the next read fills in place. */
    let direct: Buffer | undefined;
    return {
      buffer: () => {
        const raw = this.#chunks.length === 0 && !this.#is_inside_line ? this.#raw : undefined;
        direct = raw?.bytes.subarray(raw.filled);
        return direct ?? buffers.offer();
      },
      callback: (bytes) => {
        this.#receiveChunk(direct?.subarray(0, bytes) ?? buffers.take(bytes));
        // A socket that was paused before connecting still reads once.
        return !this.#paused;
      },
    };
  }

  cancel(): void {
    if (this.#over) return;
    this.#over = true;
    clearTimeout(this.#timer);
    this.#input.clear();
    this.#chunks = [];
    this.#socket.destroy();
  }

  pause(): void {
    this.#paused = true;
    this.#socket.pause();
  }

  resume(): void {
    this.#paused = false;
    if (this.#over) return;
    this.#activity++;
    this.#socket.resume();
    this.#handleInput();
  }

  #listen(here: LocalEndpoint): void {
    const { credentials } = this.#options;
    this.#socket.on('error', (error) =>
      this.#end(credentials?.explain(error) ?? `the connection failed (${errorCode(error)})`),
    );
    // After an orderly close, buffered entries are handled before the stream ends.
    this.#socket.once('close', () => {
      if (!this.#socket.readableEnded) this.#end('the connection was lost');
    });
    onceConnected(this.#socket, () => {
      this.#connected = true;
      const { first, members, snapshots } = this.#options;
      const hello: Message = {
        type: MessageType.ClientApp,
        request: { ...NO_REQUEST, noset: true },
        entry: first,
        ...(members !== undefined && { members, format: NEWEST_FORMAT }),
        ...(snapshots && {
          ...snapshotRequest(snapshots),
          ...(snapshots.objects && { objects: snapshots.objects.join(',') }),
          raw: true,
        }),
        ...tokenOf(credentials),
      };
      this.#socket.write(`${encodeMessage(hello, signatureOf(here))}\n`);
      this.#wait(this.#options.idle_timeout_ms ?? IDLE_TIMEOUT_MS, 'no data');
    });
    this.#socket.once('end', () => {
      this.#input_over = true;
      this.#handleInput();
    });
    this.#socket.resume();
  }

  #receiveChunk(chunk: Buffer): void {
    this.#activity++;
    this.#chunks.push(chunk);
    this.#handleInput();
  }

  /** Handles buffered input until the consumer pauses. */
  #handleInput(): void {
    while (!this.#paused && !this.#over) {
      const taken = this.#input.take();
      if (taken !== undefined) this.#receive(taken.decoded);
      else if (!this.#readOn()) return;
    }
  }

  /** Parses one line or passes it to the general parser. Returns false when no input remains. */
  #readOn(): boolean {
    const [chunk] = this.#chunks;
    if (chunk === undefined) return this.#readEnd();
    const raw = this.#is_inside_line ? undefined : this.#raw;
    const line = !this.#raw && this.#input.is_between ? this.#lines.readLine(chunk, this.#at) : undefined;
    if (raw !== undefined) this.#fill(raw, chunk);
    else if (line === undefined) this.#putLine(chunk);
    else {
      this.#at = line.value.message_end + 1;
      this.#is_inside_line = false;
      this.#take(line.entry, decreeOf(line.request, line.value));
    }
    if (this.#at === chunk.length) {
      this.#chunks.shift();
      this.#at = 0;
    }
    if (raw !== undefined && raw.filled === raw.bytes.length) {
      this.#raw = undefined;
      raw.onComplete();
    }
    return true;
  }

  #fill(raw: RawChunk, chunk: Buffer): void {
    const is_in_place = chunk.buffer === raw.bytes.buffer;
    const length = is_in_place ? chunk.length : chunk.copy(raw.bytes, raw.filled, this.#at);
    raw.filled += length;
    this.#at += length;
  }

  #putLine(chunk: Buffer): void {
    const newline = chunk.indexOf(NEWLINE, this.#at);
    const end = newline < 0 ? chunk.length : newline + 1;
    this.#is_inside_line = newline < 0;
    this.#input.put(chunk.subarray(this.#at, end));
    this.#at = end;
  }

  /** An unterminated last line may still be an entry. */
  #readEnd(): boolean {
    if (!this.#input_over) return false;
    if (this.#ended) this.#end('the peer ended the stream');
    this.#ended = true;
    this.#input.end();
    return true;
  }

  #receive(decoded: Decoded): void {
    if (!decoded.ok) {
      this.#end(`the peer sent an invalid message (${decoded.code}: ${decoded.text})`);
      return;
    }
    const { peer, name = peer } = this.#options;
    const { from = peer } = decoded;
    if (!sameAddress(from, peer) && !sameAddress(from, name)) {
      this.#end(`the response came from ${formatAddress(from)} instead of ${formatAddress(peer)}`);
    } else this.#handle(decoded.message);
  }

  #handle(message: Message): void {
    if (message.type === MessageType.LogResponse && message.snapshot !== undefined) {
      this.#takePart(message, message.snapshot);
    } else if (message.type === MessageType.LogResponse) {
      this.#take(message.entry, decreeOf(message.request, message.value));
    } else if (message.type === MessageType.Error) {
      if (message.error.startsWith(errorText('compacted', ''))) this.#options.onCompacted?.(message.entry);
      this.#end(`the peer refused (${message.error})`);
    } else if (message.type !== MessageType.Empty) {
      this.#end(`the peer sent ${MESSAGE_NAMES[message.type] ?? 'a message'} instead of LogResponse`);
    }
  }

  #takePart({ entry: at, value, file, offset = 0, raw_bytes = 0 }: LogResponse, snapshot: string): void {
    const { snapshots } = this.#options;
    const known = SNAPSHOT_FILES.find((name) => name === file);
    if (snapshots === undefined || known === undefined || at < this.#options.first) {
      return this.#end(`the peer sent an unexpected snapshot chunk (${snapshot})`);
    }
    if (raw_bytes > MAX_RAW_BYTES) return this.#end(`the peer announced a chunk of ${raw_bytes} bytes`);
    const bytes = raw_bytes > 0 ? Buffer.allocUnsafeSlow(raw_bytes) : Buffer.from(textOf(value), 'base64');
    if (known === 'app' && bytes.length === 0) this.#next = at;
    const onComplete = (): void => snapshots.onPart({ snapshot, entry: at, file: known, offset, bytes });
    if (raw_bytes > 0) this.#raw = { bytes, filled: 0, onComplete };
    else onComplete();
  }

  #take(at: Entry, decree: Decree): void {
    if (at !== this.#next) {
      this.#end(`the peer sent entry ${at} instead of ${this.#next}`);
      return;
    }
    this.#next = entry(at + 1);
    this.#options.onEntry(at, decree);
  }

  /** Ends the stream after `timeout_ms` without activity, unless it is paused. */
  #wait(timeout_ms: number, what: string): void {
    clearTimeout(this.#timer);
    const activity = this.#activity;
    this.#timer = setTimeout(() => {
      afterPolling(() => {
        if (this.#over) return;
        const excused = this.#connected && this.#paused;
        if (this.#activity !== activity || excused) this.#wait(timeout_ms, what);
        else this.#end(`${what} for ${timeout_ms} ms`);
      });
    }, timeout_ms);
  }

  #end(reason: string): void {
    if (this.#over) return;
    this.cancel();
    this.#options.onEnded(printable(reason));
  }
}
