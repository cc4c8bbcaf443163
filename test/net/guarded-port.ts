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

/** A mutable `AuthConfig` that records the seal connections that it receives. */
export interface TestGuard extends AuthConfig {
  keyring: Keyring;
  names: string[];
  plain: 'local' | 'all';
  anonymous: Role | undefined;
  time_ms: number;
  readonly seals: Inbox<AuthenticatedAgent>;
  /** Runs the periodic checks, which a node runs every ten seconds. */
  readonly poll: () => void;
}

/** Returns the configuration of member 1, whose only peer is member 2. */
export function testGuard(changes: Partial<TestGuard> = {}): TestGuard {
  const seals = new Inbox<AuthenticatedAgent>('seals');
  const polls = new Set<() => void>();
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
    every: (poll) => {
      polls.add(poll);
      return () => polls.delete(poll);
    },
    seals,
    poll: () => {
      for (const poll of polls) poll();
    },
    ...changes,
  };
  return guard;
}

export function tokenFor(guard: AuthConfig, role: Role, name = 'billing', ends_s = 0): string {
  return makeToken(guard.keyring, { name, role, ends_s });
}

/** A client that sends and receives JSON lines. */
export interface LineClient<Kind extends Socket = Socket> {
  readonly socket: Kind;
  readonly lines: Inbox<Record<string, unknown>>;
  readonly closed: Promise<unknown>;
  readonly send: (...messages: readonly object[]) => void;
  /** Sends the message and returns the next line received. */
  readonly request: (message: object) => Promise<Record<string, unknown>>;
}

export function lineClient<Kind extends Socket>(socket: Kind): LineClient<Kind> {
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
  const send: LineClient['send'] = (...messages) =>
    void socket.write(messages.map((message) => `${JSON.stringify(message)}\n`).join(''));
  const request: LineClient['request'] = (message) => {
    send(message);
    return lines.next();
  };
  return { socket, lines, closed, send, request };
}

/** Functions that connect to a port with each protocol. */
export interface Callers {
  readonly plain: (to: Address) => Promise<LineClient>;
  readonly tls: (
    to: Address,
    guard: AuthConfig,
    options?: ConnectionOptions,
  ) => Promise<LineClient<TLSSocket>>;
  readonly agent: (to: Address, guard: AuthConfig, purpose?: string) => Promise<LineClient>;
  readonly tcp: (to: Address) => Promise<Socket>;
}

/** Closes all connections after each test. */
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
    plain: async (to) => lineClient(await tcp(to)),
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
      return lineClient(socket);
    },
    agent: async (to, { keyring }, purpose = 'talk') => {
      const [key] = keyring.keys;
      const { socket } = await callAgent(await tcp(to), { key, from: '2', to: '1', purpose });
      return lineClient(socket);
    },
  };
}

/** Makes every connection accepted by this process appear remote, until the returned function is called. */
export function fakeRemoteAddress(): () => void {
  const accepted = (event: unknown): void => {
    Object.defineProperty((event as { socket: Socket }).socket, 'remoteAddress', { value: '10.0.0.9' });
  };
  subscribe('net.server.socket', accepted);
  return () => void unsubscribe('net.server.socket', accepted);
}
