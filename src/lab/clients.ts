import type { ClientReply } from '../core/types/effect.js';
import type { ErrorCode } from '../core/types/errors.js';
import { MessageType } from '../core/types/message.js';
import { textOf } from '../core/types/value.js';

/** Errors after which a request had better be sent again. */
const AGAIN: readonly ErrorCode[] = ['leadership-lost', 'no-leader', 'overloaded', 'timeout'];

/** A request without an answer that settles it. */
export interface PendingRequest {
  readonly no: number;
  readonly value: string;
  /** Whether it was asked on the connection of now. */
  sent: boolean;
}

/** A client as it sees itself. It outlives its connections, and asks again under the same id and number. */
export interface LabClient {
  readonly name: string;
  /** The agent that it is connected to; undefined: to none. */
  at: number | undefined;
  /** The agent that it was connected to last. */
  last: number;
  /** The agent's name for that connection. */
  connection: number;
  /** Its session; 0: it has none yet. */
  id: number;
  /** The highest number that it has used. */
  no: number;
  /** Oldest first. */
  asked: PendingRequest[];
  /** Where the port is that it was told to go to. */
  elsewhere: string | undefined;
  /** What it was answered, by the entries of its requests. */
  readonly told: Map<number, string>;
}

/** The clients of a scenario, by their names. */
export class Clients {
  readonly #all = new Map<string, LabClient>();
  #connections = 0;

  get all(): readonly LabClient[] {
    return [...this.#all.values()];
  }

  get(name: string): LabClient | undefined {
    return this.#all.get(name);
  }

  /** The client with a connection to this agent, a new one if it had none there. */
  at(name: string, agent: number): LabClient {
    const known = this.#all.get(name);
    if (known?.at === agent) return known;
    const connection = ++this.#connections;
    const fresh = { at: agent, last: agent, connection, elsewhere: undefined };
    const client = known ?? { ...fresh, name, id: 0, no: 0, asked: [], told: new Map() };
    Object.assign(client, fresh);
    for (const asked of client.asked) asked.sent = false;
    this.#all.set(name, client);
    return client;
  }

  on(agent: number, connection: number): LabClient | undefined {
    return this.all.find((one) => one.at === agent && one.connection === connection);
  }

  /** All connections to an agent are gone. */
  lose(agent: number): void {
    for (const one of this.#all.values()) if (one.at === agent) one.at = undefined;
  }

  /** The client has closed its connection: it wants nothing any more. */
  close(client: LabClient): void {
    client.at = undefined;
    client.asked = [];
  }

  asks(client: LabClient, no: number, value: string): void {
    client.no = Math.max(client.no, no);
    const again = client.asked.find((one) => one.no === no);
    if (again === undefined) client.asked.push({ no, value, sent: true });
    else again.sent = true;
  }

  hears(agent: number, connection: number, message: ClientReply): void {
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
        if (message.read !== true) client.told.set(message.entry, textOf(message.value));
        client.asked = client.asked.filter(({ no }) => no !== message.request.no);
        return;
      case MessageType.Error:
        return refused(client, message.request.no, message.error);
      default:
        return;
    }
  }
}

/** Whoever asks again with the same number finds out what has become of it. */
function refused(client: LabClient, no: number, error: string): void {
  const asked = client.asked.find((one) => one.no === no);
  if (asked === undefined) return;
  if (AGAIN.some((code) => error.startsWith(`${code}:`))) asked.sent = false;
  else client.asked = client.asked.filter((one) => one !== asked);
}
