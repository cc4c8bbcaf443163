import { expect } from 'chai';
import { readdirSync, readFileSync } from 'node:fs';
import { entry } from '../../src/core/types/ids.js';
import { MESSAGE_NAMES, MessageType } from '../../src/core/types/message.js';
import type { Role } from '../../src/keys/roles.js';
import type { ClientListener, ListenerOptions } from '../../src/net/clients/client-listener.js';
import { NO_REQUEST } from '../../src/core/types/decree.js';
import { schemaFileOf } from '../project/schema/files.js';
import { urlOf } from '../support/project.js';
import { tokenFor, type Callers, type LineClient, type TestGuard } from './guarded-port.js';

/** A listener that acknowledges each message that it receives. */
export interface Port {
  readonly listener: ClientListener;
  readonly guard: TestGuard;
  readonly received: MessageType[];
}

/** Opens a port. `changes` override fields of its `TestGuard`. */
export type OpenPort = (changes?: Partial<TestGuard>, options?: Partial<ListenerOptions>) => Promise<Port>;

/** A test of a port, given functions to open it and to connect to it. */
export type PortGuard = (open: OpenPort, call: Callers) => Promise<void>;

type Permission = readonly [message: object, ...roles: readonly Role[]];

const ALL = ['read', 'write', 'app', 'operate'] as const;
const READ = { type: 7, request: { no: 1, value: 'x' }, read: true };

/** The client messages and the roles that may send each (spec.md, "Tokens"). All other types are forbidden. */
const PERMISSIONS: readonly Permission[] = [
  [{ type: 7, request: { noset: true }, entry: 3 }, 'write', 'operate'],
  [READ, ...ALL],
  [{ type: 7, request: { noset: true }, members: 'list' }, ...ALL],
  [{ type: 7, request: { noset: true }, members: 'remove 2' }, 'operate'],
  [{ type: 7, request: { id: 65537, no: 1 }, value: 'x' }, 'write', 'operate'],
  [{ type: 11 }, 'write', 'operate'],
  [{ type: 13 }, 'app', 'operate'],
  [{ type: 14, entry: 3, value: 'x' }, 'app', 'operate'],
  [{ type: 15 }, 'operate'],
];

/** An example of each type that only nodes send. */
const NEVER: readonly object[] = MESSAGE_NAMES.filter((name) => {
  const type = MessageType[name];
  return type !== MessageType.Empty && !PERMISSIONS.some(([message]) => (message as Typed).type === type);
}).map((name) => {
  const directory = urlOf(`schema/examples/${schemaFileOf(name).replace('.json', '')}/valid/`);
  const [file = ''] = readdirSync(directory).sort();
  return JSON.parse(readFileSync(new URL(file, directory), 'utf8')) as object;
});

/** Causes an Error for every role, which marks the end of the responses to the previous message. */
const MARK = { type: 99 };

/** Returns the responses to a message: the acknowledgement, an error code, or none. */
async function responsesTo({ send, lines }: LineClient, message: object): Promise<string[]> {
  send(message, MARK);
  const responses: string[] = [];
  for (;;) {
    const { value, error } = (await lines.next()) as { value?: string; error?: string };
    const label = value ?? error?.split(':')[0] ?? '?';
    if (label === 'malformed') return responses;
    responses.push(label);
    if (label === 'too-many-connections') return responses;
  }
}

/** Sends each message type with each role and without a token. */
export const everyTypeByEveryRole: PortGuard = async (open, call) => {
  const { listener, guard, received } = await open();
  expect(NEVER).to.have.length(MESSAGE_NAMES.length - 6);
  for (const transport of ['plain', 'tls'] as const) {
    for (const role of [undefined, ...ALL]) {
      const caller = await call[transport](listener.address, guard);
      const request = async (message: object, is_accepted: boolean): Promise<void> => {
        received.length = 0;
        // An unauthenticated connection is closed after a few errors, so each message gets a new one.
        const one = role === undefined ? await call[transport](listener.address, guard) : caller;
        const label = `${transport}, ${role}: ${JSON.stringify(message)}`;
        expect(await responsesTo(one, message), label).to.eql([is_accepted ? 'received' : 'not-allowed']);
        expect(received, label).to.eql(is_accepted ? [(message as Typed).type] : []);
      };
      if (role !== undefined) {
        const shown = await responsesTo(caller, { ...READ, token: tokenFor(guard, role) });
        expect(shown).to.eql(['received']);
      }
      expect(await responsesTo(caller, { type: 0 })).to.eql([]);
      for (const [message, ...roles] of PERMISSIONS) {
        await request(message, role !== undefined && roles.includes(role));
      }
      for (const message of NEVER) await request(message, false);
    }
  }
};

interface Typed {
  readonly type: MessageType;
}

/** A web page makes a browser post to the port. The worst case is assumed: no token is required. */
export const webPage: PortGuard = async (open, call) => {
  const { listener, guard, received } = await open({ anonymous: 'operate' });
  const body = '{"type":11}\n{"type":7,"request":{"id":65537,"no":1},"value":"x"}\n{"type":15}\n';
  const head = `POST / HTTP/1.1\r\nContent-Type: text/plain\r\nContent-Length: ${body.length}\r\n\r\n`;
  for (const transport of ['plain', 'tls'] as const) {
    const { socket, lines, closed } = await call[transport](listener.address, guard);
    socket.write(head + body);
    expect(await lines.next())
      .to.have.property('error')
      .that.matches(/^malformed: this looks like HTTP/);
    await closed;
    expect(lines.all).to.have.length(1);
    expect(received).to.eql([]);
  }
};

/** Connections that never complete their first message. */
export const idleUnauthenticated: PortGuard = async (open, call) => {
  const { listener, guard } = await open({}, { limits: { max_connections: 4, max_strangers: 8 } });
  for (let i = 0; i < 12; i++) {
    const { socket } = await call.plain(listener.address);
    socket.write('{"type":');
  }
  for (let i = 0; i < 4; i++) {
    const client = await call.tls(listener.address, guard);
    const responses = await responsesTo(client, { ...READ, token: tokenFor(guard, 'read') });
    expect(responses).to.eql(['received']);
  }
  expect([listener.connections, listener.is_full]).to.eql([4, true]);
};

/** A token is revoked while its clients are connected. */
export const revokedMeanwhile: PortGuard = async (open, call) => {
  const { listener, guard, received } = await open();
  const [idle, busy, other] = [
    await call.tls(listener.address, guard),
    await call.plain(listener.address),
    await call.plain(listener.address),
  ];
  for (const [one, name] of [
    [idle, 'billing'],
    [busy, 'billing'],
    [other, 'shop'],
  ] as const) {
    expect(await responsesTo(one, { ...READ, token: tokenFor(guard, 'read', name) })).to.eql(['received']);
  }
  received.length = 0;
  guard.keyring = { ...guard.keyring, revoked: new Set(['billing']) };
  busy.send(READ);
  expect(await busy.lines.next()).to.have.property(
    'error',
    'not-allowed: the token of "billing" was revoked',
  );
  guard.poll();
  expect(await idle.lines.next())
    .to.have.property('error')
    .that.matches(/was revoked$/);
  await Promise.all([busy.closed, idle.closed]);
  expect(received).to.eql([]);
  expect(await responsesTo(other, READ)).to.eql(['received']);
};

export const ACKNOWLEDGEMENT = {
  type: MessageType.ClientResponse,
  request: NO_REQUEST,
  entry: entry(0),
  value: 'received',
};
