import { setTimeout as pause } from 'node:timers/promises';
import type { Right } from './node-credentials.js';
import type { Answer, Client, News, RequestError, Session } from 'paxosd/client';

/** Identifies a request for ever: its session, and its number there (spec.md, "Sessions"). */
export interface Key {
  readonly id: number;
  readonly no: number;
}

/** Asks the cluster on behalf of HTTP clients. Rejects with a `RequestError` of `paxosd/client`. */
export interface RequestForwarder {
  /** Logs a value, under a number of the node's own. */
  request(value: string, signal: AbortSignal): Promise<Answer>;
  /** Logs a value once, however often and at however many nodes it is asked with this key. */
  requestOnce(key: Key, value: string): Promise<Answer>;
  /**
   * Asks a question that changes nothing, for a client with this right. An application that answers no reads gets the question
   * through the log, and would execute it: so that isn't done for a client that may only read.
   */
  read(value: string, right: Right, signal: AbortSignal): Promise<Answer>;
  /**
   * The answer to such a question, and each new one, until the signal comes. `entry`: none that rests on less of the log. Whoever
   * has been answered before waits as long as it takes.
   */
  watch(value: string, right: Right, signal: AbortSignal, entry: number): AsyncGenerator<News, void>;
  /** The id of a session that nobody else has. */
  newSession(): Promise<number>;
  close(): void;
}

export interface ForwarderOptions {
  /** Where nodes listen, this one first. */
  readonly servers: () => readonly string[];
  /** The path of a client file; empty: the cluster has no key. */
  readonly credentials: (right: Right) => Promise<string>;
}

/** How long a request may take, with elections. */
const TIMEOUT_MS = 10_000;

/** No log reaches it: to ask for it is how a client gets to know its session without a request. */
const NO_ENTRY = Number.MAX_SAFE_INTEGER - 1;

/** Has a client get its session, without a request. Resolves to why it has none, if it has none. */
export function openSession(client: Client): Promise<unknown> {
  return client.query(NO_ENTRY).then(
    () => undefined,
    (error: unknown) => error,
  );
}

const TAKEN_OVER = 'session-taken-over';

/** Before a session is taken back from another node; a part of it is drawn, so that two nodes don't go on in step. */
const TAKEN_OVER_PAUSE_MS = 50;

/** A client in one session, and who uses it. */
interface SharedClient {
  readonly client: Client;
  users: number;
  /** What is being asked with a key, by its number. */
  readonly asked: Map<number, string>;
}

/**
 * A client of the cluster in the node: it finds the leader and asks again as all clients do (clients/README.md). Sessions are
 * bound to one connection each, so all who name the same one share it.
 */
export class ClusterForwarder implements RequestForwarder {
  readonly #options: ForwarderOptions;
  readonly #clients = new Set<SharedClient>();
  /** These serve requests without a key. */
  readonly #own = new Map<Right, SharedClient>();
  #closed = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  async request(value: string, signal: AbortSignal): Promise<Answer> {
    try {
      return await this.#askAsSelf('write', (client) => client.request(value, { signal }));
    } catch (error) {
      // Somebody has asked for the outcome of an earlier request in this session at another node.
      const { code, asked } = error as RequestError;
      if (code !== TAKEN_OVER) throw error;
      return this.requestOnce(asked, value);
    }
  }

  read(value: string, right: Right, signal: AbortSignal): Promise<Answer> {
    return this.#askAsSelf(right, (client) => client.read(value, { signal, anywhere: true }));
  }

  async *watch(value: string, right: Right, signal: AbortSignal, entry: number): AsyncGenerator<News, void> {
    const shared = await this.#ownClient(right);
    shared.users++;
    try {
      yield* shared.client.watch(value, { signal, entry, ...(entry > 0 && { timeout_ms: Infinity }) });
    } finally {
      this.#leave(shared);
    }
  }

  async requestOnce(key: Key, value: string): Promise<Answer> {
    const until_ms = performance.now() + TIMEOUT_MS;
    for (;;) {
      const left_ms = Math.max(1, until_ms - performance.now());
      try {
        return await this.#askAs(key, value, left_ms);
      } catch (error) {
        // Somebody uses the session at another node, too. Both get their answers, one after the other.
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

  async #askAsSelf(right: Right, ask: (client: Client) => Promise<Answer>): Promise<Answer> {
    const shared = await this.#ownClient(right);
    return this.#use(shared, async ({ client }) => {
      try {
        return await ask(client);
      } catch (error) {
        // A client may ask another node for the outcome, which then takes this session over.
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

  async #askAs({ id, no }: Key, value: string, timeout_ms: number): Promise<Answer> {
    const make = await this.#clientFactory('write');
    const { DefiniteError, isLoggable } = await import('paxosd/client');
    const refuse = (code: string, text: string): never => {
      throw new DefiniteError(code, text, { id, no, value });
    };
    if (!isLoggable(value))
      refuse('value-too-large', 'with its quotes and other signs it is more than can be logged');
    const shared =
      [...this.#clients].find(({ client }) => client.session?.id === id) ?? make({ id, no: no + 1 });
    // From now on its numbers are somebody else's, too.
    if (this.#own.get('write') === shared) this.#own.delete('write');
    return this.#use(shared, async ({ client, asked }) => {
      if ((asked.get(no) ?? value) !== value) refuse('number-reused', 'another value is being asked with it');
      asked.set(no, value);
      try {
        return await client.askAgain({ id, no, value }, { timeout_ms });
      } finally {
        asked.delete(no);
      }
    });
  }

  /** What opens a line. All that has to be waited for is there then. */
  async #clientFactory(right: Right): Promise<(session?: Session) => SharedClient> {
    const credentials = await this.#options.credentials(right);
    const { Client } = await import('paxosd/client');
    return (session) => {
      const servers = this.#options.servers();
      const client = new Client({
        servers,
        credentials,
        timeout_ms: TIMEOUT_MS,
        ...(session && { session }),
      });
      const shared: SharedClient = { client, users: 0, asked: new Map() };
      if (this.#closed) client.close();
      this.#clients.add(shared);
      return shared;
    };
  }

  #isOwn(shared: SharedClient): boolean {
    return [...this.#own.values()].includes(shared);
  }

  async #use<T>(shared: SharedClient, ask: (shared: SharedClient) => Promise<T>): Promise<T> {
    shared.users++;
    try {
      return await ask(shared);
    } finally {
      this.#leave(shared);
    }
  }

  /** A line that nobody uses any more is closed, but for the node's own. */
  #leave(shared: SharedClient): void {
    shared.users--;
    if (shared.users > 0 || this.#isOwn(shared)) return;
    shared.client.close();
    this.#clients.delete(shared);
  }
}
