import type { Socket } from 'node:net';
import type { Address } from '../../src/core/types/address.js';
import { ERROR_CODES } from '../../src/core/types/errors.js';
import { MAX_REQUESTS_PER_CLIENT } from '../../src/core/types/limits.js';
import { MessageType } from '../../src/core/types/message.js';
import type { Credentials } from '../../src/keys/credentials.js';
import { dial } from '../../src/net/common/dial.js';
import { onceConnected } from '../../src/net/common/hosts.js';
import { helloLine, parseMessage, ResponseReader, type NodeMessage, type RequestTemplate } from './lines.js';

/** Maximum span of unanswered request numbers: a power of two above the in-flight limit. */
const WINDOW = 2 * MAX_REQUESTS_PER_CLIENT;

/** Minimum delay before a reconnect or retry. It is short compared with an election. */
const MIN_RETRY_MS = 5;

/** Limit for all clients together, so that retries do not become a load themselves. */
const MAX_ATTEMPTS_PER_MS = 2;

export function retryMs(clients: number): number {
  return Math.max(MIN_RETRY_MS, clients / MAX_ATTEMPTS_PER_MS);
}

/** A server that takes longer to accept a connection is treated as down. */
const CONNECT_TIMEOUT_MS = 1_000;

/**
 * Read buffer shared by all clients. Stream events and buffers would cost more than parsing the responses.
 */
const INPUT = Buffer.allocUnsafeSlow(64 * 1024);

/** The most recently discovered leader, shared so that other clients can connect to it directly. */
export interface Found {
  leader: Address | undefined;
  at_ms: number;
}

export interface LoadClientOptions {
  readonly servers: readonly Address[];
  readonly credentials: Credentials | undefined;
  readonly template: RequestTemplate;
  /** Mean delay before a reconnect or retry. */
  readonly retry_ms: number;
  /** Shared by all clients of the load. */
  readonly found: Found;
  readonly now_ms: () => number;
  /** The session is open and accepts requests, initially or after a reconnect. */
  readonly onReady: (client: LoadClient, is_first: boolean) => void;
  readonly onAnswered: (client: LoadClient, due_ms: number, now_ms: number) => void;
  /** A request failed and will not be retried. */
  readonly onRefused: (client: LoadClient, code: string, due_ms: number, now_ms: number) => void;
  /** Counts an event that completes no request: an unmatched response, a reconnect, or a retried error. */
  readonly onNote: (name: string) => void;
  /** All responses of one read were handled, so the freed slots can be refilled. */
  readonly onTurn: (client: LoadClient) => void;
}

/**
 * A load generator's session. It follows the leader and resends unanswered requests after a reconnect.
 * Requests are numbered from 1, and those queued together are sent in one write.
 */
export class LoadClient {
  in_flight = 0;
  /** When the current connection was established. */
  connected_ms = 0;
  readonly #options: LoadClientOptions;
  readonly #numbers = new Float64Array(WINDOW);
  readonly #due_ms = new Float64Array(WINDOW);
  #socket: Socket | undefined;
  #timer: NodeJS.Timeout | undefined;
  #server = 0;
  /** The server of the current connection. */
  #at: Address | undefined;
  /** When the last connection was lost. The initial value makes the first attempt use `servers[0]`. */
  #lost_ms = Infinity;
  #redirects = 0;
  #had_session = false;
  #id = 0;
  #next_no = 1;
  #ready = false;
  #closed = false;
  #output = '';

  constructor(options: LoadClientOptions) {
    this.#options = options;
  }

  get ready(): boolean {
    return this.#ready;
  }

  start(): void {
    const { servers, found } = this.#options;
    const server = found.at_ms > this.#lost_ms ? found.leader : servers[this.#server % servers.length];
    if (server !== undefined) this.#connect(server);
  }

