import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from 'paxosd/client';
import { InProcessClient, type Session } from '../../server/common/in-process-client.js';
import { openSession } from '../../server/http/requests/request-forwarder.js';
import type { ReplicationPeers } from '../../server/members/replication-peers.js';

/** Between two tries to get a session. */
const RETRY_MS = 50;

/** The log has that much time to answer; the holder asks again. */
const TIMEOUT_MS = 5_000;

type Node = Pick<ReplicationPeers, 'leads' | 'servers' | 'shown_cluster' | 'credentials' | 'ownClient'>;

/**
 * A node's line to the log of the program that it keeps, in one session of its own. A usual client finds the leader, and sees to all that goes
 * wrong. The node that runs the program usually leads; as soon as it is answered then, a client within the node goes on with the session.
 */
export class LogClient {
  readonly #node: Node;
  readonly #newClient: (session?: Session) => Client;
  readonly #onSession: (session: number) => void;
  #client: Client | InProcessClient;
  /** Requests that the usual client has to end yet. */
  #open = 0;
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
    void this.#introduce(this.#client);
  }

  /** `onSession`: all that is logged goes by this session from now on. */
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

  async #introduce(client: Client): Promise<void> {
    for (;;) {
      await openSession(client);
      if (this.#closed || client !== this.#client) return;
      this.#poll();
      if (client.session !== undefined) return;
      await Promise.all([this.#renewCredentials(), pause(RETRY_MS)]);
    }
  }

  /** Whether the session is another one than before. */
  #poll(): void {
    const { session } = this.#client;
    if (session === undefined || session.id === this.#session) return;
    this.#session = session.id;
    this.#onSession(session.id);
  }

  /** The log's answer to a question that changes nothing; undefined: there was none. */
  read(text: string): Promise<string | undefined> {
    return this.#ask(text, true);
  }

  /** The answer to a value that was logged; undefined: there was none, and the value may be logged all the same. */
  request(text: string): Promise<string | undefined> {
    return this.#ask(text, false);
  }

  #ask(text: string, read: boolean): Promise<string | undefined> {
    const client = this.#client;
    if (!(client instanceof InProcessClient)) return this.#askOverSocket(client, text, read);
    if (this.#closed || (client.is_open && this.#node.leads)) return client.ask(text, read);
    client.close();
    try {
      this.#client = this.#newClient(client.session);
    } catch {
      // The client file can't be read. The closed client keeps the session until the next try.
      return this.#renewCredentials().then(() => undefined);
    }
    return this.#askOverSocket(this.#client, text, read);
  }

  /** The key may have been exchanged. A client looks at its file for each connection. */
  async #renewCredentials(): Promise<void> {
    await this.#node.credentials().catch(() => undefined);
  }

  async #askOverSocket(client: Client, text: string, read: boolean): Promise<string | undefined> {
    this.#open++;
    const answer = await (read ? client.read(text) : client.request(text)).catch(() => undefined);
    this.#open--;
    if (this.#closed) return answer?.value;
    if (answer === undefined) void this.#renewCredentials();
    this.#poll();
    const { session } = client;
    if (session === undefined) void this.#introduce(client);
    else if (answer !== undefined && this.#open === 0 && this.#node.leads) {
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
