import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import {
  AppError,
  serveApp,
  type AppHandler,
  type TimedHandler,
  type TimedOptions,
} from '../../clients/typescript/app.js';
import { MAX_LINE_LENGTH } from '../../clients/typescript/messages.js';
import type { TimedRequest } from '../../clients/typescript/requests.js';
import { PATIENCE_MS } from './fake-node.js';

const line = (entry: number, value: string, more = {}): string =>
  `${JSON.stringify({ type: 12, request: { id: 65537, no: entry + 1 }, entry, value, ...more })}\n`;

interface Answer {
  readonly entry: number;
  readonly value: string;
  readonly later?: readonly object[];
  readonly call?: readonly object[];
}

/** A node as the application sees it: what it says is up to the test, the answers that it hears are kept. */
class Node {
  readonly answers: Answer[] = [];
  #rest = '';

  constructor(
    readonly socket: Socket,
    /** How the application ended: undefined, or what it failed with. */
    readonly ended: Promise<unknown>,
  ) {
    socket.on('error', () => socket.destroy()); // the application may end it with something unread
    socket.setEncoding('utf8').on('data', (chunk: string) => this.#hear(chunk));
  }

  #hear(chunk: string): void {
    const lines = (this.#rest + chunk).split('\n');
    this.#rest = lines.pop() ?? '';
    for (const text of lines) {
      const { type, request, ...answer } = JSON.parse(text) as Partial<Answer> & Record<string, unknown>;
      if (type === 14 && request !== undefined) this.answers.push({ entry: 0, value: '', ...answer });
    }
  }

  /** Waits until so many answers have come. */
  async answered(count: number): Promise<void> {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    while (this.answers.length < count) await once(this.socket, 'data', { signal });
  }
}

describe('the application kit, on a connection (clients/README.md)', () => {
  const servers: { close(): void }[] = [];
  const sockets: Socket[] = [];

  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const server of servers.splice(0)) server.close();
  });

  async function serve(handle: AppHandler): Promise<Node>;
  async function serve(handle: TimedHandler, options: TimedOptions): Promise<Node>;
  async function serve(handle: TimedHandler, options?: TimedOptions): Promise<Node> {
    const server = createServer().listen(0, '127.0.0.1');
    servers.push(server);
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const ended = serveApp({ host: '127.0.0.1', port }, handle, options!).then(
      () => undefined,
      (error: unknown) => error,
    );
    const [socket] = (await once(server, 'connection')) as [Socket];
    sockets.push(socket);
    return new Node(socket, ended);
  }

  it('reads lines wherever they are cut, characters among them, and answers in order', async () => {
    const node = await serve((value) => value.toUpperCase());
    const bytes = Buffer.from(line(0, 'é') + line(1, 'two') + line(2, '漢字') + line(3, 'four'));
    node.socket.setNoDelay(true);
    for (let at = 0; at < bytes.length; at += 7) {
      node.socket.write(bytes.subarray(at, at + 7));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await node.answered(4);
    expect(node.answers.map(({ value }) => value)).to.eql(['É', 'TWO', '漢字', 'FOUR']);
    node.socket.end();
    expect(await node.ended).to.equal(undefined);
  });

  it('answers thousands of values that came at once, and a last one without its newline', async () => {
    const node = await serve((value) => value);
    const count = 5_000;
    const lines = Array.from({ length: count }, (_, i) => line(i, `value ${i}`)).join('');
    node.socket.end(lines.slice(0, -1));
    expect(await node.ended).to.equal(undefined);
    await node.answered(count - 1); // the last answer may find the connection closed
    expect(node.answers.slice(0, 3).map(({ entry }) => entry)).to.eql([0, 1, 2]);
    expect(node.answers.every(({ entry, value }, i) => entry === i && value === `value ${i}`)).to.equal(true);
  });

  it('lets answers leave that are there while a handler takes its time', async () => {
    let finish = (_answer: string): void => undefined;
    const later = new Promise<string>((resolve) => (finish = resolve));
    const node = await serve((value) => (value === 'slow' ? later : value));
    node.socket.write(line(0, 'a') + line(1, 'slow') + line(2, 'b'));
    await node.answered(1);
    expect(node.answers.map(({ value }) => value)).to.eql(['a']);
    finish('at last');
    await node.answered(3);
    expect(node.answers.map(({ value }) => value)).to.eql(['a', 'at last', 'b']);
  });

  it('waits for a node that takes no answers, and loses none', async () => {
    let handled = 0;
    let most_ahead = 0;
    const node = await serve((value) => {
      handled++;
      most_ahead = Math.max(most_ahead, handled - node.answers.length);
      return value.repeat(2_000);
    });
    node.socket.pause();
    const count = 600;
    const lines = Array.from({ length: count }, (_, i) => line(i, 'x'.repeat(30))).join('');
    await new Promise<void>((resolve) => node.socket.write(lines, () => resolve()));
    node.socket.resume();
    await node.answered(count);
    expect(node.answers.map(({ entry }) => entry)).to.eql(Array.from({ length: count }, (_, i) => i));
    // All came at once; the answers to a third of them are more than the system takes for both ends of a connection.
    expect(most_ahead).to.be.below((2 * count) / 3);
  });

  for (const [kind, fail] of [
    [
      'throws',
      (): string => {
        throw new Error('broken');
      },
    ],
    ['rejects', () => Promise.reject(new Error('broken'))],
  ] as const)
    it(`fails with a handler that ${kind}, naming the entry, when what it answered before has left`, async () => {
      const node = await serve((value) => (value === 'bad' ? fail() : value));
      node.socket.write(line(0, 'good') + line(1, 'bad') + line(2, 'good'));
      expect(await node.ended)
        .to.be.an('error')
        .with.property('message', 'the handler failed at entry 1');
      await node.answered(1);
      expect(node.answers).to.eql([{ entry: 0, value: 'good' }]);
    });

  it('answers with the excuse of a handler that refuses, at once or later', async () => {
    const node = await serve((value) => {
      const refusal = new AppError(`no ${value}`);
      if (value === 'later') return Promise.reject(refusal);
      throw refusal;
    });
    node.socket.write(line(0, 'now') + line(1, 'later'));
    await node.answered(2);
    expect(node.answers.map(({ value }) => value)).to.eql(['error: no now', 'error: no later']);
  });

  describe('for a program that says things to itself', () => {
    const at = { time_ms: 1000 };
    const nothing = { later: () => undefined };

    it('rounds times up, and tells a time long ago from none', async () => {
      const node = await serve((value, { time_ms, later, call }) => {
        for (const ms of [time_ms + 0.1, 0, -5, Infinity, undefined]) later(value, ms);
        call('pay', value, 0.5);
        return '';
      }, nothing);
      node.socket.write(line(1, 'a', at));
      await node.answered(1);
      const later = [
        { value: 'a', at_ms: 1001 },
        { value: 'a', at_ms: 1 },
        { value: 'a', at_ms: 1 },
        { value: 'a', at_ms: Number.MAX_SAFE_INTEGER },
        { value: 'a' },
      ];
      const call = [{ name: 'pay', value: 'a', until_ms: 1 }];
      expect(node.answers).to.eql([{ entry: 1, value: '', later, call }]);
    });

    it('waits for what it does with what it hears, and answers that by what it asks for alone', async () => {
      const node = await serve((value) => value, {
        later: async (value, request) => {
          await new Promise((resolve) => setImmediate(resolve));
          request.later(`${value} again`, request.time_ms + 1);
          return 'nobody hears this';
        },
      });
      node.socket.write(line(1, 'a', { ...at, later: true }) + line(2, 'b', at));
      await node.answered(2);
      const later = [{ value: 'a again', at_ms: 1001 }];
      expect(node.answers).to.eql([
        { entry: 1, value: '', later },
        { entry: 2, value: 'b' },
      ]);
    });

    it('takes nothing that would be lost: in a read, and when the answer has left', async () => {
      const requests: TimedRequest[] = [];
      const node = await serve(
        (value, request) => {
          requests.push(request);
          return value;
        },
        {
          ...nothing,
          read: (value, request) => {
            request.later(value);
            return value;
          },
        },
      );
      node.socket.write(line(1, 'a', at));
      await node.answered(1);
      expect(() => requests[0]!.later('a')).to.throw('not in a read or afterwards');
      node.socket.write(line(2, 'a', { read: true, ...at }));
      await node.answered(2);
      expect(node.answers[1]).to.eql({ entry: 2, value: 'error: the read handler failed', read: true });
    });

    it('refuses what is no text and no time, and a beginning in the middle of the log', async () => {
      const wrong: ((request: TimedRequest) => void)[] = [
        (request) => request.later('a', Number.NaN),
        (request) => request.call('pay', 5 as unknown as string),
      ];
      for (const wish of wrong) {
        const node = await serve((value, request) => {
          wish(request);
          return value;
        }, nothing);
        node.socket.write(line(1, 'a', at));
        expect(await node.ended)
          .to.have.property('cause')
          .that.matches(/milliseconds/);
      }
      const options = { ...nothing, first: 5 } as TimedOptions;
      const begun = serveApp({ host: '127.0.0.1', port: 1 }, (value) => value, options).catch(String);
      expect(await begun).to.include('remove `first`');
    });
  });

  it('gives up on a line without an end, and carries out nothing of it', async () => {
    let handled = 0;
    const node = await serve((value) => {
      handled++;
      return value;
    });
    const endless = line(0, 'a').trimEnd().repeat(1_000);
    for (let length = 0; length <= MAX_LINE_LENGTH + endless.length; length += endless.length)
      node.socket.write(endless);
    const error = await node.ended;
    expect(error).to.be.an('error').with.property('message').that.includes(`more than ${MAX_LINE_LENGTH}`);
    expect(handled).to.equal(0);
  });
});
