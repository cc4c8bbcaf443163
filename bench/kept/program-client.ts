import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { LOOPBACK } from '../paths.js';
import { BenchError, until } from '../wait.js';

/** Also covers a start after a failover. */
const START_TIMEOUT_MS = 30_000;
const RETRY_MS = 5;

const OK = 'HTTP/1.1 200';

/** Far longer than any request of the benchmark. */
const ANSWER_TIMEOUT_MS = 600_000;

/**
 * A client of `program.py` with one connection and one request at a time. It shares the CPUs with the system
 * under test, so it does not parse HTTP and relies on the program writing each response in one piece.
 */
export class ProgramClient {
  readonly #socket: Socket;
  #waiting: { readonly resolve: () => void; readonly reject: (error: Error) => void } | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setTimeout(ANSWER_TIMEOUT_MS, () => socket.destroy());
    socket.on('data', (response: Buffer) => {
      if (response.toString('latin1', 0, OK.length) === OK) this.#waiting?.resolve();
      else {
        this.#waiting?.reject(new BenchError(`unexpected response: ${response.toString('latin1', 0, 80)}`));
      }
    });
    socket.on('error', () => undefined);
    socket.on('close', () => this.#waiting?.reject(new BenchError('the connection to the program broke')));
  }

  /** Retries until the program responds on this port. */
  static open(port: number, timeout_ms = START_TIMEOUT_MS, host = LOOPBACK): Promise<ProgramClient> {
    const attempt = async (): Promise<ProgramClient | undefined> => {
      const socket = connect({ host, port, noDelay: true });
      const visitor = new ProgramClient(socket);
      try {
        await once(socket, 'connect');
        await visitor.ask('read');
        return visitor;
      } catch {
        socket.destroy();
        return undefined;
      }
    };
    return until(`the program at port ${port}`, timeout_ms, attempt, RETRY_MS);
  }

  /** Resolves with the latency in milliseconds. */
  async ask(path: string): Promise<number> {
    if (this.#socket.destroyed) throw new BenchError('the connection to the program broke');
    const from_ms = performance.now();
    await new Promise<void>((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#socket.write(`${path === 'read' ? 'GET' : 'POST'} /${path} HTTP/1.1\r\nHost: bench\r\n\r\n`);
    });
    return performance.now() - from_ms;
  }

  close(): void {
    this.#socket.destroy();
  }
}
