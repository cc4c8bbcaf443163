import type { Socket } from 'node:net';
import { ERROR_CODES, type Certainty, type ErrorCode } from '../../core/types/errors.js';
import {
  CLIENT_IDS_PER_ROUND,
  MessageType,
  type ClientRequest,
  type Message,
} from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Alarm } from '../harness/alarm.js';
import { Listener, LOOPBACK } from '../harness/server.js';
import { Talk } from '../harness/talk.js';
import { Broken } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import { nameOf, type Said } from '../common/wire.js';

/**
 * The scripted outcome of a request: whether it is executed, and whether the node then responds, returns an
 * Error, redirects, does nothing or drops the connection.
 */
export interface Fate {
  readonly is_executed: boolean;
  readonly then: 'answer' | 'redirect' | 'drop' | 'wait' | ErrorCode;
}

export const ANSWERED: Fate = { is_executed: true, then: 'answer' };

interface Executed {
  readonly value: string;
  readonly entry: number;
}

/** A session, shared by all mock nodes. */
interface Session {
  readonly id: number;
  /** The value submitted under each number. */
  readonly asked: Map<number, string>;
  readonly executed: Map<number, Executed>;
}

/** A mock node's state for one connection. */
interface Connection {
  readonly talk: Talk;
  readonly node: number;
  place: 'new' | 'waits' | 'bound' | 'redirected';
  session?: Session;
  /** Messages queued behind a deferred ClientConnectRequest. */
  readonly waiting: Message[];
}

/** The request for which a check selects an outcome. */
export interface Asked {
  readonly value: string;
  readonly is_read: boolean;
  /** The number of earlier requests on all connections. */
  readonly n: number;
  readonly node: number;
  readonly talk: Talk;
  readonly answer: Said;
}

/**
 * A mock cluster with one shared log and one leader. It follows spec.md and verifies that the client does.
 */
export class StandIn {
  readonly #transcript: Transcript;
  readonly #alarm: Alarm;
  readonly #listeners: Listener[] = [];
  readonly #connections = new Set<Connection>();
  readonly #sessions = new Map<number, Session>();
  /** The request under which each value was executed. Checks submit each value only once. */
  readonly #executed = new Map<string, string>();
  #requests = 0;
  #greeted = 0;
  /** The leading node. While it is undefined, ClientConnectRequests are deferred. */
  #leader: number | undefined = 0;

  /** Selects the outcome of each request. */
  fateOf: (asked: Asked) => Fate = () => ANSWERED;
  answerTo: (value: string) => string = (value) => `answer to ${value}`;
  /** Sends a message to the client. A check may replace this function. */
  say = (talk: Talk, message: Said): void => talk.say(message);
  /** Handles a watch. If unset, the nodes behave as if their application served no reads. */
  onWatch: ((talk: Talk, request: ClientRequest) => void) | undefined;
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

