import { NO_REQUEST } from '../../../core/types/decree.js';
import type { ClientReply } from '../../../core/types/effect.js';
import { clientId, entry, requestNumber } from '../../../core/types/ids.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../../../core/types/message.js';
import { rawValue, textOf } from '../../../core/types/value.js';
import type { Driver } from '../../../driver/driver.js';
import type { ClientPort } from '../../../driver/ports.js';
import { newConnectionId } from '../../../net/clients/client-listener.js';

export type InProcessDriver = Pick<Driver, 'dispatchClient' | 'clientClosed' | 'disk_is_behind'>;

/** A session and its next request number. */
export interface Session {
  readonly id: number;
  readonly no: number;
}

/**
 * A client inside the leader process, whose requests bypass sockets and parsing. It is a fast path for a
 * session that a regular client has opened: it closes on the first reply that is not a response and leaves
 * recovery to a regular client.
 */
export class InProcessClient {
  readonly #driver: InProcessDriver;
  readonly #port: ClientPort;
  readonly #id: number;
  #no: number;
  /** Pending requests, by request number. */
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

  /**
   * Sends a write, or a read if `read` is set, and resolves to the response. Resolves to undefined on
   * failure, in which case a write may still be logged.
   */
  submit(text: string, read: boolean): Promise<string | undefined> {
    // Fall back to a regular client, whose socket provides backpressure until the disk catches up.
    if (this.#driver.disk_is_behind) this.close();
    if (!this.#is_open) return Promise.resolve(undefined);
    const request = { id: clientId(this.#id), no: requestNumber(this.#no++), noset: false };
    const message = { type: MessageType.ClientRequest, request, entry: entry(0), value: rawValue(text) };
    return new Promise((resolve) => {
      this.#waiting.set(request.no, resolve);
      this.#send(read ? { read, ...message } : message);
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
