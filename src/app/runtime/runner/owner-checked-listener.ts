import type { ConnectionId } from '../../../core/types/ids.js';
import type { ClientConnection, ConnectionHandlers } from '../../../net/clients/client-connection.js';
import type { Log } from '../../../common/logging.js';
import { openAppListener, type AppListener, type OpenAppListener } from './app-run.js';
import { ANY_USER, ownerOf, userNumber } from '../../../process/owner.js';

/** Always allowed, because root can do anything on this machine anyway. */
const ROOT = 0;

/**
 * A private listener that accepts only processes of the node's user, root or `app_user`. Any other local user
 * could connect before the application and respond in its place. No message is processed until the
 * connection's owner is known.
 */
export function openOwnerCheckedListener(app_user?: string, find: typeof ownerOf = ownerOf): OpenAppListener {
  if (app_user === ANY_USER) return openAppListener;
  return async (handlers, log) => {
    const own = app_user === undefined ? undefined : await userNumber(app_user);
    const users = [ROOT, process.getuid?.(), own];
    const whyNot = async (port: number): Promise<string | undefined> => {
      const owner = await find(port, Number(listener.address.port));
      if (owner === undefined) return 'the process disconnected before it could be identified';
      return users.includes(owner) ? undefined : `the process belongs to user ${owner}`;
    };
    const owner_check = new OwnerCheck(handlers, log, whyNot);
    const listener: AppListener = await openAppListener(owner_check.handlers, log);
    return listener;
  };
}

class OwnerCheck {
  readonly handlers: ConnectionHandlers;
  /** Messages held back while the owner is looked up; undefined once the connection is accepted. */
  readonly #waiting = new Map<ConnectionId, (() => void)[] | undefined>();

  constructor(
    inner: ConnectionHandlers,
    private readonly log: Log,
    /** Why the process that connected from this port is rejected; undefined if it is accepted. */
    private readonly whyNot: (port: number) => Promise<string | undefined>,
  ) {
    this.handlers = {
      ...inner,
      onMessage: (connection, message) => this.#hold(connection, () => inner.onMessage(connection, message)),
      onEnded: (connection) => this.#hold(connection, () => inner.onEnded(connection)),
      onEmpty: (connection) => this.#hold(connection, () => inner.onEmpty?.(connection)),
      onClosed: (connection) => {
        this.#waiting.delete(connection.id);
        inner.onClosed(connection);
      },
    };
  }

  #hold(connection: ClientConnection, handle: () => void): void {
    const { id } = connection;
    if (!this.#waiting.has(id)) {
      this.#waiting.set(id, []);
      void this.#check(connection);
    }
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) handle();
    else waiting.push(handle);
  }

  async #check(connection: ClientConnection): Promise<void> {
    const port = Number(/:(\d+)$/.exec(connection.remote)?.[1]);
    const refusal = await this.whyNot(port).catch(
      (error: unknown) =>
        `cannot determine the owner of the process: ${String(error)}. ` +
        `If every local user is trusted, start the node with --app-user ${ANY_USER}`,
    );
    const waiting = this.#waiting.get(connection.id);
    if (waiting === undefined) return;
    if (refusal !== undefined) {
      this.log('warn', 'foreign-app', `rejected a connection to the application port: ${refusal}`);
      connection.refuse('not-allowed', 'this port is reserved for the application that the node started');
      connection.close();
      return;
    }
    this.#waiting.set(connection.id, undefined);
    for (const handle of waiting) handle();
  }
}
