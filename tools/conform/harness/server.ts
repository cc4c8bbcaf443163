import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { freePorts, LOOPBACK } from './ports.js';

/** A loopback TCP listener that can be stopped together with all its connections. */
export class Listener {
  readonly port: number;
  #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #take: (socket: Socket) => void;

  private constructor(server: Server, port: number, take: (socket: Socket) => void) {
    this.#server = server;
    this.port = port;
    this.#take = take;
    this.#serve();
  }

  /**
   * The default port is not an ephemeral one. The kernel would assign that of a stopped listener to the next, and
   * the program of one check would then reconnect to the mock node of another.
   */
  static async open(take: (socket: Socket) => void, given_port?: number): Promise<Listener> {
    const [port = 0] = given_port === undefined ? await freePorts(1) : [given_port];
    return new Listener(await listen(port), port, take);
  }

  #serve(): void {
    this.#server.on('connection', (socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
      this.#take(socket);
    });
  }

  /** Stops listening and destroys the open connections. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server, 'close');
  }
}

async function listen(port: number): Promise<Server> {
  const server = createServer({ allowHalfOpen: true });
  server.listen(port, LOOPBACK);
  await once(server, 'listening');
  return server;
}
