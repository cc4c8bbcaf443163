/**
 * Spreads a member's burst of full datagrams over several ticks. Node.js delivers 32 datagrams per tick, and each
 * may have a thousand messages.
 *
 * Invariants:
 *
 * - The datagrams of one source are handled in their order, and never wait for those of another.
 * - Only a source whose messages were delivered gets a backlog, so there is at most one per member.
 */

/** Handling this many messages takes about 10 ms, if none of them matches a byte template. */
const TICK_MESSAGES = 512;

/** A tick's 32 datagrams of this size hold at most a thousand messages, so ordinary traffic is not counted. */
const MAX_UNCOUNTED_BYTES = 2048;

/** A backlog, like the socket, yields at most 32 datagrams per tick. */
const MIN_COST_MESSAGES = TICK_MESSAGES / 32;

/** As much as the socket's receive buffer, whose overflow likewise drops the newest datagrams. */
const MAX_BACKLOG_BYTES = 4 * 1024 * 1024;

/** Approximate memory of a waiting datagram in addition to its contents. */
const OVERHEAD_BYTES = 256;

export interface DatagramSource {
  readonly address: string;
  readonly port: number;
}

export interface DatagramBacklogOptions {
  /** Handles a datagram, and returns the number of messages that it delivered. */
  readonly handle: (bytes: Buffer, source: DatagramSource) => number;
  readonly onOverflow: (source: DatagramSource) => void;
}

interface Account {
  readonly source: DatagramSource;
  /** The messages of this tick. */
  messages: number;
  readonly waiting: Buffer[];
  waiting_bytes: number;
}

export class DatagramBacklog {
  /** By source. A renewal is scheduled while there is any. */
  readonly #accounts = new Map<string, Account>();

  constructor(private readonly options: DatagramBacklogOptions) {}

  get is_empty(): boolean {
    return this.#accounts.values().every(({ waiting }) => waiting.length === 0);
  }

  receive(bytes: Buffer, source: DatagramSource): void {
    const { handle } = this.options;
    if (this.#accounts.size === 0 && bytes.length <= MAX_UNCOUNTED_BYTES) return void handle(bytes, source);
    const key = `${source.address} ${source.port}`;
    const account = this.#accounts.get(key);
    if (account === undefined) this.#open(key, source, handle(bytes, source));
    else if (account.messages < TICK_MESSAGES) account.messages += handle(bytes, source);
    else this.#enqueue(account, bytes);
  }

  #open(key: string, source: DatagramSource, messages: number): void {
    if (messages === 0) return;
    if (this.#accounts.size === 0) setImmediate(() => this.#renew());
    this.#accounts.set(key, { source, messages, waiting: [], waiting_bytes: 0 });
  }

  #enqueue(account: Account, bytes: Buffer): void {
    if (account.waiting_bytes >= MAX_BACKLOG_BYTES) return this.options.onOverflow(account.source);
    account.waiting.push(bytes);
    account.waiting_bytes += OVERHEAD_BYTES + bytes.length;
  }

  #renew(): void {
    for (const [key, account] of this.#accounts) {
      if (account.waiting.length === 0) this.#accounts.delete(key);
      else this.#handleWaiting(account);
    }
    if (this.#accounts.size > 0) setImmediate(() => this.#renew());
  }

  /** Afterwards nothing waits, or the budget is used up, so a new datagram cannot overtake an older one. */
  #handleWaiting(account: Account): void {
    account.messages = 0;
    while (account.messages < TICK_MESSAGES) {
      const bytes = account.waiting.shift();
      if (bytes === undefined) return;
      account.waiting_bytes -= OVERHEAD_BYTES + bytes.length;
      // An invalid datagram takes time too.
      account.messages += Math.max(MIN_COST_MESSAGES, this.options.handle(bytes, account.source));
    }
  }
}
