import { connect, type Socket } from 'node:net';
import type { TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
import type { Service } from './service.js';

/** A client's connection that was opened before a fault. */
export class OpenConnection {
  readonly #socket: Socket;
  #received = '';

  private constructor(
    private readonly service: Service,
    private readonly node: TestNode,
  ) {
    this.#socket = connect(service.portOf(node), node.address).on('error', () => undefined);
    this.#socket.setEncoding('latin1').on('data', (text: string) => (this.#received += text));
  }

  static async open(service: Service, node: TestNode): Promise<OpenConnection> {
    const connection = new OpenConnection(service, node);
    await connection.#exchange();
    return connection;
  }

  /** Sends a request that needs full packets, and waits for any response or the end of the connection. */
  async #exchange(): Promise<void> {
    const { name } = this.node;
    const body = JSON.stringify({
      op: this.service.mode === '--app' ? 'put' : 'mark',
      key: name,
      value: '.'.repeat(4_000),
    });
    this.#received = '';
    this.#socket.write(
      `POST /requests HTTP/1.1\r\nhost: ${name}\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
    );
    await eventually(
      `a response or a close from ${name}`,
      () => this.#received.includes('HTTP/1.1') || this.#socket.destroyed || undefined,
    );
  }

  /** Resolves when the connection has proved to work, or is closed at the client and at the program. */
  async untilUsableOrClosed(healthy: TestNode): Promise<void> {
    const { service, node } = this;
    await this.#exchange();
    if (!this.#socket.destroyed || service.mode === '--app') return;
    const isClosed = async (): Promise<true | undefined> =>
      (await service.request(healthy, { op: 'is-open', key: node.name })).body === '{"ok":false}' ||
      undefined;
    await eventually(`the program's end of the connection through ${node.name} to close`, isClosed, {
      poll_ms: 250,
    });
  }
}
