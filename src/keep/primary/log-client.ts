/**
 * A node's client of the replication log, with its own session. A network client finds the leader and handles
 * failures. The primary is usually the leader; in that case an in-process client takes over the session after
 * the first response.
 *
 * The log accepts chunks only from the session that the promotion named, so a change of client retains the
 * session. The network client is replaced only while it has no pending request.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from 'paxosd/client';
import { InProcessClient, type Session } from '../../cluster/program/node/in-process-client.js';
import { openSession } from '../../server/http/requests/request-forwarder.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';

/** The delay between attempts to open a session. */
const RETRY_MS = 50;

/** The timeout of a log request. The state machine retries afterwards. */
const TIMEOUT_MS = 5_000;

type Node = Pick<ReplicationPeers, 'leads' | 'servers' | 'shown_cluster' | 'credentials' | 'ownClient'>;

export class LogClient {
  readonly #node: Node;
  readonly #newClient: (session?: Session) => Client;
  readonly #onSession: (session: number) => void;
  #client: Client | InProcessClient;
  /** The number of pending requests of the network client. */
  #pending = 0;
  #session = 0;
  #closed = false;

  private constructor(
    node: Node,
    newClient: (session?: Session) => Client,
    onSession: (session: number) => void,
  ) {
    this.#node = node;
    this.#newClient = newClient;
    this.#onSession = onSession;
    this.#client = newClient();
    void this.#awaitSession(this.#client);
  }

  /** `onSession` is called with each new session, which all later requests use. */
  static async open(node: Node, onSession: (session: number) => void): Promise<LogClient> {
    const { Client } = await import('paxosd/client');
    const options = {
      credentials: await node.credentials(),
      cluster: node.shown_cluster,
      timeout_ms: TIMEOUT_MS,
    };
    const newClient = (session?: Session): Client =>
      new Client({ ...options, servers: node.servers, ...(session && { session }) });
    return new LogClient(node, newClient, onSession);
  }

  async #awaitSession(client: Client): Promise<void> {
    for (;;) {
      await openSession(client);
      if (this.#closed || client !== this.#client) return;
      this.#reportSession();
      if (client.session !== undefined) return;
      await Promise.all([this.#renewCredentials(), pause(RETRY_MS)]);
    }
  }

  /** Reports a change of session. */
  #reportSession(): void {
    const { session } = this.#client;
    if (session === undefined || session.id === this.#session) return;
    this.#session = session.id;
    this.#onSession(session.id);
  }

  /** Submits a read-only request. Resolves to undefined if there was no response. */
  read(text: string): Promise<string | undefined> {
    return this.#submit(text, true);
  }

  /** Submits a log entry. Resolves to undefined if there was no response; the entry may still be chosen. */
  request(text: string): Promise<string | undefined> {
    return this.#submit(text, false);
  }

  #submit(text: string, read: boolean): Promise<string | undefined> {
    const client = this.#client;
    if (!(client instanceof InProcessClient)) return this.#requestOverSocket(client, text, read);
    if (this.#closed || (client.is_open && this.#node.leads)) return client.submit(text, read);
    client.close();
    try {
      this.#client = this.#newClient(client.session);
    } catch {
      // The credentials file is unreadable. The closed client retains the session until the next attempt.
      return this.#renewCredentials().then(() => undefined);
    }
    return this.#requestOverSocket(this.#client, text, read);
  }

  /** The cluster key may have been rotated. A client rereads its file for each connection. */
  async #renewCredentials(): Promise<void> {
    await this.#node.credentials().catch(() => undefined);
  }

  async #requestOverSocket(client: Client, text: string, read: boolean): Promise<string | undefined> {
    this.#pending++;
    const answer = await (read ? client.read(text) : client.request(text)).catch(() => undefined);
    this.#pending--;
    if (this.#closed) return answer?.value;
    if (answer === undefined) void this.#renewCredentials();
    this.#reportSession();
    const { session } = client;
    if (session === undefined) void this.#awaitSession(client);
    else if (answer !== undefined && this.#pending === 0 && this.#node.leads) {
      client.close();
      this.#client = this.#node.ownClient(session);
    }
    return answer?.value;
  }

  close(): void {
    this.#closed = true;
    this.#client.close();
  }
}
