/**
 * Sends the requests of HTTP clients to the cluster. It uses the regular client library, which finds the
 * leader and retries (clients/README.md). It reaches this node's own client port in memory.
 *
 * The cluster executes a request once per id and request number. An idempotency key maps to such a pair, so a
 * retry with the same key is recognized at any node. Requests without a key use a session of this node. Those with
 * a hashed key belong to no session, and share its connection.
 *
 * Invariants:
 *
 * - A session is bound to one connection, so all requests of a session share one `Client`.
 * - This node stops numbering requests in its own session once an outcome is unknown, or an HTTP client
 *   presents a key of that session. The client may retry at another node, and both would then assign the same
 *   numbers.
 * - A `Client` is closed with its last request, unless it holds this node's own session.
 */
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { formatAddress } from '../../../core/types/address.js';
import { isKeyId } from '../../../core/types/message.js';
import { clientLibrary } from './client-library.js';
import type { Key } from './idempotency-key.js';
import type { Right } from './node-credentials.js';
import type { Answer, Asked, Client, WatchEvent, RequestError, Session } from 'paxosd/client';

/**
 * Sends requests to the cluster for HTTP clients. Methods reject with a `RequestError` of `paxosd/client`.
 */
export interface RequestForwarder {
  /** Logs a value in the node's own session. */
  request(value: string, signal: AbortSignal): Promise<Answer>;
  /** Logs a value exactly once, however often and at whichever nodes the key is used. */
  requestOnce(key: Key, value: string): Promise<Answer>;
  /**
   * Performs a read with the given right. If the application does not support reads, the value is logged and
   * executed, so that is refused for a read-only client.
   */
  read(value: string, right: Right, signal: AbortSignal): Promise<Answer>;
  /**
   * Yields the response to a read and each change of it until `signal` aborts. `entry` is the minimum log
   * position; if it is set, the watch never times out.
   */
  watch(value: string, right: Right, signal: AbortSignal, entry: number): AsyncGenerator<WatchEvent, void>;
  /** Opens a new session and returns its ID. */
  newSession(): Promise<number>;
  close(): void;
}

export interface ForwarderOptions {
  /** The nodes' addresses, this node first. */
  readonly servers: () => readonly string[];
  /** Connects to this node without a socket. */
  readonly connectLocally: () => Socket;
  /** Returns the path of a credentials file; empty if the cluster has no key. */
  readonly credentials: (right: Right) => Promise<string>;
}

/** Request timeout, long enough to cover elections. */
const TIMEOUT_MS = 10_000;

/**
 * An entry that no log reaches. The client opens a session before any query, and this one executes nothing.
 */
const NO_ENTRY = Number.MAX_SAFE_INTEGER - 1;

/** Opens the client's session without sending a request. If that fails, resolves to the reason. */
export function openSession(client: Client): Promise<unknown> {
  return client.query(NO_ENTRY).then(
    () => undefined,
    (error: unknown) => error,
  );
}

const TAKEN_OVER = 'session-taken-over';

/**
 * Maximum pause before a session is reclaimed from another node. It is randomized so that two nodes do not
 * retry in lockstep.
 */
const TAKEN_OVER_PAUSE_MS = 50;

const OLD_LEADER =
  'cannot enable idempotency keys: the leader runs an older release that does not support them; upgrade all members';

/** A client with one session, and its reference count. */
interface SharedClient {
  readonly client: Client;
  users: number;
  /** Values of the pending keyed requests, by request number. */
  readonly requested: Map<number, string>;
}

