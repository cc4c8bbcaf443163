import { advise, type Access } from './access.js';
import { Connection } from './connection.js';
import { DefiniteError, parseErrorText } from './errors.js';
import { readRedirect, UNREACHABLE } from './handshake.js';
import {
  formatServer,
  isLoggable,
  isPong,
  PING,
  MessageType,
  type Received,
  type ServerAddress,
} from './messages.js';
import type { WatchOptions } from './options.js';
import { backoff_ms } from './pending.js';
import { Timer } from './timer.js';

/** One result of a watch. */
export interface WatchEvent {
  readonly value: string;
  /** The result reflects all log entries below this one. */
  readonly entry: number;
}

/** A node is pinged after this much idle time. */
const QUIET_MS = 15_000;

/**
 * The client has seen an entry that this log lacks: the cluster was replaced or restored from an older
 * backup.
 */
const OTHER_LOG = 'not-known-chosen';

/** Errors that every node would return. */
const FINAL = new Set(['malformed', 'line-too-long', 'value-too-large', 'answer-too-large', OTHER_LOG]);

/** No application handles reads. If one did before, it is restarting. */
const NO_READS = 'not-connected';

const NOT_ALLOWED = 'not-allowed';

export interface WatchStreamOptions {
  readonly servers: readonly ServerAddress[];
  /** The timeout for a node's first message or ping response. */
  readonly greeting_ms: number;
  readonly access: Access;
}

/**
 * A running watch with its own connection (clients/README.md, "Watches"). It fails over to another server and
 * never returns an older state. A result that the consumer has not taken is replaced by the next one.
 */
