import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { WAIT_TIMEOUT_MS, Watchers } from '../../support/process.js';

/** A connection that sends HTTP as given, so it can pipeline requests and exceed limits. */
export class HttpConnection {
  received = '';
  is_closed = false;
  readonly #watchers = new Watchers();

  private constructor(readonly socket: Socket) {
    socket.setEncoding('latin1').on('data', (text: string) => {
      this.received += text;
      this.#watchers.wake();
    });
    // A reset is one of the expected refusals.
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.is_closed = true;
      this.#watchers.wake();
    });
  }

  static async open(host: string, port: number): Promise<HttpConnection> {
    const connection = new HttpConnection(connect({ host, port, noDelay: true }));
    await once(connection.socket, 'connect');
    return connection;
  }

  /** The status codes of all responses so far. No body in these tests contains a status line. */
  get statuses(): number[] {
    return [...this.received.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, code]) => Number(code));
  }

  /** Sends `count` copies of a request at once. Returns their statuses, or fewer if the connection closes. */
  async exchange(request: string, count = 1): Promise<number[]> {
    const before = this.statuses.length;
    this.socket.write(request.repeat(count));
    await this.until(`${count} responses`, () => this.is_closed || this.statuses.length >= before + count);
    return this.statuses.slice(before);
  }

  async until(description: string, isDone: () => boolean): Promise<void> {
    const end_ms = performance.now() + WAIT_TIMEOUT_MS;
    while (!isDone()) {
      const left_ms = end_ms - performance.now();
      if (left_ms <= 0) throw new Error(`no ${description} after: ${this.received.slice(-300)}`);
      await this.#watchers.next(left_ms);
    }
  }
}

/** A request with the additional header lines `headers`. With a body, it is a POST. */
export function httpRequest(path: string, headers: readonly string[] = [], body?: string): string {
  const start = `${body === undefined ? 'GET' : 'POST'} ${path} HTTP/1.1`;
  const length = body === undefined ? [] : [`content-length: ${body.length}`];
  return [start, 'host: 127.0.0.1', ...length, ...headers, '', body ?? ''].join('\r\n');
}

/** A GET request whose head has exactly `bytes`. */
export function requestWithHead(path: string, bytes: number): string {
  const padding = bytes - httpRequest(path, ['x: ']).length;
  return httpRequest(path, [`x: ${'x'.repeat(padding)}`]);
}
