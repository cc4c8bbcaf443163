import type { Socket } from 'node:net';
import { ERROR_CODES, type Certainty, type ErrorCode } from '../../../src/core/types/errors.js';
import {
  CLIENT_IDS_PER_ROUND,
  MessageType,
  type ClientRequest,
  type Message,
} from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import type { ViolationMonitor } from '../harness/violation-monitor.js';
import { LOOPBACK } from '../harness/ports.js';
import { Listener } from '../harness/server.js';
import { TestConnection } from '../harness/test-connection.js';
import { Violation } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import { nameOf, type OutgoingMessage } from '../common/wire.js';

/**
 * The scripted outcome of a request: whether it is executed, and whether the node then responds, returns an
 * Error, redirects, does nothing or drops the connection.
 */
export interface ScriptedOutcome {
  readonly is_executed: boolean;
  readonly then: 'answer' | 'redirect' | 'drop' | 'wait' | ErrorCode;
}

export const ANSWERED: ScriptedOutcome = { is_executed: true, then: 'answer' };

interface Executed {
  readonly value: string;
  readonly entry: number;
}

/** A session, shared by all mock nodes. */
interface Session {
  readonly id: number;
  /** The value submitted under each number. */
  readonly submitted: Map<number, string>;
  readonly executed: Map<number, Executed>;
}

/** A mock node's state for one connection. */
interface Connection {
  readonly channel: TestConnection;
  readonly node: number;
  state: 'new' | 'waits' | 'bound' | 'redirected';
  session?: Session;
  /** Messages queued behind a deferred ClientConnectRequest. */
  readonly waiting: Message[];
}

/** The request for which a check selects an outcome. */
export interface IncomingRequest {
  readonly value: string;
  readonly is_read: boolean;
  /** The number of earlier requests on all connections. */
  readonly n: number;
  readonly node: number;
  readonly channel: TestConnection;
  readonly answer: OutgoingMessage;
}

/**
 * A mock cluster with one shared log and one leader. It follows spec.md and verifies that the client does.
 */
export class MockCluster {
  readonly #transcript: Transcript;
  readonly #violations: ViolationMonitor;
  readonly #listeners: Listener[] = [];
  readonly #connections = new Set<Connection>();
  readonly #sessions = new Map<number, Session>();
  /** The request under which each value was executed. Checks submit each value only once. */
  readonly #executed = new Map<string, string>();
  #requests = 0;
  #session_count = 0;
  /** The leading node. While it is undefined, ClientConnectRequests are deferred. */
  #leader: number | undefined = 0;

  /** Selects the outcome of each request. */
  outcomeOf: (submitted: IncomingRequest) => ScriptedOutcome = () => ANSWERED;
  responseFor: (value: string) => string = (value) => `answer to ${value}`;
  /** Sends a message to the client. A check may replace this function. */
  send = (channel: TestConnection, message: OutgoingMessage): void => channel.send(message);
  /** Handles a watch. If unset, the nodes behave as if their application served no reads. */
  onWatch: ((channel: TestConnection, request: ClientRequest) => void) | undefined;
  /** The next session's id. */
  next_id = CLIENT_IDS_PER_ROUND + 1;
  /** `members` in each ClientConn. */
  members = '';
  /** `cluster` in each ClientConn, and `cluster` in the latest ClientConnectRequest. */
  cluster = '';
  wanted: string | undefined;
  /** The host that redirects name. */
  host = LOOPBACK;
  /** The minimum `no` in a ClientConn. */
  first_number = 1;
  /** Fulfilled with the first connection. */
  readonly connected: Promise<void>;
  #onConnection!: () => void;
  hasConnected = false;
  /** The number of times that a session was resumed. */
  resumed = 0;