  constructor(transcript: Transcript, alarm: Alarm) {
    this.#transcript = transcript;
    this.#alarm = alarm;
    this.connected = new Promise((resolve) => (this.#onConnection = resolve));
  }

  async open(nodes: number): Promise<this> {
    for (let node = 0; node < nodes; node++) {
      this.#listeners.push(await Listener.open((socket) => this.#welcome(socket, node)));
    }
    return this;
  }

  addressOf(node: number): string {
    return `${LOOPBACK}:${this.#listeners[node]?.port ?? 0}`;
  }

  /** Changes or removes the leader, and replies to deferred ClientConnectRequests. */
  lead(node: number | undefined): void {
    this.#leader = node;
    this.#transcript.note(node === undefined ? 'no node leads' : `${this.addressOf(node)} leads`);
    if (node === undefined) return;
    for (const connection of this.#connections) if (connection.place === 'waits') this.#greet(connection, 0);
  }

  async stop(node: number): Promise<void> {
    this.#transcript.note(`${this.addressOf(node)} dies`);
    await this.#listeners[node]?.stop();
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.stop()));
  }

  /** Whether a value was executed. */
  has(value: string): boolean {
    return this.#executed.has(value);
  }

  #welcome(socket: Socket, node: number): void {
    this.hasConnected = true;
    this.#onConnection();
    const me = this.addressOf(node);
    const onMessage = (message: Message): void => this.#hear(connection, message);
    const talk = new Talk(socket, this.#transcript, me, 'client', {
      onMessage,
      onBroken: (broken) => this.#alarm.raise(broken),
      onEnd: () => this.#connections.delete(connection),
    });
    socket.on('end', () => socket.end());
    const connection: Connection = { talk, node, place: 'new', waiting: [] };
    this.#connections.add(connection);
    this.#transcript.note(`the client connects to ${me}`);
  }

  #hear(connection: Connection, message: Message): void {
    switch (message.type) {
      case MessageType.Empty:
        return;
      case MessageType.ClientConnectRequest:
        this.wanted = message.cluster;
        return this.#greet(connection, message.request.id);
      case MessageType.ClientRequest:
        if (message.request.noset) return this.#tell(connection, message);
        if (connection.place !== 'waits') return this.#take(connection, message);
        connection.waiting.push(message);
        return;
      default:
        throw new Broken(
          `it sends ${nameOf(message.type)}, which no client does: ClientConnectRequest is 11, and ClientRequest 7`,
          'Messages',
        );
    }
  }

  #greet(connection: Connection, id: number): void {
    const { talk, node } = connection;
    connection.place = 'waits';
    if (this.#leader === undefined) return;
    if (this.#leader !== node) {
      connection.place = 'redirected';
      this.say(talk, this.#redirect());
    } else {
      const session = id === 0 ? this.#newSession() : this.#sessions.get(id);
      if (session === undefined) {
        connection.place = 'new';
        return talk.say(errorOf('no-such-session', { id }));
      }
      if (id !== 0) this.resumed++;
      connection.place = 'bound';
      connection.session = session;
      const next = Math.max(this.first_number, 1 + Math.max(0, ...session.executed.keys()));
      this.say(talk, {
        type: MessageType.ClientConn,
        request: { id: session.id, no: next },
        members: this.members,
        cluster: this.cluster,
      });
    }
    for (const waiting of connection.waiting.splice(0)) this.#hear(connection, waiting);
  }

  #newSession(): Session {
    const session: Session = { id: this.next_id++, asked: new Map(), executed: new Map() };
    this.#greeted++;
    this.#sessions.set(session.id, session);
    return session;
  }

  /** The number of sessions created. */
  get sessions(): number {
    return this.#greeted;
  }

  #redirect(): Said {
    const port = this.#listeners[this.#leader ?? 0]?.port ?? 0;
    return { type: MessageType.ClientRedirect, leaderaddress: this.host, leaderport: String(port) };
  }

  /** Serves a query. */
  #tell({ talk }: Connection, { request, entry }: ClientRequest): void {
    for (const { executed } of this.#sessions.values()) {
      for (const found of executed.values()) {
        if (found.entry !== entry) continue;
        const value = found.value;
        return talk.say({ type: MessageType.ClientResponse, request: { ...request, entry }, entry, value });
      }
    }
    talk.say({ ...errorOf('not-known-chosen', request), entry });
  }

  #take(connection: Connection, message: ClientRequest): void {
    const { talk, node, session } = connection;
    const { request } = message;
    const value = textOf(message.value);
    // The node may have lost leadership since it sent ClientConn.
    if (connection.place === 'bound' && this.#leader !== undefined && this.#leader !== node)
      connection.place = 'redirected';
    if (connection.place === 'redirected') return this.say(talk, this.#redirect());
    // Any node may serve a read without a session, but this node's application serves none.
    if (connection.place === 'new' && message.read === true && request.id === 0) {
      if (message.watch === true && this.onWatch !== undefined) return this.onWatch(talk, message);
      return talk.say(errorOf('not-connected', request));
    }
    if (session === undefined)
      throw new Broken('it sends a ClientRequest before any ClientConnectRequest', 'Connecting');
    if (request.id !== 0 && request.id !== session.id)
      throw new Broken(
        `it names session ${request.id} on a connection that is bound to ${session.id}`,
        'Sessions',
      );
    const before = session.asked.get(request.no);
    if (before !== undefined && before !== value)
      throw new Broken(
        `it uses number ${request.no} of session ${session.id} for a second value; each number stands for one request`,
        'Sessions',
      );
    session.asked.set(request.no, value);
    const entry = session.executed.get(request.no)?.entry ?? this.#executed.size;
    const answer: Said = {
      type: MessageType.ClientResponse,
      request: { id: session.id, no: request.no, entry },
      entry,
      value: this.answerTo(value),
    };
    const fate = this.fateOf({
      value,
      is_read: message.read === true,
      n: this.#requests++,
      node,
      talk,
      answer,
    });
    if (fate.is_executed) this.#execute(session, request.no, { value, entry });
    this.#end(connection, fate, request, answer);
  }

  #execute(session: Session, no: number, executed: Executed): void {
    const name = `number ${no} of session ${session.id}`;
    const earlier = this.#executed.get(executed.value) ?? name;
    if (earlier !== name)
      throw new Broken(
        `it has a value executed twice, as ${earlier} and as ${name}: what may have happened is asked again with its own id and number, or given up`,
        'Exactly-once execution',
      );
    this.#executed.set(executed.value, name);
    session.executed.set(no, executed);
  }

  #end({ talk }: Connection, { then }: Fate, { id, no }: ClientRequest['request'], answer: Said): void {
    if (then === 'answer') this.say(talk, answer);
    else if (then === 'redirect') this.say(talk, this.#redirect());
    else if (then === 'drop') talk.drop();
    else if (then !== 'wait') talk.say(errorOf(then, { id, no }));
  }
}

const WORDS: Readonly<Record<Certainty, string>> = {
  definite: 'nothing has happened on account of this message',
  unknown: 'it may have happened; ask again with the same id and number',
  executed: 'it has happened, and its answer is gone',
};

function errorOf(code: ErrorCode, request: object): Said {
  return { type: MessageType.Error, request, error: `${code}: ${WORDS[ERROR_CODES[code]]}` };
}
