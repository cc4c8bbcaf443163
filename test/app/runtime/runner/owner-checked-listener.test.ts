import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { MessageType } from '../../../../src/core/types/message.js';
import type { AppListener } from '../../../../src/app/runtime/runner/app-run.js';
import { openOwnerCheckedListener } from '../../../../src/app/runtime/runner/owner-checked-listener.js';
import { ownerIn, ownerOf, userNumber } from '../../../../src/process/owner.js';
import { Inbox } from '../../../net/support.js';
import { altered, expectInTable, type Change } from '../../../support/altered.js';

const silent = (): void => undefined;

/** One line of the tables, as Linux writes it. */
const line = (local: string, remote: string, user: number, inode: number): string =>
  `   3: ${local} ${remote} 01 00000000:00000000 00:00000000 00000000  ${user}        0 ${inode} 1 0000000000000000 20 4 30 10 -1`;

describe('who has connected over the loopback', () => {
  it('is found in the tables of the system, also behind an IPv6 socket', () => {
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

  it('is heard as the application if it is this user, and turned away if it is another', () =>
    onlyOwnProcesses(right));

  it('is turned away if he was gone at once, as nobody knows who that was', () => goneAtOnce(right));
});

describe('an application that runs as another user', () => {
  const isRoot = process.getuid?.() === 0;
  const NOBODY = 65_534;
  const CLIENT = `require('node:net').connect(PORT, '127.0.0.1').on('error', () => 0).end('{"type":${MessageType.ClientApp}}\\n')`;

  for (const [app_user, expected] of [
    [String(NOBODY), ['message', 'ended']],
    [undefined, []],
  ] as const) {
    const title =
      app_user === undefined ? 'is turned away if nobody has said so' : 'is heard if it is said which';
    (isRoot ? it : it.skip)(`${title}${isRoot ? '' : ' (skipped: needs root)'}`, async () => {
      const heard: string[] = [];
      const closed = new Inbox<unknown>('closed connections');
      const listener = await openOwnerCheckedListener(app_user)(
        {
          onMessage: () => void heard.push('message'),
          onEnded: (connection) => {
            heard.push('ended');
            connection.close();
          },
          onClosed: (connection) => closed.push(connection),
          onRefused: silent,
        },
        silent,
      );
      const code = CLIENT.replace('PORT', listener.address.port);
      // It reads on until it is told that this is over, so that its owner can be seen.
      const other = spawn(process.execPath, ['-e', code], {
        uid: NOBODY,
        gid: NOBODY,
        cwd: '/',
        stdio: 'ignore',
      });
      await Promise.all([once(other, 'close'), closed.next()]);
      expect(heard).to.eql(expected);
      await listener.close(0);
    });
  }

  it('is named as the system knows him', async () => {
    const found = await Promise.all(['0', 'root', 'no-such-user-here', '-u', ''].map(userNumber));
    expect(found).to.eql([0, 0, undefined, undefined, undefined]);
  });
});

type Owning = typeof import('../../../../src/app/runtime/runner/owner-checked-listener.js') &
  typeof import('../../../../src/process/owner.js');

const right: Owning = { openOwnerCheckedListener, ownerIn, ownerOf, userNumber };

/** What is heard, and answered, of somebody who says that he is the application. `find` is asked whose process he is. */
async function heardOf(
  { openOwnerCheckedListener: open }: Owning,
  find: (socket: Socket, ...ports: Parameters<typeof ownerOf>) => ReturnType<typeof ownerOf>,
): Promise<{ readonly heard: readonly string[]; readonly said: string }> {
  const heard: string[] = [];
  const closed = new Inbox<unknown>('closed connections');
  const listener: AppListener = await open(undefined, (...ports) => find(socket, ...ports))(
    {
      onMessage: () => void heard.push('message'),
      onEnded: (connection) => {
        heard.push('ended');
        connection.close();
      },
      onClosed: (connection) => closed.push(connection),
      onRefused: silent,
    },
    silent,
  );
  const socket: Socket = connect(Number(listener.address.port), '127.0.0.1');
  let said = '';
  socket.on('data', (chunk) => (said += String(chunk))).on('error', silent);
  socket.end(`{"type":${MessageType.ClientApp}}\n`);
  await closed.next();
  await listener.close(0);
  return { heard, said };
}

type Guard = (owning: Owning) => Promise<void>;

const onlyOwnProcesses: Guard = async (owning) => {
  const own = await heardOf(owning, () => Promise.resolve(process.getuid?.()));
  expect(own).to.eql({ heard: ['message', 'ended'], said: '' });
  const other = await heardOf(owning, () => Promise.resolve(54_321));
  expect(other.heard).to.eql([]);
  expect(other.said).to.match(/not-allowed/);
};

/** The system shows the rest of such a connection as root's. */
const goneAtOnce: Guard = async (owning) => {
  const { heard } = await heardOf(owning, async (socket, ...ports) => {
    const over = once(socket, 'close');
    socket.destroy();
    await over;
    return owning.ownerOf(...ports);
  });
  expect(heard).to.eql([]);
};

/** Each guard of the private port is gone once, and is missed (tools/mutants/README.md has the table). */
const MISTAKES: Readonly<Record<string, { readonly guard: Guard; readonly changes: readonly Change[] }>> = {
  owner_unchecked: {
    guard: onlyOwnProcesses,
    changes: [['`the process belongs to user ${owner}`', 'undefined']],
  },
  inode_unchecked: { guard: goneAtOnce, changes: [["isIt && inode !== '0'", 'isIt']] },
};

describe('who has connected over the loopback, deliberate mistakes', () => {
  for (const [name, { guard, changes }] of Object.entries(MISTAKES)) {
    it(`${name} is seen`, async () => {
      const mistaken = await altered<Owning>(
        ['app/runtime/runner/owner-checked-listener', 'process/owner'],
        changes,
      );
      const error: unknown = await guard(mistaken).catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('stand in the table of tools/mutants/README.md', () => expectInTable(Object.keys(MISTAKES)));
});
