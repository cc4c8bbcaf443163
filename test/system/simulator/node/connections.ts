import { connectionId, type ConnectionId, type Entry } from '../../../../src/core/types/ids.js';
import { MessageType, type Message } from '../../../../src/core/types/message.js';
import { NEWEST_SNAPSHOT } from '../../../../src/net/log/snapshot-stream.js';
import { decodeMessage } from '../../../../src/wire/codec/codec.js';
import { InputReader } from '../../../../src/wire/bytes/raw-reader.js';
import { SimulationFailure } from '../report/failure.js';
import type { StreamEnd } from '../world/network.js';
import { LogServer } from './log-transfer.js';
import type { Core, Process } from './process.js';
import { ReplyChecker } from './reply-checker.js';
import type { Records } from './records.js';
import type { ProcessSnapshots } from './snapshots.js';

/** Requests that arrive within this time form one batch. */
const AT_ONCE_MS = 0.5;

/** The connections of one process. The first message identifies a client or a peer. */
export class Connections {
  readonly clients: ReplyChecker;
  readonly #input = new InputReader();
  readonly #ends = new Set<StreamEnd>();
  #accepted = 0;
  readonly #servers = new Set<LogServer>();
  /** The current batch of requests. */
  #batch: (() => void)[] = [];

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly records: Records,
    private readonly snapshots: ProcessSnapshots | undefined,
  ) {
    this.clients = new ReplyChecker(process, (name, end) => this.#onClosed(name, end));
  }

  accept(end: StreamEnd): void {
    this.track(end);
    const name = connectionId(++this.#accepted);
    end.onText = (text) => this.process.arrive(() => this.#onText(name, end, text));
    end.onEnd = () => this.process.arrive(() => this.#onEnded(name));
    end.onClose = () => this.process.arrive(() => this.#onClosed(name, end));
  }

  /** Registers a connection to be reset when the process dies. */
  track(end: StreamEnd): void {
    this.#ends.add(end);
  }

  /** Sends newly committed entries to the log readers. */
  wakeReaders(): void {
    for (const server of this.#servers) server.wake();
  }

  /** Parses a message as the real node does. */
  #readMessage(text: string): Message {
    const bytes = Buffer.from(text);
    const request = this.#input.read(bytes, 0, bytes.length);
    if (request !== undefined) this.process.world.counters.add('ClientRequests read on the fast path');
    const decoded =
      request === undefined ? decodeMessage(text) : { ok: true as const, message: request as Message };
    if (decoded.ok) return decoded.message;
    throw new SimulationFailure('wire', `cannot decode a client's message: ${text}`);
  }

  #onText(name: ConnectionId, end: StreamEnd, text: string): void {
    if (!end.open && !this.clients.knows(name)) return;
    const message = this.#readMessage(text);
    switch (message.type) {
      case MessageType.ClientApp: {
        const is_gone = message.entry < this.core.state.learner.first;
        if (!is_gone && message.snapshot !== NEWEST_SNAPSHOT) return this.#serve(end, message.entry);
        return this.snapshots?.openForPeer(end, message, (entry) => this.#serve(end, entry));
      }
      case MessageType.ClientConnectRequest:
      case MessageType.ClientRequest:
        this.clients.onRequest(name, end);
        this.process.world.trace.note('client', this.process.machine.index, name, text);
        return this.#addToBatch(() => {
          const client = this.clients.portOf(name);
          if (this.core.watches.take(this.clients.watchPortOf(name), message)) {
            return this.clients.watches(name);
          }
          this.core.driver.dispatchClient(client, { type: 'client', connection: name, message });
        });
      default:
        throw new SimulationFailure('wire', `a client sent ${text}`);
    }
  }

  /** Streams the log to a peer. */
  #serve(end: StreamEnd, first: Entry): void {
    const server = new LogServer(this.process, this.core.state, this.records, end, first);
    this.#servers.add(server);
    end.onClose = () => this.#servers.delete(server);
    server.wake();
  }

  /** Adds a request to the current batch. */
  #addToBatch(handle: () => void): void {
    this.#batch.push(handle);
    if (this.#batch.length === 1) this.process.after(AT_ONCE_MS, () => this.settle());
  }

  /** Handles the current batch. */
  settle(): void {
    const batch = this.#batch;
    if (batch.length === 0) return;
    this.#batch = [];
    if (batch.length > 1) this.process.world.counters.add('requests handled together', batch.length);
    this.core.driver.batch(() => {
      for (const handle of batch) handle();
    });
  }

  #onEnded(name: ConnectionId): void {
    this.settle();
    if (!this.core.watches.ended(name)) this.core.driver.clientEnded(this.clients.portOf(name));
  }

  #onClosed(name: ConnectionId, end: StreamEnd): void {
    this.settle();
    this.#ends.delete(end);
    this.clients.forget(name);
    this.core.watches.closed(name);
    this.core.driver.clientClosed(this.clients.portOf(name));
  }

  /** Resets every connection while the process keeps running. */
  tear(): void {
    for (const end of [...this.#ends]) {
      if (!end.open) continue;
      const onClose = end.onClose;
      end.reset(false);
      onClose();
    }
  }

  /** The process has died. With `is_host_down`, the peers are not notified. */
  stop(is_host_down: boolean): void {
    for (const end of this.#ends) end.reset(is_host_down);
  }
}
