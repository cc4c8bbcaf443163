import type { Access } from './access.js';
import { Connection } from './connection.js';
import { DefiniteError, parseErrorText } from './errors.js';
import { readRedirect, UNREACHABLE } from './handshake.js';
import { formatServer, MessageType, type Received, type ServerAddress } from './messages.js';
import type { ReadOptions, RequestOptions } from './options.js';
import { backoff_ms, type Answer } from './pending.js';
import { Timer } from './timer.js';

/** Maximum reads in flight: half of a node's limit per connection. */
const MAX_READS_IN_FLIGHT = 64;

/** The error code for an invalid token. */
const NOT_ALLOWED = 'not-allowed';

/** How long a failed server is skipped. */
const PAUSE_MS = 5000;

/** The largest age that a message can carry. It permits any staleness. */
const ANY_AGE_MS = Number.MAX_SAFE_INTEGER;

const NO_RESPONSE = { code: UNREACHABLE, text: 'no server responded' };

export interface FollowerReadOptions {
  readonly servers: readonly ServerAddress[];
  /** A read without a response after this time is sent to the leader. */
  readonly beside_ms: number;
  /** The timeout per server if the client cannot fall back to the leader. */
  readonly greeting_ms: number;
  readonly access: Access;
}

interface PendingRead {
  readonly message: object;
  readonly no: number;
  readonly resolve: (answer: Answer | undefined) => void;
  readonly timer: Timer;
  readonly signal: AbortSignal | undefined;
  readonly giveUp: () => void;
}

/**
 * Follower reads (clients/README.md, "Client"). Reads go to the first working server over a connection
 * without a session. A read that the server cannot serve falls back to the leader.
 */
export class FollowerReads {
  readonly #options: FollowerReadOptions;
  #connection: Connection | undefined;
  #last_no = 0;
  readonly #sent = new Map<number, PendingRead>();
  #waiting: PendingRead[] = [];
  /** The time until which each failed server is skipped, by address. */
  readonly #paused = new Map<string, number>();
  /** The most recent error from a server, or else a timeout. */
  #refusal: { readonly code: string; readonly text: string } | undefined;
  /** The target of the last redirect, for a client that cannot open a session. */
  #leader: ServerAddress | undefined;
  #isAlone = false;
  #closed = false;

  constructor(options: FollowerReadOptions) {
    this.#options = options;
  }

  /** Reads from any server. If none responds in time, calls `otherwise` with the remaining timeout. */
  async read(
    value: string,
    { age_ms = 0, timeout_ms, signal }: ReadOptions & { readonly timeout_ms: number },
    otherwise: (options: RequestOptions) => Promise<Answer>,
  ): Promise<Answer> {
    const began_ms = performance.now();
    const { beside_ms } = this.#options;
    const answer = signal?.aborted === true ? undefined : await this.#ask(value, age_ms, signal, beside_ms);
    const left_ms = Math.max(0, timeout_ms - (performance.now() - began_ms));
    return answer ?? (await otherwise({ timeout_ms: left_ms, ...(signal && { signal }) }));
  }

