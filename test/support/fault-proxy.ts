import { once } from 'node:events';
import { createServer, request, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

import { freePorts, LOOPBACK } from './cluster-ports.js';

export interface ProxiedRequest {
  readonly method: string;
  /** The path and the query. */
  readonly url: string;
  readonly headers: IncomingMessage['headers'];
}

export type Fault =
  /** Closes the connection without forwarding the request. */
  | 'drop-request'
  /** Forwards the request, then closes the connection without a response. */
  | 'drop-response'
  /** Sends half of the response body, then closes the connection. */
  | 'truncate'
  /** Neither forwards nor responds. */
  | 'hang'
  /** Returns an S3 error without forwarding the request. */
  | { readonly status: number; readonly code: string };

/** An HTTP proxy on loopback that delays, drops and truncates requests to a local S3 server. */
export class FaultProxy {
  /** Chooses the fault of each request. A promise delays the request, even past the client's deadline. */
  fault: (request: ProxiedRequest) => Fault | undefined | Promise<Fault | undefined> = () => undefined;
  readonly requests: ProxiedRequest[] = [];
  readonly #server: Server;

  private constructor(private readonly target_port: number) {
    this.#server = createServer((incoming, outgoing) => {
      this.#handle(incoming, outgoing).catch(() => outgoing.destroy());
    });
  }

  static async start(target_port: number): Promise<FaultProxy> {
    const proxy = new FaultProxy(target_port);
    const [port] = await freePorts(1);
    await once(proxy.#server.listen(port, LOOPBACK), 'listening');
    return proxy;
  }

  get endpoint(): string {
    return `http://${LOOPBACK}:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    this.#server.closeAllConnections();
    await closed;
  }

  async #handle(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method = '', url = '', headers } = incoming;
    const sent = await buffer(incoming);
    this.requests.push({ method, url, headers });
    const fault = await this.fault({ method, url, headers });
    if (fault === 'hang') return;
    if (fault === 'drop-request') return void outgoing.destroy();
    if (typeof fault === 'object') {
      return void outgoing.writeHead(fault.status).end(`<Error><Code>${fault.code}</Code></Error>`);
    }
    // The Host header is signed, so it is forwarded unchanged.
    const forwarded = request({
      host: LOOPBACK,
      port: this.target_port,
      method,
      path: url,
      headers,
      agent: false,
    });
    const [response] = (await once(forwarded.end(sent), 'response')) as [IncomingMessage];
    const body = await buffer(response);
    if (fault === 'drop-response') return void outgoing.destroy();
    outgoing.writeHead(response.statusCode ?? 502, response.headers);
    if (fault === 'truncate') outgoing.write(body.subarray(0, body.length >> 1), () => outgoing.destroy());
    else outgoing.end(body);
  }
}
