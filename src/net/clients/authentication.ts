import type { Socket } from 'node:net';
import { readAddress } from '../../core/types/address.js';
import { everyTenSeconds } from '../../keys/file-watch.js';
import type { AuthenticatedAgent } from '../../keys/handshake.js';
import { Access, OVER_TLS } from '../common/access.js';
import { AuthListener, type IncomingConnection } from '../common/auth-listener.js';
import type { AuthConfig } from '../common/auth-config.js';
import { isLocal, plainHost } from '../common/hosts.js';
import type { Log } from '../../common/logging.js';
import type { EvictionReason } from '../common/unauthenticated-connections.js';
import type { ClientConnection, ClientRefusal, ConnectionContext } from './client-connection.js';
import type { ConnectionCounts } from './listener-options.js';
import { PreAuthBudget, PreAuthShare } from './pre-auth-budget.js';

/** The listener operations that authentication needs. */
export interface ConnectionAcceptor {
  readonly connect: (
    socket: Socket,
    known: Pick<ConnectionContext, 'access' | 'pre_auth' | 'onAuthenticated'>,
  ) => ClientConnection;
  /**
   * Assigns a slot to an authenticated client. On false, none was free and the client has received an error.
   */
  readonly claimSlot: (connection: ClientConnection, is_peer: boolean) => boolean;
  /** Whether a peer runs on this host. */
  readonly isPeerHost: (host: string) => boolean;
  readonly onRefused: (code: ClientRefusal) => void;
  /** Returns all connections that have a slot. */
  readonly authenticated: () => Iterable<ClientConnection>;
}

export interface AuthenticationOptions extends ConnectionAcceptor {
  readonly guard: AuthConfig;
  readonly max_unauthenticated: number;
  readonly log: Log;
}

/** Maximum number of hosts listed in the status. Others appear once these are fixed. */
const MAX_HOSTS = 16;

/** The code that is counted when an unauthenticated connection is evicted. */
const EVICTION_CODES: Readonly<Record<EvictionReason | 'no-agent', ClientRefusal>> = {
  silent: 'idle',
  crowded: 'too-many-connections',
  'no-agent': 'not-allowed',
};

/** Tracks connections until they authenticate, and periodically revalidates their credentials. */
export class Authentication {
  readonly #options: AuthenticationOptions;
  readonly #listener: AuthListener;
  readonly #unauthenticated = new Set<ClientConnection>();
  readonly #budget = new PreAuthBudget();
  readonly #stopRechecking: () => void;

  constructor(options: AuthenticationOptions) {
    const { guard, max_unauthenticated, log, onRefused } = options;
    this.#options = options;
    this.#listener = new AuthListener({
      guard,
      max_unauthenticated,
      onConnection: (incoming) => this.#onConnection(incoming),
      onAgent: (incoming, agent) => this.#onAgent(incoming, agent),
      onPutOut: (why) => {
        log('debug', `stranger-${why}`, 'closed a connection that did not authenticate');
        onRefused(EVICTION_CODES[why]);
      },
    });
    this.#stopRechecking = (guard.every ?? everyTenSeconds)(() => this.recheck());
  }

  /** Connections that have not authenticated yet. */
  get unauthenticated(): ReadonlySet<ClientConnection> {
    return this.#unauthenticated;
  }

  enter(socket: Socket): void {
    this.#listener.enter(socket);
  }

  /** Admits a connection that does not leave this process, and is therefore as private as an encrypted one. */
  enterLocally(socket: Socket): void {
    this.#onConnection({ socket, is_plain: false, know: () => undefined });
  }

  /** Forgets a closed connection. */
  leave(connection: ClientConnection): void {
    this.#unauthenticated.delete(connection);
  }

  get connection_counts(): ConnectionCounts {
    const keys = new Map<string, number>();
    const plain = new Set<string>();
    const anonymous = new Set<string>();
    for (const { access, remote } of this.#options.authenticated()) {
      if (access === undefined) continue;
      const { key_name, is_plain } = access;
      if (key_name !== undefined) keys.set(key_name, (keys.get(key_name) ?? 0) + 1);
      if (key_name === undefined) anonymous.add(hostOf(remote));
      if (is_plain) plain.add(hostOf(remote));
    }
    return {
      unauthenticated: this.#listener.unauthenticated,
      keys: Object.fromEntries(keys),
      plain: [...plain].slice(0, MAX_HOSTS),
      anonymous: [...anonymous].slice(0, MAX_HOSTS),
    };
  }

  /** Closes connections whose credentials are no longer valid. */
  recheck(): void {
    for (const connection of [...this.#options.authenticated()]) connection.recheck();
  }

  /** Stops accepting connections. The listener closes those that have a slot. */
  close(): void {
    this.#stopRechecking();
    this.#listener.close();
  }

  #onConnection({ socket, is_plain, know }: Pick<IncomingConnection, 'socket' | 'is_plain' | 'know'>): void {
    const { guard, connect, claimSlot, isPeerHost } = this.#options;
    const is_far = is_plain && !isLocal(socket);
    const host = plainHost(socket.remoteAddress ?? '');
    const may_be_peer = is_plain && guard.plain === 'all' && isPeerHost(host);
    const access = new Access(guard, { is_plain, may_be_peer });
    const connection = connect(socket, {
      access,
      pre_auth: new PreAuthShare(this.#budget),
      onAuthenticated: (one) => {
        know();
        this.#unauthenticated.delete(one);
        return claimSlot(one, access.is_peer);
      },
    });
    this.#unauthenticated.add(connection);
    if (!is_far || guard.plain === 'all') return;
    connection.refuse('not-allowed', OVER_TLS);
    connection.close();
  }

  #onAgent({ socket }: IncomingConnection, { call, seal }: AuthenticatedAgent): void {
    const { guard, connect, claimSlot } = this.#options;
    const agent = { name: call.from, key_name: seal.key_name };
    claimSlot(connect(socket, { access: new Access(guard, { agent }) }), true);
  }
}

function hostOf(remote: string): string {
  return readAddress(remote)?.address ?? remote;
}
