import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { once } from 'node:events';
import type { Lock } from '../support/lock.js';

/** No step of a play takes longer, however busy the machine is that starts processes for it; only what fails waits for so long. */
export const PATIENCE_MS = 30_000;

/** Things that come one after another, and those who wait for them. */
export class Inbox<T> {
  readonly #items: T[] = [];
  readonly #takers: ((item: T) => void)[] = [];

  put(item: T): void {
    const taker = this.#takers.shift();
    if (taker === undefined) this.#items.push(item);
    else taker(item);
  }

  /** The next one; rejects when it doesn't come. */
  async take(what: string, patience_ms = PATIENCE_MS): Promise<T> {
    if (this.#items.length > 0) return this.#items.shift() as T;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`waited in vain for ${what}`)), patience_ms);
      this.#takers.push((item) => {
        clearTimeout(timer);
        resolve(item);
      });
    });
  }
}

/** A client's question whether a node lives: every node answers it at once, whatever else it does. */
const LIFE_QUESTION = '{"type":7,"request":{"noset":true,"entry":9007199254740991}}';
const SIGN_OF_LIFE = {
  type: 16,
  error: 'not-known-chosen: not that far',
  entry: 9_007_199_254_740_991,
  request: { noset: true },
};

/** One connection that a fake node has accepted. */
export class FakeConnection {
  readonly #socket: Socket;
  /** Whoever connects has to show a token in his first message, and in no other. */
  readonly #isLocked: boolean;
  #hasShown = false;
  /** The type of the message that did so. */
  first: unknown;
  /** What was shown. */
  token: string | undefined;
  readonly #lines = new Inbox<string>();
  readonly #questions = new Inbox<true>();
  /** Whether it says that it lives when it is asked; `hear` knows nothing of that. */
  lives = true;

  constructor(socket: Socket, isLocked = false) {
    this.#socket = socket;
    this.#isLocked = isLocked;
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
    if (this.#isLocked && !this.#hasShown) return this.#meet(line);
    if (line !== LIFE_QUESTION) return this.#lines.put(line);
    this.#questions.put(true);
    if (this.lives) this.say(SIGN_OF_LIFE);
  }

  /** The first message, as it would be without a key. An application that shows its token asks for no session. */
  #meet(line: string): void {
    const { token, ...message } = JSON.parse(line) as Record<string, unknown>;
    this.#hasShown = true;
    this.first = message['type'];
    this.token = typeof token === 'string' ? token : undefined;
    if (message['type'] === 13) this.#take('{"type":11}');
    this.#take(JSON.stringify(message));
  }

  /** Waits until it has been asked whether it lives. */
  async questioned(): Promise<void> {
    await this.#questions.take('a question whether it lives');
  }

  /** Returns the next message as it was encoded. */
  async nextLine(patience_ms?: number): Promise<string> {
    const line = await this.#lines.take('a message', patience_ms);
    if (line === END) throw new Error('the connection ended instead of saying something');
    return line;
  }

  /** The next message, parsed; fields that clients may omit are taken away. */
  async hear(patience_ms?: number): Promise<unknown> {
    const message = JSON.parse(await this.nextLine(patience_ms)) as Record<string, unknown>;
    delete message['fromaddress'];
    delete message['fromport'];
    return message;
  }

  say(message: object): void {
    this.write(`${JSON.stringify(message)}\n`);
  }

  write(text: string | Uint8Array): void {
    this.#socket.write(text);
  }

  /** Says no more, once what was said has left. */
  end(): void {
    this.#socket.end();
  }

  drop(): void {
    this.#socket.destroy();
  }

  /** Waits until the other side has ended the connection; what it said before is not looked at. */
  async seeEnd(): Promise<void> {
    while ((await this.#lines.take('the end of the connection')) !== END);
  }
}

/** Not a line that JSON could make. */
const END = '\n';

/** A scripted node on a free loopback port. It can stop, and start again on the same port. */
export class FakeNode {
  #server: Server;
  readonly #connections = new Inbox<FakeConnection>();
  readonly #sockets = new Set<Socket>();
  readonly port: number;
  /** How many connections it has had. */
  accepted = 0;
  /** Takes the connections instead of `accept`. */
  onConnection = (connection: FakeConnection): void => this.#connections.put(connection);

  private constructor(server: Server, lock: Lock | undefined) {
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

  #take(socket: Socket, isLocked: boolean): void {
    this.onConnection(new FakeConnection(socket, isLocked));
  }

  /** With the key of a cluster it speaks TLS only. */
  static async start(lock?: Lock, host = '127.0.0.1'): Promise<FakeNode> {
    const server = createServer({ allowHalfOpen: false });
    server.listen(0, host);
    await once(server, 'listening');
    return new FakeNode(server, lock);
  }

  accept(patience_ms?: number): Promise<FakeConnection> {
    return this.#connections.take('a connection', patience_ms);
  }

  /** Refuses connections from now on, and ends those it has. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server, 'close');
  }
}
