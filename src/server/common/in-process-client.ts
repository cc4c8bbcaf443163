import { NO_REQUEST } from '../../core/types/decree.js';
import type { ClientReply } from '../../core/types/effect.js';
import { clientId, entry, requestNumber } from '../../core/types/ids.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../../core/types/message.js';
import { rawValue, textOf } from '../../core/types/value.js';
import type { Driver } from '../../driver/driver.js';
import type { ClientPort } from '../../driver/ports.js';
import { newConnectionId } from '../../net/clients/client-listener.js';

export type InProcessDriver = Pick<Driver, 'dispatchClient' | 'clientClosed' | 'disk_is_behind'>;

/** A session, and the number of its next request. */
export interface Session {
  readonly id: number;
  readonly no: number;
}

/**
 * A client within the node that leads: its requests pass no socket, and nobody parses them. It goes on with a session that a usual client
 * has begun, and serves as long as all goes well. It ends at the first reply that is no answer, and leaves the rest to a usual client.
 */
export class InProcessClient {
  readonly #driver: InProcessDriver;
  readonly #port: ClientPort;
  readonly #id: number;
  #no: number;
  /** Who waits for an answer, by the number of the request. */
  readonly #waiting = new Map<number, (answer: string | undefined) => void>();
  #is_open = true;

  constructor(driver: InProcessDriver, { id, no }: Session) {
    this.#driver = driver;
    this.#id = id;
    this.#no = no;
    const close = (): void => this.close();
    this.#port = { id: newConnectionId(), send: (reply) => this.#onReply(reply), refuse: close, close };
    this.#send({ type: MessageType.ClientConnectRequest, request: { ...NO_REQUEST, id: clientId(id) } });
  }

  get session(): Session {
    return { id: this.#id, no: this.#no };
  }

  get is_open(): boolean {
    return this.#is_open;
  }

  /** The answer to a value, which is logged unless it is a `read`; undefined: there is none, and the value may be logged all the same. */
  ask(text: string, read: boolean): Promise<string | undefined> {
    // A usual client waits in its socket until the disk has caught up.
    if (this.#driver.disk_is_behind) this.close();
    if (!this.#is_open) return Promise.resolve(undefined);
    const request = { id: clientId(this.#id), no: requestNumber(this.#no++), noset: false };
    const message = { type: MessageType.ClientRequest, request, entry: entry(0), value: rawValue(text) };
    return new Promise((resolve) => {
      this.#waiting.set(request.no, resolve);
      this.#send(read ? { ...message, read } : message);
    });
  }

  close(): void {
    if (!this.#is_open) return;
    this.#is_open = false;
    this.#driver.clientClosed(this.#port);
    for (const resolve of this.#waiting.values()) resolve(undefined);
    this.#waiting.clear();
  }

  #send(message: ClientConnectRequest | ClientRequest): void {
    this.#driver.dispatchClient(this.#port, { type: 'client', connection: this.#port.id, message });
  }

  #onReply(reply: ClientReply): void {
    if (reply.type === MessageType.ClientConn) return;
    if (reply.type !== MessageType.ClientResponse) return this.close();
    const { no } = reply.request;
    this.#waiting.get(no)?.(textOf(reply.value));
    this.#waiting.delete(no);
  }
}