  /** Queues a request that was due at `due_ms`. Returns false if disconnected or the window is full. */
  queue(due_ms: number): boolean {
    const slot = this.#next_no % WINDOW;
    if (!this.#ready || this.#numbers[slot] !== 0) return false;
    const no = this.#next_no++;
    this.#numbers[slot] = no;
    this.#due_ms[slot] = due_ms;
    this.in_flight++;
    const { before, after } = this.#options.template;
    this.#output += before + String(no) + after;
    return true;
  }

  flush(): void {
    if (this.#output === '') return;
    const output = this.#output;
    this.#output = '';
    if (this.#ready) this.#socket?.write(output, 'latin1');
  }

  close(): void {
    this.#closed = true;
    this.#drop();
  }

  #drop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#ready = false;
    this.#output = '';
    const socket = this.#socket;
    this.#socket = undefined;
    socket?.destroy();
  }

  #connect(server: Address): void {
    this.#drop();
    const reader = new ResponseReader({
      onResponse: (no) => this.#onResponse(no),
      onOther: (text) => {
        if (this.#socket === socket) this.#onMessage(parseMessage(text));
      },
    });
    const { credentials } = this.#options;
    const socket: Socket = dial(server, credentials, {
      noDelay: true,
      onread: {
        buffer: INPUT,
        callback: (length) => {
          if (this.#socket === socket) this.#read(reader, INPUT.subarray(0, length));
          return true;
        },
      },
    });
    this.#socket = socket;
    this.#at = server;
    this.#timer = setTimeout(() => this.#tryNext(), CONNECT_TIMEOUT_MS);
    // The timeout covers only TCP: TLS handshakes for all clients of this process may take longer.
    socket.once('connect', () => clearTimeout(this.#timer));
    onceConnected(socket, () => {
      this.connected_ms = this.#options.now_ms();
      socket.write(helloLine(this.#id, credentials?.token));
    });
    socket.on('error', () => undefined);
    socket.once('close', () => {
      if (this.#socket === socket) this.#tryNext();
    });
  }

  #read(reader: ResponseReader, chunk: Buffer): void {
    this.#now_ms = this.#options.now_ms();
    reader.push(chunk);
    if (this.#ready) this.#options.onTurn(this);
  }

  /** Arrival time of the chunk being parsed. */
  #now_ms = 0;

  #tryNext(): void {
    this.#drop();
    if (this.#closed) return;
    this.#options.onNote(this.#had_session ? 'reconnect' : 'no-connection');
    this.#server++;
    this.#lost_ms = this.#options.now_ms();
    // Jitter lets the first clients discover the leader for the rest.
    this.#timer = setTimeout(() => this.start(), 2 * Math.random() * this.#options.retry_ms);
  }

  #onResponse(no: number): void {
    const due_ms = this.#release(no);
    if (due_ms === undefined) this.#options.onNote('answer-to-none');
    else this.#options.onAnswered(this, due_ms, this.#now_ms);
  }

  /** Frees a request's slot and returns its due time, or undefined for an unknown number. */
  #release(no: number): number | undefined {
    const slot = no % WINDOW;
    if (no === 0 || this.#numbers[slot] !== no) return undefined;
    this.#numbers[slot] = 0;
    this.in_flight--;
    return this.#due_ms[slot];
  }

  #onMessage(message: NodeMessage | undefined): void {
    switch (message?.type) {
      case MessageType.ClientConn:
        return this.#onSession(message.id);
      case MessageType.ClientRedirect:
        return this.#follow({ address: message.leader_host, port: String(message.leader_port) });
      case MessageType.Error:
        return this.#onError(message);
      default:
        this.#options.onNote('unreadable');
        return this.#tryNext();
    }
  }

  /** Follows a redirect. Backs off if nodes redirect to each other in a loop. */
  #follow(leader: Address): void {
    this.#redirects++;
    if (this.#redirects > this.#options.servers.length) {
      this.#redirects = 0;
      this.#tryNext();
    } else this.#connect(leader);
  }

  /** Resends the unanswered requests under their original numbers once the session is open. */
  #onSession(id: number): void {
    const is_first = !this.#had_session;
    this.#had_session = true;
    this.#redirects = 0;
    Object.assign(this.#options.found, { leader: this.#at, at_ms: this.#options.now_ms() });
    this.#id = id;
    this.#ready = true;
    const open = [...this.#numbers].filter((no) => no !== 0).sort((a, b) => a - b);
    const { before, after } = this.#options.template;
    this.#output = open.map((no) => before + String(no) + after).join('');
    this.#options.onReady(this, is_first);
    this.flush();
  }

  #onError({ no, code }: NodeMessage): void {
    const certainty = Object.hasOwn(ERROR_CODES, code)
      ? ERROR_CODES[code as keyof typeof ERROR_CODES]
      : 'unknown';
    // A retry in an expired session would be rejected forever.
    if (no === 0 || code === 'not-connected' || code === 'session-expired') return this.#onProblem(code);
    if (certainty === 'unknown') return this.#resend(no, code);
    const due_ms = this.#release(no);
    if (due_ms !== undefined) this.#options.onRefused(this, code, due_ms, this.#now_ms);
    else this.#options.onNote('answer-to-none');
  }

  /**
   * Handles a connection-level error. A lost session cannot be resumed, and its requests have unknown
   * outcomes.
   */
  #onProblem(code: string): void {
    this.#options.onNote(code);
    if (code === 'session-expired' || code === 'no-such-session') {
      for (const no of [...this.#numbers].filter((each) => each !== 0)) {
        const due_ms = this.#release(no);
        if (due_ms !== undefined) this.#options.onRefused(this, code, due_ms, this.#now_ms);
      }
      this.#id = 0;
    }
    this.#tryNext();
  }

  /**
   * Retries a request with an unknown outcome under the same number. A former leader responds with a
   * redirect.
   */
  #resend(no: number, code: string): void {
    this.#options.onNote(code);
    const socket = this.#socket;
    setTimeout(() => {
      if (this.#socket !== socket || !this.#ready || this.#numbers[no % WINDOW] !== no) return;
      const { before, after } = this.#options.template;
      socket?.write(before + String(no) + after, 'latin1');
    }, this.#options.retry_ms);
  }
}