  constructor(transcript: Transcript, violations: ViolationMonitor) {
    this.#transcript = transcript;
    this.#violations = violations;
    this.connected = new Promise((resolve) => (this.#onConnection = resolve));
  }

  async open(nodes: number): Promise<this> {
    for (let node = 0; node < nodes; node++) {
      this.#listeners.push(await Listener.open((socket) => this.#accept(socket, node)));
    }
    return this;
  }

  addressOf(node: number): string {
    return `${LOOPBACK}:${this.#listeners[node]?.port ?? 0}`;
  }

  /** Changes or removes the leader, and replies to deferred ClientConnectRequests. */
  lead(node: number | undefined): void {
    this.#leader = node;
    this.#transcript.note(
      node === undefined ? 'there is no leader' : `${this.addressOf(node)} is the leader`,
    );
    if (node === undefined) return;
    for (const connection of this.#connections) {
      if (connection.state === 'waits') this.#handshake(connection, 0);
    }
  }

  async stop(node: number): Promise<void> {
    this.#transcript.note(`stopping ${this.addressOf(node)}`);
    await this.#listeners[node]?.stop();
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.stop()));
  }

  /** Whether a value was executed. */
  has(value: string): boolean {
    return this.#executed.has(value);
  }

  #accept(socket: Socket, node: number): void {
    this.hasConnected = true;
    this.#onConnection();
    const me = this.addressOf(node);
    const onMessage = (message: Message): void => this.#receive(connection, message);
    const channel = new TestConnection(socket, this.#transcript, me, 'client', {
      onMessage,
      onViolation: (broken) => this.#violations.raise(broken),
      onEnd: () => this.#connections.delete(connection),
    });
    socket.on('end', () => socket.end());
    const connection: Connection = { channel, node, state: 'new', waiting: [] };
    this.#connections.add(connection);
    this.#transcript.note(`the client connected to ${me}`);
  }

  #receive(connection: Connection, message: Message): void {
    switch (message.type) {
      case MessageType.Empty:
        return;
      case MessageType.ClientConnectRequest:
        this.wanted = message.cluster;
        return this.#handshake(connection, message.request.id);
      case MessageType.ClientRequest:
        if (message.request.noset) return this.#serveQuery(connection, message);
        if (connection.state !== 'waits') return this.#take(connection, message);
        connection.waiting.push(message);
        return;
      default:
        throw new Violation(
          `the client sent ${nameOf(message.type)}; expected ClientConnectRequest (11) or ClientRequest (7)`,
          'Messages',
        );
    }
  }

  #handshake(connection: Connection, id: number): void {
    const { channel, node } = connection;
    connection.state = 'waits';
    if (this.#leader === undefined) return;
    if (this.#leader !== node) {
      connection.state = 'redirected';
      this.send(channel, this.#redirect());
    } else {
      const session = id === 0 ? this.#newSession() : this.#sessions.get(id);
      if (session === undefined) {
        connection.state = 'new';
        return channel.send(errorOf('no-such-session', { id }));
      }
      if (id !== 0) this.resumed++;
      connection.state = 'bound';
      connection.session = session;
      const next = Math.max(this.first_number, 1 + Math.max(0, ...session.executed.keys()));
      this.send(channel, {
        type: MessageType.ClientConn,
        request: { id: session.id, no: next },
        members: this.members,
        cluster: this.cluster,
      });
    }
    for (const waiting of connection.waiting.splice(0)) this.#receive(connection, waiting);
  }

  #newSession(): Session {
    const session: Session = { id: this.next_id++, submitted: new Map(), executed: new Map() };
    this.#session_count++;
    this.#sessions.set(session.id, session);
    return session;
  }

  /** The number of sessions created. */
  get sessions(): number {
    return this.#session_count;
  }

  #redirect(): OutgoingMessage {
    const port = this.#listeners[this.#leader ?? 0]?.port ?? 0;
    return { type: MessageType.ClientRedirect, leaderaddress: this.host, leaderport: String(port) };
  }

  /** Serves a query. */
  #serveQuery({ channel }: Connection, { request, entry }: ClientRequest): void {
    for (const { executed } of this.#sessions.values()) {
      for (const found of executed.values()) {
        if (found.entry !== entry) continue;
        const value = found.value;
        return channel.send({
          type: MessageType.ClientResponse,
          request: { ...request, entry },
          entry,
          value,
        });
      }
    }
    channel.send({ ...errorOf('not-known-chosen', request), entry });
  }

  #take(connection: Connection, message: ClientRequest): void {
    const { channel, node, session } = connection;
    const { request } = message;
    const value = textOf(message.value);
    // The node may have lost leadership since it sent ClientConn.
    if (connection.state === 'bound' && this.#leader !== undefined && this.#leader !== node) {
      connection.state = 'redirected';
    }
    if (connection.state === 'redirected') return this.send(channel, this.#redirect());
    // Any node may serve a read without a session, but this node's application serves none.
    if (connection.state === 'new' && message.read === true && request.id === 0) {
      if (message.watch === true && this.onWatch !== undefined) return this.onWatch(channel, message);
      return channel.send(errorOf('not-connected', request));
    }
    if (session === undefined) {
      throw new Violation('the client sent a ClientRequest before any ClientConnectRequest', 'Connecting');
    }
    if (request.id !== 0 && request.id !== session.id) {
      throw new Violation(
        `the client used session ${request.id} on a connection that is bound to ${session.id}`,
        'Sessions',
      );
    }
    const before = session.submitted.get(request.no);
    if (before !== undefined && before !== value) {
      throw new Violation(
        `the client reused number ${request.no} of session ${session.id} for a second value; each number identifies one request`,
        'Sessions',
      );
    }
    session.submitted.set(request.no, value);
    const entry = session.executed.get(request.no)?.entry ?? this.#executed.size;
    const answer: OutgoingMessage = {
      type: MessageType.ClientResponse,
      request: { id: session.id, no: request.no, entry },
      entry,
      value: this.responseFor(value),
    };
    const outcome = this.outcomeOf({
      value,
      is_read: message.read === true,
      n: this.#requests++,
      node,
      channel,
      answer,
    });
    if (outcome.is_executed) this.#execute(session, request.no, { value, entry });
    this.#end(connection, outcome, request, answer);
  }

  #execute(session: Session, no: number, executed: Executed): void {
    const name = `number ${no} of session ${session.id}`;
    const earlier = this.#executed.get(executed.value) ?? name;
    if (earlier !== name) {
      throw new Violation(
        `a value was executed twice, as ${earlier} and as ${name}; a request with an unknown outcome must be retried with the same id and number, or abandoned`,
        'Exactly-once execution',
      );
    }
    this.#executed.set(executed.value, name);
    session.executed.set(no, executed);
  }

  #end(
    { channel }: Connection,
    { then }: ScriptedOutcome,
    { id, no }: ClientRequest['request'],
    answer: OutgoingMessage,
  ): void {
    if (then === 'answer') this.send(channel, answer);
    else if (then === 'redirect') this.send(channel, this.#redirect());
    else if (then === 'drop') channel.drop();
    else if (then !== 'wait') channel.send(errorOf(then, { id, no }));
  }
}

const ERROR_TEXTS: Readonly<Record<Certainty, string>> = {
  definite: 'this message had no effect',
  unknown: 'the request may have been executed; retry with the same id and number',
  executed: 'the request was executed, but its response is unavailable',
};

function errorOf(code: ErrorCode, request: object): OutgoingMessage {
  return { type: MessageType.Error, request, error: `${code}: ${ERROR_TEXTS[ERROR_CODES[code]]}` };
}