export class ClusterForwarder implements RequestForwarder {
  readonly #options: ForwarderOptions;
  readonly #clients = new Set<SharedClient>();
  /** Clients for requests without an idempotency key. */
  readonly #own = new Map<Right, SharedClient>();
  #closed = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  async request(value: string, signal: AbortSignal): Promise<Answer> {
    try {
      return await this.#requestAsSelf('write', (client) => client.request(value, { signal }));
    } catch (error) {
      // An HTTP client has retried an earlier request of this session at another node.
      const { code, asked: requested } = error as RequestError;
      if (code !== TAKEN_OVER) throw error;
      return this.requestOnce(requested, value);
    }
  }

  read(value: string, right: Right, signal: AbortSignal): Promise<Answer> {
    return this.#requestAsSelf(right, (client) => client.read(value, { signal, anywhere: true }));
  }

  async *watch(
    value: string,
    right: Right,
    signal: AbortSignal,
    entry: number,
  ): AsyncGenerator<WatchEvent, void> {
    const shared = await this.#ownClient(right);
    shared.users++;
    try {
      yield* shared.client.watch(value, { signal, entry, ...(entry > 0 && { timeout_ms: Infinity }) });
    } finally {
      this.#leave(shared);
    }
  }

  async requestOnce(key: Key, value: string): Promise<Answer> {
    const { DefiniteError, isLoggable } = await clientLibrary();
    const asked = { id: key.id, no: key.no, value };
    if (!isLoggable(value)) {
      throw new DefiniteError(
        'value-too-large',
        'the value exceeds the size limit after JSON escaping',
        asked,
      );
    }
    if (key.text !== undefined) return this.#requestKeyed(asked);
    // The library would send it as a keyed request, which may be that of another credential.
    if (isKeyId(key.id)) {
      throw new DefiniteError('no-such-session', `no leader has issued the id ${key.id}`, asked);
    }
    return this.#requestInSession(key, value);
  }

  async #requestKeyed(asked: Asked): Promise<Answer> {
    const shared = await this.#ownClient('write');
    try {
      return await this.#use(shared, ({ client }) => client.askAgain(asked));
    } catch (error) {
      const { code, certainty } = error as RequestError;
      if (code !== 'foreign-id') throw error;
      const { DefiniteError, UnknownOutcomeError } = await clientLibrary();
      const Refusal = certainty === 'definite' ? DefiniteError : UnknownOutcomeError;
      throw new Refusal('change-refused', OLD_LEADER, asked);
    }
  }

  async #requestInSession(key: Key, value: string): Promise<Answer> {
    const until_ms = performance.now() + TIMEOUT_MS;
    for (;;) {
      const left_ms = Math.max(1, until_ms - performance.now());
      try {
        return await this.#requestAs(key, value, left_ms);
      } catch (error) {
        // The session is also in use at another node. Both nodes succeed in turn.
        if ((error as RequestError).code !== TAKEN_OVER || performance.now() >= until_ms) throw error;
        await pause(TAKEN_OVER_PAUSE_MS * Math.random());
      }
    }
  }

  async newSession(): Promise<number> {
    const shared = (await this.#clientFactory('write'))();
    return this.#use(shared, async ({ client }) => {
      const why = await openSession(client);
      if (client.session === undefined) throw why;
      return client.session.id;
    });
  }

  close(): void {
    this.#closed = true;
    for (const { client } of this.#clients) client.close();
  }

  async #requestAsSelf(right: Right, send: (client: Client) => Promise<Answer>): Promise<Answer> {
    const shared = await this.#ownClient(right);
    return this.#use(shared, async ({ client }) => {
      try {
        return await send(client);
      } catch (error) {
        // Retire the session: the HTTP client may retry at another node, which then takes the session over.
        if ((error as RequestError).certainty === 'unknown' && this.#isOwn(shared)) this.#own.delete(right);
        throw error;
      }
    });
  }

  async #ownClient(right: Right): Promise<SharedClient> {
    const make = await this.#clientFactory(right);
    const shared = this.#own.get(right) ?? make();
    this.#own.set(right, shared);
    return shared;
  }

  async #requestAs({ id, no }: Key, value: string, timeout_ms: number): Promise<Answer> {
    const make = await this.#clientFactory('write');
    const { DefiniteError } = await clientLibrary();
    const shared =
      [...this.#clients].find(({ client }) => client.session?.id === id) ?? make({ id, no: no + 1 });
    // Its request numbers are now shared with HTTP clients, so the node must stop assigning them.
    if (this.#own.get('write') === shared) this.#own.delete('write');
    return this.#use(shared, async ({ client, requested }) => {
      if ((requested.get(no) ?? value) !== value) {
        const text = 'a request with this key and a different value is pending';
        throw new DefiniteError('number-reused', text, { id, no, value });
      }
      requested.set(no, value);
      try {
        return await client.askAgain({ id, no, value }, { timeout_ms });
      } finally {
        requested.delete(no);
      }
    });
  }

  /** Returns a synchronous factory for clients, after loading everything that it needs. */
  async #clientFactory(right: Right): Promise<(session?: Session) => SharedClient> {
    const credentials = await this.#options.credentials(right);
    const { Client } = await clientLibrary();
    return (session) => {
      const servers = this.#options.servers();
      const client = new Client({
        servers,
        credentials,
        connectLocally: ({ host, port }) =>
          formatAddress({ address: host, port: String(port) }) === servers[0]
            ? this.#options.connectLocally()
            : undefined,
        timeout_ms: TIMEOUT_MS,
        ...(session && { session }),
      });
      const shared: SharedClient = { client, users: 0, requested: new Map() };
      if (this.#closed) client.close();
      this.#clients.add(shared);
      return shared;
    };
  }

  #isOwn(shared: SharedClient): boolean {
    return [...this.#own.values()].includes(shared);
  }

  async #use<T>(shared: SharedClient, send: (shared: SharedClient) => Promise<T>): Promise<T> {
    shared.users++;
    try {
      return await send(shared);
    } finally {
      this.#leave(shared);
    }
  }

  /** Closes a client when its last user is done, unless it is one of the node's own. */
  #leave(shared: SharedClient): void {
    shared.users--;
    if (shared.users > 0 || this.#isOwn(shared)) return;
    shared.client.close();
    this.#clients.delete(shared);
  }
}
