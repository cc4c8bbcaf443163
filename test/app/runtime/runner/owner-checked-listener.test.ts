import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { MessageType } from '../../../../src/core/types/message.js';
import type { AppListener } from '../../../../src/app/runtime/runner/app-run.js';
import { openOwnerCheckedListener } from '../../../../src/app/runtime/runner/owner-checked-listener.js';
import { ANY_USER, ownerIn, ownerOf, userNumber } from '../../../../src/process/owner.js';
import { Inbox } from '../../../net/support.js';
import { buildMutant, expectInTable, type SourcePatch } from '../../../support/build-mutant.js';
import { itUnless, lacksRoot } from '../../../support/skipping.js';

const noop = (): void => undefined;

/** Returns a line of /proc/net/tcp. */
const line = (local: string, remote: string, user: number, inode: number): string =>
  `   3: ${local} ${remote} 01 00000000:00000000 00:00000000 00000000  ${user}        0 ${inode} 1 0000000000000000 20 4 30 10 -1`;

describe('the owner of a loopback connection', () => {
  it("is found in the kernel's socket table, also for an IPv4-mapped IPv6 socket", () => {
    const ours = '0100007F:1F90';
    const text = [
      line(ours, '0100007F:C350', 0, 5),
      line('0100007F:C350', ours, 1000, 6),
      line('0000000000000000FFFF00000100007F:C351', '0000000000000000FFFF00000100007F:1F90', 1001, 7),
      line('0100007F:C352', ours, 0, 0),
    ].join('\n');
    expect([50_000, 50_001, 50_002, 50_003].map((port) => ownerIn(text, port, 8080))).to.deep.equal([
      1000,
      1001,
      undefined,
      undefined,
    ]);
  });

  it('is this user for a connection of this process', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const socket = connect(port, '127.0.0.1');
    const [accepted] = (await once(server, 'connection')) as [Socket];
    expect(await ownerOf(accepted.remotePort!, port)).to.equal(process.getuid?.());
    socket.destroy();
    accepted.destroy();
    server.close();
  });

  it("is accepted as the application only if it is the node's user", () => onlyOwnProcesses(right));

  it('is rejected if the connection closed before its owner could be determined', () =>
    closedImmediately(right));
});

describe('an application that runs as another user', () => {
  const OTHER_UID = 65_534;
  // The client changes its own user, because Node.js may be installed where only root can run it.
  const CLIENT = `process.setuid(${OTHER_UID}); require('node:net').connect(PORT, '127.0.0.1').on('error', () => 0).end('{"type":${MessageType.ClientApp}}\\n')`;

  for (const [app_user, expected] of [
    [String(OTHER_UID), ['message', 'ended']],
    [undefined, []],
  ] as const) {
    const title = app_user === undefined ? 'is rejected without --app-user' : 'is accepted with --app-user';
    itUnless(lacksRoot())(title, async () => {
      const events: string[] = [];
      const closed = new Inbox<unknown>('closed connections');
      const listener = await openOwnerCheckedListener(app_user)(
        {
          onMessage: () => void events.push('message'),
          onEnded: (connection) => {
            events.push('ended');
            connection.close();
          },
          onClosed: (connection) => closed.push(connection),
          onRefused: noop,
        },
        noop,
      );
      const code = CLIENT.replace('PORT', listener.address.port);
      // The process keeps its socket open until the listener closes it, so that its owner can be found.
      const other = spawn(process.execPath, ['-e', code], { stdio: 'ignore' });
      await Promise.all([once(other, 'close'), closed.next()]);
      expect(events).to.eql(expected);
      await listener.close(0);
    });
  }

  it('is resolved from a user name or a numeric id', async () => {
    const found = await Promise.all(['0', 'root', 'no-such-user-here', '-u', ''].map(userNumber));
    expect(found).to.eql([0, 0, undefined, undefined, undefined]);
  });
});

type Owning = typeof import('../../../../src/app/runtime/runner/owner-checked-listener.js') &
  typeof import('../../../../src/process/owner.js');

const right: Owning = { ANY_USER, openOwnerCheckedListener, ownerIn, ownerOf, userNumber };

/**
 * Registers as the application, and returns the listener's events and response. `find` determines the socket's owner.
 */
async function register(
  { openOwnerCheckedListener: open }: Owning,
  find: (socket: Socket, ...ports: Parameters<typeof ownerOf>) => ReturnType<typeof ownerOf>,
): Promise<{ readonly events: readonly string[]; readonly response: string }> {
  const events: string[] = [];
  const closed = new Inbox<unknown>('closed connections');
  const listener: AppListener = await open(undefined, (...ports) => find(socket, ...ports))(
    {
      onMessage: () => void events.push('message'),
      onEnded: (connection) => {
        events.push('ended');
        connection.close();
      },
      onClosed: (connection) => closed.push(connection),
      onRefused: noop,
    },
    noop,
  );
  const socket: Socket = connect(Number(listener.address.port), '127.0.0.1');
  let response = '';
  socket.on('data', (chunk) => (response += String(chunk))).on('error', noop);
  socket.end(`{"type":${MessageType.ClientApp}}\n`);
  await closed.next();
  await listener.close(0);
  return { events, response };
}

type Detector = (owning: Owning) => Promise<void>;

const onlyOwnProcesses: Detector = async (owning) => {
  const own = await register(owning, () => Promise.resolve(process.getuid?.()));
  expect(own).to.eql({ events: ['message', 'ended'], response: '' });
  const other = await register(owning, () => Promise.resolve(54_321));
  expect(other.events).to.eql([]);
  expect(other.response).to.match(/not-allowed/);
  const unknown = await register(owning, () => Promise.reject(new Error('no /proc')));
  expect(unknown.events).to.eql([]);
  expect(unknown.response).to.match(/not-allowed/);
};

/** The kernel lists a closed connection as owned by root. */
const closedImmediately: Detector = async (owning) => {
  const { events } = await register(owning, async (socket, ...ports) => {
    const over = once(socket, 'close');
    socket.destroy();
    await over;
    return owning.ownerOf(...ports);
  });
  expect(events).to.eql([]);
};

/** Each mutant removes one check of the application port. tools/mutants/README.md lists them. */
const MUTANTS: Readonly<
  Record<string, { readonly guard: Detector; readonly changes: readonly SourcePatch[] }>
> = {
  owner_unchecked: {
    guard: onlyOwnProcesses,
    changes: [['`the process belongs to user ${owner}`', 'undefined']],
  },
  inode_unchecked: { guard: closedImmediately, changes: [["is_it && inode !== '0'", 'is_it']] },
};

describe('the owner of a loopback connection, mutants', () => {
  for (const [name, { guard, changes }] of Object.entries(MUTANTS)) {
    it(`detects ${name}`, async () => {
      const mutated = await buildMutant<Owning>(
        ['app/runtime/runner/owner-checked-listener', 'process/owner'],
        changes,
      );
      const error: unknown = await guard(mutated).catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('lists its mutants in tools/mutants/README.md', () => expectInTable(Object.keys(MUTANTS)));
});
