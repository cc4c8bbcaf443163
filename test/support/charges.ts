import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { freePorts, LOOPBACK } from './cluster-ports.js';

/** A point in the handling of a request: before the charge, or after it but before the response. */
export type Moment = 'before' | 'after';

/** A payment service that charges once per Idempotency-Key, even if responses are lost. */
export class Charges {
  /** The charged orders by key. */
  readonly charged = new Map<string, string>();
  /** The number of requests per key. */
  readonly tries = new Map<string, number>();
  /** Awaited at each `Moment` of a request. */
  onMoment: (moment: Moment, order: string) => void | Promise<void> = () => undefined;
  readonly #server: Server;

  private constructor() {
    this.#server = createServer((request, response) => {
      response.on('error', () => undefined);
      void text(request).then(
        (order) => this.#charge(String(request.headers['idempotency-key']), order, response),
        () => undefined, // the client has disconnected
      );
    });
  }

  static async open(): Promise<Charges> {
    const charges = new Charges();
    const [port] = await freePorts(1);
    charges.#server.listen(port, LOOPBACK);
    await once(charges.#server, 'listening');
    return charges;
  }

  get url(): string {
    return `http://${LOOPBACK}:${(this.#server.address() as AddressInfo).port}/charges`;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  async #charge(key: string, order: string, response: ServerResponse): Promise<void> {
    this.tries.set(key, (this.tries.get(key) ?? 0) + 1);
    await this.onMoment('before', order);
    if (!this.charged.has(key)) this.charged.set(key, order);
    await this.onMoment('after', order);
    response.end(`charged ${order}`);
  }
}
