import { createSocket, type Socket as Datagrams } from 'node:dgram';
import { once } from 'node:events';
import { isUtf8 } from 'node:buffer';
import {
  MessageType,
  type AcceptRequest,
  type Message,
  type Prepare,
} from '../../../src/core/types/message.js';
import type { ViolationMonitor } from '../harness/violation-monitor.js';
import { Inbox } from '../harness/inbox.js';
import { LOOPBACK } from '../harness/ports.js';
import { Listener } from '../harness/server.js';
import { Violation } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import { read, textOf, type OutgoingMessage } from '../common/wire.js';

/** Interval between retransmissions and between Heartbeats. */
const RETRY_MS = 100;

/** A message from the agent under test. */
export interface Received {
  readonly message: Message;
  /** Whether the datagram's source port is the agent's configured port. */
  readonly is_from_its_port: boolean;
}

/** Automatic replies of a mock peer. By default there are none. */
export interface Behaviour {
  readonly onPrepare?: (message: Prepare) => readonly OutgoingMessage[];
  readonly onAcceptRequest?: (message: AcceptRequest) => readonly OutgoingMessage[];
}

/**
 * A mock peer of the agent under test. It sends no greetings, so the agent treats it as an implementation of
 * the original specification, and checks depend only on the behaviour under test.
 */
export class Peer {
  readonly port: number;
  readonly name: string;
  readonly #agent_port: number;
  readonly #socket: Datagrams;
  readonly #transcript: Transcript;
  readonly #violations: ViolationMonitor;
  #listener: Listener | undefined;
  #heartbeat_timer: NodeJS.Timeout | undefined;
  #is_closed = false;
  readonly inbox = new Inbox<Received>();
  behaviour: Behaviour = {};

  readonly #watch: (message: Message) => void;

  private constructor(
    port: number,
    agent_port: number,
    transcript: Transcript,
    violations: ViolationMonitor,
    watch: (message: Message) => void,
  ) {
    this.port = port;
    this.name = `peer ${port}`;
    this.#agent_port = agent_port;
    this.#transcript = transcript;
    this.#violations = violations;
    this.#watch = watch;
    this.#socket = createSocket('udp4');
    this.#socket.on('message', (bytes, { port: from }) => this.#take(bytes, from));
  }

  /** `watch` sees every incoming message first. */
  static async open(
    port: number,
    agent_port: number,
    transcript: Transcript,
    violations: ViolationMonitor,
    watch: (message: Message) => void,
  ): Promise<Peer> {
    const peer = new Peer(port, agent_port, transcript, violations, watch);
    peer.#socket.bind(port, LOOPBACK);
    await once(peer.#socket, 'listening');
    // Agents probe a leader's TCP port, so accept connections and ignore their data.
    peer.#listener = await Listener.open((socket) => {
      socket.on('error', () => socket.destroy());
      socket.on('end', () => socket.end());
      socket.resume();
    }, port);
    return peer;
  }

  #take(bytes: Buffer, from: number): void {
    try {
      if (!isUtf8(bytes)) {
        throw new Violation('the agent sent a datagram that is not valid UTF-8', 'Datagrams');
      }
      for (const text of bytes.toString('utf8').split('\n')) {
        if (text.trim() !== '') this.#receive(text, from);
      }
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.#transcript.record('agent', this.name, JSON.stringify(bytes.toString('latin1')));
      this.#violations.raise(error);
    }
  }

  #receive(text: string, from: number): void {
    const message = read(text);
    const { fromaddress, fromport } = JSON.parse(text) as Record<string, unknown>;
    const is_named = fromaddress === LOOPBACK && fromport === String(this.#agent_port);
    // Neither the port nor the name matches: a stray datagram meant for a previous user of this port.
    if (!is_named && from !== this.#agent_port) return;
    // Empty messages would flood the transcript.
    if (message.type !== MessageType.Empty) this.#transcript.record('agent', this.name, text);
    if (!is_named) {
      throw new Violation(
        `the agent sent a message with the sender ${String(fromaddress)}:${String(fromport)}; expected ${LOOPBACK}:${this.#agent_port}`,
        'Messages',
      );
    }
    this.#watch(message);
    this.inbox.put({ message, is_from_its_port: from === this.#agent_port });
    for (const answer of this.#answers(message)) this.send(answer);
  }

  #answers(message: Message): readonly OutgoingMessage[] {
    const { onPrepare, onAcceptRequest } = this.behaviour;
    if (message.type === MessageType.Prepare) return onPrepare?.(message) ?? [];
    if (message.type === MessageType.AcceptRequest) return onAcceptRequest?.(message) ?? [];
    return [];
  }

  /** Sends messages in one datagram. */
  send(...messages: readonly OutgoingMessage[]): void {
    const from = { fromaddress: LOOPBACK, fromport: String(this.port) };
    const texts = messages.map(({ type, ...rest }) => textOf({ type, ...from, ...rest }));
    for (const text of texts) this.#transcript.record(this.name, 'agent', text);
    this.write(Buffer.from(texts.join('\n')));
  }

  /** Sends raw bytes as one datagram. */
  write(bytes: Buffer): void {
    if (!this.#is_closed) this.#socket.send(bytes, this.#agent_port, LOOPBACK);
  }

  /** Returns the first message that `fits`; undefined on timeout. */
  async receive<Fitting extends Message>(
    within_ms: number,
    fits: (message: Message) => message is Fitting,
  ): Promise<Fitting | undefined> {
    const received = await this.inbox.take(within_ms, ({ message }) => fits(message));
    return received?.message as Fitting | undefined;
  }

  /** Retransmits `message` until a reply `fits`, because datagrams can be lost. */
  async sendRequest<Fitting extends Message>(
    message: OutgoingMessage,
    within_ms: number,
    fits: (message: Message) => message is Fitting,
  ): Promise<Fitting | undefined> {
    this.inbox.clear();
    this.send(message);
    const timer = setInterval(() => this.send(message), RETRY_MS);
    try {
      return await this.receive(within_ms, fits);
    } finally {
      clearInterval(timer);
    }
  }

  /** Starts sending Heartbeats as the leader of `round`. */
  lead(round: number, committed = 0): void {
    this.stepDown();
    const beat = (): void =>
      this.send({
        type: MessageType.Heartbeat,
        leaderaddress: LOOPBACK,
        leaderport: String(this.port),
        round,
        committed,
      });
    beat();
    this.#heartbeat_timer = setInterval(beat, RETRY_MS);
  }

  /** Stops sending Heartbeats. */
  stepDown(): void {
    clearInterval(this.#heartbeat_timer);
  }

  async close(): Promise<void> {
    this.#is_closed = true;
    this.stepDown();
    await this.#listener?.stop();
    await new Promise((resolve) => this.#socket.close(() => resolve(undefined)));
  }
}