export class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #value: string;
  /** The most recent result. */
  #last: WatchEvent | undefined;
  #entry: number;
  /** The result that the consumer has not taken yet. */
  #next: WatchEvent | undefined;
  #wake: () => void = () => undefined;
  #error: DefiniteError | undefined;
  #closed = false;
  #connection: Connection | undefined;
  /** The timer for the ping timeout, the next ping or the reconnection. */
  #timer: Timer | undefined;
  /** The timeout for the first result. */
  #deadline: Timer;
  #turn = 0;
  #attempts = 0;
  /** The target of the last redirect. */
  #named: ServerAddress | undefined;
  /** The failure of each server since the last result, in order of occurrence. */
  readonly #failures = new Map<string, { readonly code: string; readonly text: string }>();

  constructor(value: string, timeout_ms: number, entry: number, options: WatchStreamOptions) {
    this.#value = value;
    this.#entry = entry;
    this.#options = options;
    this.#deadline = new Timer(timeout_ms, () => {
      const { code, text } = this.#reason;
      this.#fail(code, `${text} (timed out after ${timeout_ms} ms)`);
    });
    if (isLoggable(value)) this.#connect();
    else this.#fail('value-too-large', 'the value exceeds the size limit of 1048576');
  }

  /**
   * Resolves with the latest undelivered result, or undefined after `close`. Rejects with DefiniteError if
   * the watch has failed.
   */
  async next(): Promise<WatchEvent | undefined> {
    while (this.#next === undefined && this.#error === undefined && !this.#closed) {
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    if (this.#closed) return undefined;
    const next = this.#next;
    this.#next = undefined;
    if (next === undefined) throw this.#error as DefiniteError;
    return next;
  }

  close(): void {
    this.#closed = true;
    this.#stop();
  }

  #stop(): void {
    this.#deadline.stop();
    this.#timer?.stop();
    this.#connection?.drop();
    this.#connection = undefined;
    this.#wake();
  }

  #fail(code: string, text: string): void {
    this.#error = new DefiniteError(code, text, { id: 0, no: 0, value: this.#value });
    this.#stop();
  }

  get #reason(): { code: string; text: string } {
    const failures = [...this.#failures];
    const [first] = failures.filter(([, { code }]) => code !== UNREACHABLE);
    const text = failures.map(([server, failure]) => `${server}: ${failure.text}`).join('; ');
    return { code: first?.[1].code ?? UNREACHABLE, text: text || 'no server responded' };
  }

  #connect(): void {
    const { servers, access, greeting_ms } = this.#options;
    const all = access.clusterInfo?.withAlternates(servers) ?? servers;
    const server = this.#named ?? all[this.#turn % all.length];
    if (this.#named === undefined) this.#turn++;
    if (server === undefined) return;
    this.#named = undefined;
    this.#attempts++;
    this.#connection = new Connection(
      server,
      (message) => this.#take(message),
      (reason) => this.#leave(UNREACHABLE, reason),
      access,
    );
    this.#ask();
    this.#connection.send(PING);
    this.#timer = new Timer(greeting_ms, () => this.#leave(UNREACHABLE, `no response for ${greeting_ms} ms`));
  }

  #ask(): void {
    const request = { no: 1, value: this.#value, entry: this.#entry };
    this.#connection?.send({ type: MessageType.ClientRequest, request, read: true, watch: true });
  }

  #take(message: Received): void {
    this.#expectLife();
    if (isPong(message)) return;
    const { type, entry, value, read, watch } = message;
    if (type === MessageType.ClientResponse && read) {
      if (!watch) return this.#refused('malformed', 'the node does not support watches; upgrade it');
      this.#attempts = 0;
      this.#failures.clear();
      this.#deliver({ value, entry });
    } else if (type === MessageType.ClientRedirect) {
      const target = readRedirect(message);
      if (target.kind === 'redirected') this.#named = target.leader;
      this.#leave('no-leader', 'the node has no application that serves reads');
    } else if (type === MessageType.Error) {
      const { code, text } = parseErrorText(message.error);
      this.#refused(code, advise(code, text, this.#options.access));
    }
  }

  /** Schedules a ping for when the connection has been idle. */
  #expectLife(): void {
    const { greeting_ms } = this.#options;
    this.#timer?.stop();
    this.#timer = new Timer(QUIET_MS, () => {
      this.#connection?.send(PING);
      this.#timer = new Timer(greeting_ms, () =>
        this.#leave(UNREACHABLE, `no response for ${greeting_ms} ms`),
      );
    });
  }

  #deliver(news: WatchEvent): void {
    if (news.entry < this.#entry || news.value === this.#last?.value) return;
    this.#deadline.stop();
    this.#entry = news.entry;
    this.#last = news;
    this.#next = news;
    this.#wake();
  }

  #refused(code: string, text: string): void {
    if (FINAL.has(code) || (code === NO_READS && this.#last === undefined)) return this.#fail(code, text);
    this.#leave(code, text);
    const { servers } = this.#options;
    if (servers.every((server) => this.#failures.get(formatServer(server))?.code === NOT_ALLOWED)) {
      this.#fail(NOT_ALLOWED, this.#reason.text);
    }
  }

  /** Fails over to the next server, with a backoff once all servers have failed. */
  #leave(code: string, text: string): void {
    if (this.#connection === undefined) return;
    this.#failures.set(formatServer(this.#connection.server), { code, text });
    this.#connection.drop();
    this.#connection = undefined;
    const wait_ms = backoff_ms(this.#attempts - this.#options.servers.length - 1);
    this.#timer?.stop();
    this.#timer = new Timer(wait_ms, () => this.#connect());
  }
}

/** The open watches of a client. */
export class Watches {
  readonly #options: WatchStreamOptions;
  readonly #open = new Set<WatchStream>();
  #closed = false;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
  }

  async *watch(
    value: string,
    { entry = 0, timeout_ms, signal }: WatchOptions & { readonly timeout_ms: number },
  ): AsyncGenerator<WatchEvent, void> {
    if (this.#closed || signal?.aborted === true) return;
    const stream = new WatchStream(value, timeout_ms, entry, this.#options);
    const close = (): void => stream.close();
    signal?.addEventListener('abort', close, { once: true });
    this.#open.add(stream);
    try {
      for (let news = await stream.next(); news !== undefined; news = await stream.next()) yield news;
    } finally {
      signal?.removeEventListener('abort', close);
      this.#open.delete(stream);
      stream.close();
    }
  }

  close(): void {
    this.#closed = true;
    for (const stream of this.#open) stream.close();
  }
}