  /** Reads without a session: tries the servers in turn until one responds or the timeout expires. */
  async readAlone(
    value: string,
    { age_ms = 0, timeout_ms, signal }: ReadOptions & { readonly timeout_ms: number },
  ): Promise<Answer> {
    const until_ms = performance.now() + timeout_ms;
    this.#isAlone = true;
    this.#refusal = undefined;
    for (let rounds = 0; ;) {
      const left_ms = until_ms - performance.now();
      const { code, text } = this.#whyNot(signal) ?? this.#refusal ?? NO_RESPONSE;
      const isDenied = rounds > 0 && code === NOT_ALLOWED;
      if (left_ms <= 0 || isDenied || this.#whyNot(signal) !== undefined) {
        throw new DefiniteError(code, text, { id: 0, no: 0, value });
      }
      const wait_ms = Math.min(left_ms, this.#options.greeting_ms);
      const answer = await this.#ask(value, age_ms, signal, wait_ms);
      if (answer !== undefined) return answer;
      if (this.#next() !== undefined) continue;
      // Every server has failed.
      this.#paused.clear();
      await new Promise((resolve) => setTimeout(resolve, backoff_ms(rounds++)));
    }
  }

  #whyNot(signal: AbortSignal | undefined): { code: string; text: string } | undefined {
    if (this.#closed) return { code: 'closed', text: 'the client was closed' };
    return signal?.aborted === true ? { code: 'cancelled', text: 'the request was cancelled' } : undefined;
  }

  #ask(
    value: string,
    age_ms: number,
    signal: AbortSignal | undefined,
    wait_ms: number,
  ): Promise<Answer | undefined> {
    const no = ++this.#last_no;
    const age = Math.floor(Math.min(age_ms, ANY_AGE_MS));
    const message = { type: MessageType.ClientRequest, request: { no, value }, read: true, age_ms: age };
    return new Promise((resolve) => {
      const giveUp = (): void => this.#giveUp(wanted);
      const timer = new Timer(wait_ms, () => this.#expire(wanted));
      const wanted: PendingRead = { message, no, resolve, timer, signal, giveUp };
      signal?.addEventListener('abort', giveUp, { once: true });
      this.#waiting.push(wanted);
      this.#pump();
    });
  }

  close(): void {
    this.#closed = true;
    this.#leave();
  }

  #pump(): void {
    while (this.#waiting.length > 0 && this.#sent.size < MAX_READS_IN_FLIGHT) {
      this.#connection ??= this.#connect();
      const connection = this.#connection;
      if (connection === undefined) return this.#leave();
      const next = this.#waiting.shift();
      if (next === undefined) return;
      this.#sent.set(next.no, next);
      connection.send(next.message);
    }
  }

  /** Returns the first server that has not failed recently. */
  #next(): ServerAddress | undefined {
    const now_ms = performance.now();
    const { servers, access } = this.#options;
    const named = [...servers, ...(this.#leader ? [this.#leader] : [])];
    return (access.clusterInfo?.withAlternates(named) ?? named).find(
      (one) => (this.#paused.get(formatServer(one)) ?? 0) <= now_ms,
    );
  }

  #connect(): Connection | undefined {
    const { access } = this.#options;
    const server = this.#next();
    return (
      server &&
      new Connection(
        server,
        (message) => this.#take(message),
        (reason) => this.#fail(UNREACHABLE, reason),
        access,
      )
    );
  }

  #take(message: Received): void {
    const { type, no, entry, value, read, error } = message;
    if (type === MessageType.ClientRedirect && this.#isAlone) {
      const result = readRedirect(message);
      if (result.kind === 'redirected') this.#leader = result.leader;
    }
    // Any other message means that this server cannot serve reads.
    if (type !== MessageType.ClientResponse || !read) {
      const { code, text } = parseErrorText(error);
      return this.#fail(code || UNREACHABLE, text || 'the node does not serve reads');
    }
    const wanted = this.#sent.get(no);
    if (wanted === undefined) return; // cancelled or timed out
    this.#sent.delete(no);
    finish(wanted, { value, entry, id: 0, no });
    this.#pump();
  }

  /** Handles a read timeout. The server counts as failed only if this is the oldest read in flight. */
  #expire(wanted: PendingRead): void {
    const [oldest] = this.#sent.keys();
    if (oldest !== wanted.no) this.#giveUp(wanted);
    else if (this.#refusal === undefined) this.#fail(UNREACHABLE, 'no response');
    else this.#pause();
  }

  #giveUp(wanted: PendingRead): void {
    this.#sent.delete(wanted.no);
    this.#waiting = this.#waiting.filter((one) => one !== wanted);
    finish(wanted, undefined);
  }

  /** Records a failure. The server is not skipped if it only closed an idle connection. */
  #fail(code: string, text: string): void {
    const server = this.#connection?.server;
    if (server !== undefined) this.#refusal = { code, text: `${formatServer(server)}: ${text}` };
    this.#pause();
  }

  #pause(): void {
    const server = this.#connection?.server;
    if (server !== undefined && this.#sent.size > 0) {
      this.#paused.set(formatServer(server), performance.now() + PAUSE_MS);
    }
    this.#leave();
  }

  /** Drops the connection. All pending reads fall back to the leader. */
  #leave(): void {
    this.#connection?.drop();
    this.#connection = undefined;
    const open = [...this.#sent.values(), ...this.#waiting];
    this.#sent.clear();
    this.#waiting = [];
    for (const wanted of open) finish(wanted, undefined);
  }
}

function finish({ timer, signal, giveUp, resolve }: PendingRead, answer: Answer | undefined): void {
  timer.stop();
  signal?.removeEventListener('abort', giveUp);
  resolve(answer);
}
