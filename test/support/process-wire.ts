import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { connect, type Socket } from 'node:net';
import { WAIT_TIMEOUT_MS, Watchers } from './process.js';
import { testToken } from './keyed.js';

/** A received message without defaults: omitted fields are undefined. */
export interface Raw {
  readonly type?: number;
  readonly entry?: number;
  readonly value?: string;
  readonly error?: string;
  readonly leaderaddress?: string;
  readonly leaderport?: string;
  readonly fromport?: string;
  readonly request?: { readonly id?: number; readonly no?: number; readonly noset?: boolean };
  readonly [field: string]: unknown;
}

/** A host and port. */
export interface Place {
  readonly address: string;
  readonly port: string;
}

/** A minimal client that writes text and parses one JSON object per line. */
export class RawClient {
  readonly socket: Socket;
  /** All received messages, in order. */
  readonly all: Raw[] = [];
  #taken = 0;
  #rest = '';
  #over: string | undefined;
  /** Sent with the first message if the nodes have a key. */
  #token = testToken();
  readonly #watchers = new Watchers();

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('error', (error) => this.#finish(error.message));
    socket.on('end', () => this.#finish('closed by the other side'));
    socket.on('close', () => this.#finish('closed'));
  }

  /** Connects. With `reading: false`, incoming data stays in the kernel's buffers. */
  static connect(
    to: Place,
    options: { reading?: boolean; allowHalfOpen?: boolean } = {},
  ): Promise<RawClient> {
    const { reading = true, allowHalfOpen = true } = options;
    const socket = connect({ host: to.address, port: Number(to.port), allowHalfOpen, noDelay: true });
    const client = new RawClient(socket);
    if (reading) client.read();
    return new Promise((resolve, reject) => {
      socket.once('connect', () => resolve(client));
      socket.once('error', reject);
    });
  }

  /** The reason why the connection has closed; undefined while it is open. */
  get over(): string | undefined {
    return this.#over;
  }

  /** Starts reading. */
  read(): void {
    this.socket.setEncoding('utf8').on('data', (chunk: unknown) => this.#take(String(chunk)));
  }

  write(text: string | Uint8Array): this {
    this.socket.write(text);
    return this;
  }

  /** Sends one message per line. */
  send(...messages: object[]): this {
    const token = this.#token;
    this.#token = undefined;
    const [first, ...others] = messages;
    const all = first === undefined || token === undefined ? messages : [{ ...first, token }, ...others];
    return this.write(all.map((message) => `${JSON.stringify(message)}\n`).join(''));
  }

  /** Sends `value` as request `no` of the session `id`, by default the connection's own. */
  request(no: number, value: string, id?: number): this {
    return this.send({ type: 7, request: { ...(id !== undefined && { id }), no, value } });
  }

  /** Returns the next unconsumed message. */
  async next(description = 'a response'): Promise<Raw> {
    await this.until(description, () => this.all.length > this.#taken);
    return this.all[this.#taken++]!;
  }

  async take(count: number): Promise<Raw[]> {
    const taken: Raw[] = [];
    while (taken.length < count) taken.push(await this.next(`response ${taken.length + 1} of ${count}`));
    return taken;
  }

  /** Sends a hello and returns the response. */
  async hello(id?: number): Promise<Raw> {
    this.send({ type: 11, ...(id !== undefined && { request: { id } }) });
    return this.next('a response to the hello');
  }

  /** Waits until `done()` is true, checking after each message. Rejects if the connection closes first. */
  async until(description: string, done: () => boolean, timeout_ms = WAIT_TIMEOUT_MS): Promise<void> {
    const end_ms = performance.now() + timeout_ms;
    while (!done()) {
      const left_ms = end_ms - performance.now();
      const seen = `the last of ${this.all.length} responses was ${JSON.stringify(this.all.at(-1))}`;
      if (this.#over !== undefined) {
        throw new Error(`${this.#over} while waiting for ${description}; ${seen}`);
      }
      if (left_ms <= 0) throw new Error(`waited ${timeout_ms} ms for ${description}; ${seen}`);
      await this.#watchers.next(left_ms);
    }
  }

  /** Waits until the connection closes. */
  async ended(description = 'the end of the connection', timeout_ms = WAIT_TIMEOUT_MS): Promise<void> {
    const end_ms = performance.now() + timeout_ms;
    while (this.#over === undefined) {
      const left_ms = end_ms - performance.now();
      if (left_ms <= 0) throw new Error(`waited ${timeout_ms} ms for ${description}`);
      await this.#watchers.next(left_ms);
    }
  }

  close(): void {
    this.socket.destroy();
  }

  #take(chunk: string): void {
    const lines = (this.#rest + chunk).split('\n');
    this.#rest = lines.pop() ?? '';
    for (const line of lines) this.all.push(JSON.parse(line) as Raw);
    this.#watchers.wake();
  }

  #finish(reason: string): void {
    this.#over ??= reason;
    this.#watchers.wake();
  }
}

/** The code of an Error message; undefined for other messages. */
export function errorCode(message: Raw): string | undefined {
  return message.type === 16 ? message.error?.split(':')[0] : undefined;
}

/** Returns the main fields of a response, with omitted zero values restored. */
export function withDefaults({ type = 0, entry = 0, value = '' }: Raw): {
  type: number;
  entry: number;
  value: string;
} {
  return { type, entry, value };
}

/** A raw UDP socket that acts as an unknown sender or impersonates a peer. */
export class RawUdp {
  readonly #socket: UdpSocket;
  readonly received: string[] = [];

  private constructor(socket: UdpSocket) {
    this.#socket = socket;
    socket.on('message', (bytes) => this.received.push(bytes.toString()));
  }

  static bind(place: Place): Promise<RawUdp> {
    const socket = createSocket('udp4');
    const raw = new RawUdp(socket);
    return new Promise((resolve, reject) => {
      socket.once('error', reject);
      socket.bind(Number(place.port), place.address, () => resolve(raw));
    });
  }

  /** The bound port. */
  get port(): number {
    return this.#socket.address().port;
  }

  send(to: Place, ...messages: (object | string | Uint8Array)[]): Promise<void> {
    const parts = messages.map((message) =>
      typeof message === 'string' || message instanceof Uint8Array ? message : JSON.stringify(message),
    );
    const bytes = parts.length === 1 ? parts[0]! : parts.join('\n');
    return new Promise((resolve, reject) => {
      this.#socket.send(bytes, Number(to.port), to.address, (error) => (error ? reject(error) : resolve()));
    });
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#socket.close(() => resolve()));
  }
}
