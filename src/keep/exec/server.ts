/**
 * Accepts `paxosd exec` on a Unix socket in the data directory, with one `ExecSession` for each connection.
 * This is the only way in which a command reaches a running node: none is ever taken from the log or the
 * network. The mode of the socket's directory is the only access control, so it is set before the socket is
 * created.
 */
import { once } from 'node:events';
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { describeError } from '../../common/errors.js';
import { openSocketPath, send, socketDirectory } from './protocol.js';
import { ExecSession, type ExecHost } from './session.js';

const MAX_COMMANDS = 16;

const OWNER_ONLY = 0o700;

export class ExecServer {
  readonly #host: ExecHost;
  readonly #sessions = new Map<Socket, ExecSession>();
  #close: (() => void) | undefined;

  constructor(host: ExecHost) {
    this.#host = host;
  }

  /**
   * The caller holds the lock on `data_dir`, so an existing socket is stale. A failure only disables `exec`.
   */
  async listen(data_dir: string): Promise<void> {
    const directory = socketDirectory(data_dir);
    try {
      mkdirSync(directory, { recursive: true, mode: OWNER_ONLY });
      chmodSync(directory, OWNER_ONLY);
      const { path, close } = openSocketPath(data_dir);
      const server = createServer((socket) => this.#accept(socket)).on('error', () => undefined);
      this.#close = () => server.close(close);
      rmSync(path, { force: true });
      await once(server.listen(path), 'listening');
    } catch (error) {
      const text =
        `"paxosd exec" is unavailable: cannot create a socket in ${directory} (${describeError(error)}). ` +
        'Under systemd, allow AF_UNIX';
      this.#host.log('warn', 'keep-exec', text);
    }
  }

  #accept(socket: Socket): void {
    if (this.#sessions.size >= MAX_COMMANDS) {
      const text = `${MAX_COMMANDS} commands are already running on this node. Wait for one to finish`;
      socket.on('error', () => undefined);
      send(socket, { type: 'refused', text });
      socket.resume().end();
      return;
    }
    this.#sessions.set(socket, new ExecSession(socket, this.#host));
    socket.once('close', () => this.#sessions.delete(socket));
  }

  /** Whether a command is running, or waits for its writes to be replicated. */
  get is_busy(): boolean {
    return [...this.#sessions.values()].some(({ is_running }) => is_running);
  }

  /** Call at the end of an epoch, and before a switchover, which waits until nothing is written any more. */
  abort(): void {
    for (const session of this.#sessions.values()) session.abort();
  }

  close(): void {
    this.#close?.();
    for (const socket of this.#sessions.keys()) socket.destroySoon();
  }
}
