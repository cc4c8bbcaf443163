import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';

export const LOOPBACK = '127.0.0.1';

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

  /** `port` 0 selects any free port. */
  static async open(take: (socket: Socket) => void, port = 0): Promise<Listener> {
    const server = await listen(port);
    const address = server.address();
    return new Listener(server, typeof address === 'object' ? (address?.port ?? port) : port, take);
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
