import { createSocket, type Socket as Datagrams } from 'node:dgram';
import { once } from 'node:events';
import { isUtf8 } from 'node:buffer';
import { MessageType, type AcceptRequest, type Message, type Prepare } from '../../core/types/message.js';
import type { Alarm } from '../harness/alarm.js';
import { Inbox } from '../harness/inbox.js';
import { Listener, LOOPBACK } from '../harness/server.js';
import { Broken } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import { read, textOf, type Said } from '../common/wire.js';

/** Interval between retransmissions and between Heartbeats. */
const AGAIN_MS = 100;

/** A message from the agent under test. */
export interface Heard {
  readonly message: Message;
  /** Whether the datagram's source port is the agent's configured port. */
  readonly is_from_its_port: boolean;
}

/** Automatic replies of a mock peer. By default there are none. */
export interface Habits {
  readonly onPrepare?: (message: Prepare) => readonly Said[];
  readonly onAcceptRequest?: (message: AcceptRequest) => readonly Said[];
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
  readonly #alarm: Alarm;
  #listener: Listener | undefined;
  #reign: NodeJS.Timeout | undefined;
  #isClosed = false;
  readonly heard = new Inbox<Heard>();
  habits: Habits = {};

  readonly #watch: (message: Message) => void;

  private constructor(
    port: number,
    agent_port: number,
    transcript: Transcript,
    alarm: Alarm,
    watch: (message: Message) => void,
  ) {
    this.port = port;
    this.name = `peer ${port}`;
    this.#agent_port = agent_port;
    this.#transcript = transcript;
    this.#alarm = alarm;
    this.#watch = watch;
    this.#socket = createSocket('udp4');
    this.#socket.on('message', (bytes, { port: from }) => this.#take(bytes, from));
  }

  /** `watch` sees every incoming message first. */
  static async open(
    port: number,
    agent_port: number,
    transcript: Transcript,
    alarm: Alarm,
    watch: (message: Message) => void,
  ): Promise<Peer> {
    const peer = new Peer(port, agent_port, transcript, alarm, watch);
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
      if (!isUtf8(bytes)) throw new Broken('it sends a datagram that is no UTF-8', 'Datagrams');
      for (const text of bytes.toString('utf8').split('\n')) if (text.trim() !== '') this.#hear(text, from);
    } catch (error) {
      if (!(error instanceof Broken)) throw error;
      this.#transcript.said('agent', this.name, JSON.stringify(bytes.toString('latin1')));
      this.#alarm.raise(error);
    }
  }

  #hear(text: string, from: number): void {
    const message = read(text);
    const { fromaddress, fromport } = JSON.parse(text) as Record<string, unknown>;
    const isNamed = fromaddress === LOOPBACK && fromport === String(this.#agent_port);
    // Neither the port nor the name matches: a stray datagram meant for a previous user of this port.
    if (!isNamed && from !== this.#agent_port) return;
    // Empty messages would flood the transcript.
    if (message.type !== MessageType.Empty) this.#transcript.said('agent', this.name, text);
    if (!isNamed)
      throw new Broken(
        `it names itself ${String(fromaddress)}:${String(fromport)} in a message; it is ${LOOPBACK}:${this.#agent_port}`,
        'Messages',
      );
    this.#watch(message);
    this.heard.put({ message, is_from_its_port: from === this.#agent_port });
    for (const answer of this.#answers(message)) this.say(answer);
  }

  #answers(message: Message): readonly Said[] {
    const { onPrepare, onAcceptRequest } = this.habits;
    if (message.type === MessageType.Prepare) return onPrepare?.(message) ?? [];
    if (message.type === MessageType.AcceptRequest) return onAcceptRequest?.(message) ?? [];
    return [];
  }

  /** Sends messages in one datagram. */
  say(...messages: readonly Said[]): void {
    const from = { fromaddress: LOOPBACK, fromport: String(this.port) };
    const texts = messages.map(({ type, ...rest }) => textOf({ type, ...from, ...rest }));
    for (const text of texts) this.#transcript.said(this.name, 'agent', text);
    this.write(Buffer.from(texts.join('\n')));
  }

  /** Sends raw bytes as one datagram. */
  write(bytes: Buffer): void {
    if (!this.#isClosed) this.#socket.send(bytes, this.#agent_port, LOOPBACK);
  }

  /** Returns the first message that `fits`; undefined on timeout. */
  async hear<Fitting extends Message>(
    within_ms: number,
    fits: (message: Message) => message is Fitting,
  ): Promise<Fitting | undefined> {
    const heard = await this.heard.take(within_ms, ({ message }) => fits(message));
    return heard?.message as Fitting | undefined;
  }

  /** Retransmits `message` until a reply `fits`, because datagrams can be lost. */
  async ask<Fitting extends Message>(
    message: Said,
    within_ms: number,
    fits: (message: Message) => message is Fitting,
  ): Promise<Fitting | undefined> {
    this.heard.clear();
    this.say(message);
    const timer = setInterval(() => this.say(message), AGAIN_MS);
    try {
      return await this.hear(within_ms, fits);
    } finally {
      clearInterval(timer);
    }
  }

  /** Starts sending Heartbeats as the leader of `round`. */
  reign(round: number, committed = 0): void {
    this.abdicate();
    const beat = (): void =>
      this.say({
        type: MessageType.Heartbeat,
        leaderaddress: LOOPBACK,
        leaderport: String(this.port),
        round,
        committed,
      });
    beat();
    this.#reign = setInterval(beat, AGAIN_MS);
  }

  /** Stops sending Heartbeats. */
  abdicate(): void {
    clearInterval(this.#reign);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.abdicate();
    await this.#listener?.stop();
    await new Promise((resolve) => this.#socket.close(() => resolve(undefined)));
  }
}
