import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { once } from 'node:events';
import { freePorts } from '../../support/cluster-ports.js';
import type { TestCredentials } from '../../support/credentials.js';

/** The timeout of one step. It is generous for busy machines, because only a failing test waits this long. */
export const STEP_TIMEOUT_MS = 30_000;

/** An asynchronous FIFO queue. */
export class Inbox<T> {
  readonly #items: T[] = [];
  readonly #takers: ((item: T) => void)[] = [];

  put(item: T): void {
    const taker = this.#takers.shift();
    if (taker === undefined) this.#items.push(item);
    else taker(item);
  }

  /** Returns the next item, or rejects after the timeout. */
  async take(description: string, timeout_ms = STEP_TIMEOUT_MS): Promise<T> {
    if (this.#items.length > 0) return this.#items.shift() as T;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`timed out waiting for ${description}`)), timeout_ms);
      this.#takers.push((item) => {
        clearTimeout(timer);
        resolve(item);
      });
    });
  }
}

/** A client's liveness probe. A node responds to it immediately, regardless of its load. */
const LIVENESS_PROBE = '{"type":7,"request":{"noset":true,"entry":9007199254740991}}';
const PROBE_RESPONSE = {
  type: 16,
  error: 'not-known-chosen: not that far',
  entry: 9_007_199_254_740_991,
  request: { noset: true },
};

/** One connection that a fake node has accepted. */
export class FakeConnection {
  readonly #socket: Socket;
  /** Whether the first message, and no other, must carry a token. */
  readonly #requiresToken: boolean;
  #is_authenticated = false;
  /** The type of the message that carried the token. */
  first: unknown;
  /** The token that the client sent. */
  token: string | undefined;
  readonly #lines = new Inbox<string>();
  readonly #probes = new Inbox<true>();
  /** Whether liveness probes get a response. `receive` never returns them. */
  isResponsive = true;

  constructor(socket: Socket, requiresToken = false) {
    this.#socket = socket;
    this.#requiresToken = requiresToken;
    socket.setNoDelay(true);
    socket.on('error', () => socket.destroy());
    // Not node:readline, which would end a line at a U+2028 inside a message.
    let rest = '';
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.#take(line);
    });
    socket.on('close', () => this.#lines.put(END));
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  #take(line: string): void {
    if (this.#requiresToken && !this.#is_authenticated) return this.#authenticate(line);
    if (line !== LIVENESS_PROBE) return this.#lines.put(line);
    this.#probes.put(true);
    if (this.isResponsive) this.send(PROBE_RESPONSE);
  }

  /**
   * Strips the token from the first message. An application with a token sends no session request, so one is
   * inserted.
   */
  #authenticate(line: string): void {
    const { token, ...message } = JSON.parse(line) as Record<string, unknown>;
    this.#is_authenticated = true;
    this.first = message['type'];
    this.token = typeof token === 'string' ? token : undefined;
    if (message['type'] === 13) this.#take('{"type":11}');
    this.#take(JSON.stringify(message));
  }

  /** Waits for a liveness probe. */
  async waitForProbe(): Promise<void> {
    await this.#probes.take('a liveness probe');
  }

  /** Returns the next message as it was encoded. */
  async nextLine(timeout_ms?: number): Promise<string> {
    const line = await this.#lines.take('a message', timeout_ms);
    if (line === END) throw new Error('the connection closed before the next message');
    return line;
  }

  /** Returns the next message without the optional sender fields. */
  async receive(timeout_ms?: number): Promise<unknown> {
    const message = JSON.parse(await this.nextLine(timeout_ms)) as Record<string, unknown>;
    delete message['fromaddress'];
    delete message['fromport'];
    return message;
  }

  send(message: object): void {
    this.write(`${JSON.stringify(message)}\n`);
  }

  write(text: string | Uint8Array): void {
    this.#socket.write(text);
  }

  /** Flushes the output and closes the sending side. */
  end(): void {
    this.#socket.end();
  }

  drop(): void {
    this.#socket.destroy();
  }

  /** Waits until the peer closes the connection, discarding its messages. */
  async waitForClose(): Promise<void> {
    while ((await this.#lines.take('the end of the connection')) !== END);
  }
}

/** Marks the end of the connection. No line can equal it. */
const END = '\n';

/** A scripted node on a free loopback port. */
export class FakeNode {
  #server: Server;
  readonly #connections = new Inbox<FakeConnection>();
  readonly #sockets = new Set<Socket>();
  readonly port: number;
  /** The number of accepted connections. */
  accepted = 0;
  /** Override this to handle connections without `accept`. */
  onConnection = (connection: FakeConnection): void => this.#connections.put(connection);

  private constructor(server: Server, lock: TestCredentials | undefined) {
    this.#server = server;
    this.port = (server.address() as AddressInfo).port;
    const secure = lock?.server((socket) => this.#take(socket, true));
    server.on('connection', (socket) => {
      this.accepted++;
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
      if (secure === undefined) this.#take(socket, false);
      else secure.emit('connection', socket);
    });
  }

  #take(socket: Socket, requiresToken: boolean): void {
    this.onConnection(new FakeConnection(socket, requiresToken));
  }

  /** With a cluster key, the node accepts only TLS. */
  static async start(lock?: TestCredentials, host = '127.0.0.1'): Promise<FakeNode> {
    const server = createServer({ allowHalfOpen: false });
    // Clients keep reconnecting to a stopped node, so the kernel must not assign its port to another test.
    const [port] = await freePorts(1);
    server.listen(port, host);
    await once(server, 'listening');
    return new FakeNode(server, lock);
  }

  accept(timeout_ms?: number): Promise<FakeConnection> {
    return this.#connections.take('a connection', timeout_ms);
  }

  /** Stops listening and closes all connections. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server, 'close');
  }
}
