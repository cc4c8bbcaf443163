import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from 'node:tls';
import type { Address } from '../../src/core/types/address.js';
import { authorityCertificate } from '../../src/keys/certificate.js';
import { callAgent, type AuthenticatedAgent } from '../../src/keys/handshake.js';
import type { Keyring } from '../../src/keys/keyring.js';
import type { Role } from '../../src/keys/roles.js';
import { makeToken } from '../../src/keys/token.js';
import type { AuthConfig } from '../../src/net/common/auth-config.js';
import { newKeyring } from '../keys/support.js';
import { Inbox, within } from './support.js';

/** A guard that a test can change, and what it was told. */
export interface TestGuard extends AuthConfig {
  keyring: Keyring;
  names: string[];
  plain: 'local' | 'all';
  anonymous: Role | undefined;
  time_ms: number;
  readonly seals: Inbox<AuthenticatedAgent>;
  /** What is otherwise done every ten seconds. */
  readonly look: () => void;
}

/** Member 1, which knows member 2. */
export function testGuard(changes: Partial<TestGuard> = {}): TestGuard {
  const seals = new Inbox<AuthenticatedAgent>('seals');
  const looks = new Set<() => void>();
  const guard: TestGuard = {
    keyring: newKeyring(),
    isPeer: (name) => name === '2',
    isSelf: (name) => name === '1',
    onSeal: (proven) => seals.push(proven),
    names: [],
    plain: 'local',
    anonymous: undefined,
    time_ms: Date.UTC(2027, 0),
    now_ms: () => guard.time_ms,
    every: (look) => {
      looks.add(look);
      return () => looks.delete(look);
    },
    seals,
    look: () => {
      for (const look of looks) look();
    },
    ...changes,
  };
  return guard;
}

export function tokenFor(guard: AuthConfig, role: Role, name = 'billing', ends_s = 0): string {
  return makeToken(guard.keyring, { name, role, ends_s });
}

/** Somebody who says lines and hears lines. */
export interface Speaker<Kind extends Socket = Socket> {
  readonly socket: Kind;
  readonly lines: Inbox<Record<string, unknown>>;
  readonly closed: Promise<unknown>;
  readonly say: (...messages: readonly object[]) => void;
  /** Says this, and gives back what comes next. */
  readonly ask: (message: object) => Promise<Record<string, unknown>>;
}

export function speaker<Kind extends Socket>(socket: Kind): Speaker<Kind> {
  const lines = new Inbox<Record<string, unknown>>('lines');
  let rest = '';
  socket.on('error', () => undefined);
  const closed = within(once(socket, 'close'), 'the end of a connection', 30_000);
  closed.catch(() => undefined);
  socket.on('data', (chunk: Buffer) => {
    const parts = (rest + chunk.toString()).split('\n');
    rest = parts.pop() ?? '';
    for (const part of parts) lines.push(JSON.parse(part) as Record<string, unknown>);
  });
  const say: Speaker['say'] = (...messages) =>
    void socket.write(messages.map((message) => `${JSON.stringify(message)}\n`).join(''));
  const ask: Speaker['ask'] = (message) => {
    say(message);
    return lines.next();
  };
  return { socket, lines, closed, say, ask };
}

/** The ways to a port. */
export interface Callers {
  readonly plain: (to: Address) => Promise<Speaker>;
  readonly tls: (to: Address, guard: AuthConfig, options?: ConnectionOptions) => Promise<Speaker<TLSSocket>>;
  readonly agent: (to: Address, guard: AuthConfig, purpose?: string) => Promise<Speaker>;
  readonly tcp: (to: Address) => Promise<Socket>;
}

/** What was connected is gone after each test. */
export function useCallers(): Callers {
  const sockets: Socket[] = [];
  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.destroy();
  });
  const tcp = async ({ address, port }: Address): Promise<Socket> => {
    const socket = connectTcp({ host: address, port: Number(port) });
    socket.on('error', () => undefined);
    sockets.push(socket);
    await once(socket, 'connect');
    return socket;
  };
  return {
    tcp,
    plain: async (to) => speaker(await tcp(to)),
    tls: async (to, { keyring }, options = {}) => {
      const ca = keyring.keys.map(authorityCertificate);
      const socket = connectTls({
        host: to.address,
        port: Number(to.port),
        ca,
        servername: 'paxosd',
        ...options,
      });
      sockets.push(socket);
      await once(socket, 'secureConnect');
      return speaker(socket);
    },
    agent: async (to, { keyring }, purpose = 'talk') => {
      const [key] = keyring.keys;
      const { socket } = await callAgent(await tcp(to), { key, from: '2', to: '1', purpose });
      return speaker(socket);
    },
  };
}

/** Until it is called back, whoever connects to a server of this process seems to come from another machine. */
export function fromAfar(): () => void {
  const accepted = (event: unknown): void => {
    Object.defineProperty((event as { socket: Socket }).socket, 'remoteAddress', { value: '10.0.0.9' });
  };
  subscribe('net.server.socket', accepted);
  return () => void unsubscribe('net.server.socket', accepted);
}
