import type { ClientReply } from '../../src/core/types/effect.js';
import type { ErrorCode } from '../../src/core/types/errors.js';
import { MessageType } from '../../src/core/types/message.js';
import { textOf } from '../../src/core/types/value.js';

/** Errors after which the client retries. */
const AGAIN: readonly ErrorCode[] = ['leadership-lost', 'no-leader', 'overloaded', 'timeout'];

/** A request whose outcome is not known yet. */
export interface PendingRequest {
  readonly no: number;
  readonly value: string;
  /** Whether it was sent on the current connection. */
  sent: boolean;
}

/**
 * A simulated client. It outlives its connections and retries with the same session id and request number.
 */
export interface LabClient {
  readonly name: string;
  /** The agent that it is connected to, if any. */
  at: number | undefined;
  /** The agent of its most recent connection. */
  last: number;
  /** The connection id at that agent. */
  connection: number;
  /** The session id, or 0 without a session. */
  id: number;
  /** The highest request number used. */
  no: number;
  /** Oldest first. */
  requested: PendingRequest[];
  /** The port from the last redirect. */
  elsewhere: string | undefined;
  /** The value of the request that was acknowledged last. */
  acknowledged?: string;
  /** Received responses, by entry. */
  readonly responses: Map<number, string>;
}

/** A scenario's clients, by name. */
export class Clients {
  readonly #all = new Map<string, LabClient>();
  #connections = 0;

  get all(): readonly LabClient[] {
    return [...this.#all.values()];
  }

  get(name: string): LabClient | undefined {
    return this.#all.get(name);
  }

  /** Returns the named client, creating it and connecting it to `agent` if necessary. */
  at(name: string, agent: number): LabClient {
    const known = this.#all.get(name);
    if (known?.at === agent) return known;
    const connection = ++this.#connections;
    const fresh = { at: agent, last: agent, connection, elsewhere: undefined };
    const client = known ?? this.#add(name);
    Object.assign(client, fresh);
    for (const request of client.requested) request.sent = false;
    return client;
  }

  on(agent: number, connection: number): LabClient | undefined {
    return this.all.find((one) => one.at === agent && one.connection === connection);
  }

  /** Drops all connections to an agent. */
  lose(agent: number): void {
    for (const one of this.#all.values()) if (one.at === agent) one.at = undefined;
  }

  /** Closes a client's connection and abandons its requests. */
  close(client: LabClient): void {
    client.at = undefined;
    client.requested = [];
  }

  /** Gives the named client a request that it sends once it has reached a running agent. */
  queue(name: string, no: number, value: string): void {
    const client = this.#all.get(name) ?? this.#add(name);
    client.no = Math.max(client.no, no);
    if (!client.requested.some((one) => one.no === no)) client.requested.push({ no, value, sent: false });
  }

  #add(name: string): LabClient {
    const unconnected = { at: undefined, last: 0, connection: 0, elsewhere: undefined };
    const client: LabClient = { ...unconnected, name, id: 0, no: 0, requested: [], responses: new Map() };
    this.#all.set(name, client);
    return client;
  }

  onRequest(client: LabClient, no: number, value: string): void {
    client.no = Math.max(client.no, no);
    const again = client.requested.find((one) => one.no === no);
    if (again === undefined) client.requested.push({ no, value, sent: true });
    else again.sent = true;
  }

  onReply(agent: number, connection: number, message: ClientReply): void {
    const client = this.on(agent, connection);
    if (client === undefined) return;
    switch (message.type) {
      case MessageType.ClientConn:
        client.id = message.request.id;
        return;
      case MessageType.ClientRedirect:
        client.elsewhere = message.leaderport;
        return;
      case MessageType.ClientResponse:
        if (message.read !== true) client.responses.set(message.entry, textOf(message.value));
        return acknowledge(client, message.request.no);
      case MessageType.Error:
        return refused(client, message.request.no, message.error);
      default:
        return;
    }
  }
}

function acknowledge(client: LabClient, no: number): void {
  const request = client.requested.find((one) => one.no === no);
  if (request === undefined) return;
  client.acknowledged = request.value;
  client.requested = client.requested.filter((one) => one !== request);
}

/** Handles an Error. A retry with the same number reveals the request's outcome. */
function refused(client: LabClient, no: number, error: string): void {
  const request = client.requested.find((one) => one.no === no);
  if (request === undefined) return;
  if (AGAIN.some((code) => error.startsWith(`${code}:`))) request.sent = false;
  else client.requested = client.requested.filter((one) => one !== request);
}
