import { expect } from 'chai';
import { mock } from 'node:test';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import {
  AppError,
  serveApp,
  type AppHandler,
  type TimedHandler,
  type TimedOptions,
} from '../../../clients/typescript/app.js';
import { MAX_LINE_LENGTH } from '../../../clients/typescript/messages.js';
import type { TimedRequest } from '../../../clients/typescript/requests.js';
import { STEP_TIMEOUT_MS } from './fake-node.js';

const line = (entry: number, value: string, more = {}): string =>
  `${JSON.stringify({ type: 12, request: { id: 65537, no: entry + 1 }, entry, value, ...more })}\n`;

interface AppResponse {
  readonly entry: number;
  readonly value: string;
  readonly later?: readonly object[];
  readonly call?: readonly object[];
}

/** A mock node. The test writes to its socket, and it records the application's responses. */
class Node {
  readonly responses: AppResponse[] = [];
  #rest = '';

  constructor(
    readonly socket: Socket,
    /** Resolves when the application exits, with its error or undefined. */
    readonly ended: Promise<unknown>,
  ) {
    socket.on('error', () => socket.destroy()); // The application may close with unread input.
    socket.setEncoding('utf8').on('data', (chunk: string) => this.#receive(chunk));
  }

  #receive(chunk: string): void {
    const lines = (this.#rest + chunk).split('\n');
    this.#rest = lines.pop() ?? '';
    for (const text of lines) {
      const { type, request, ...response } = JSON.parse(text) as Partial<AppResponse> &
        Record<string, unknown>;
      if (type === 14 && request !== undefined) this.responses.push({ entry: 0, value: '', ...response });
    }
  }

  /** Waits for `count` responses. */
  async waitForResponses(count: number): Promise<void> {
    const signal = AbortSignal.timeout(STEP_TIMEOUT_MS);
    while (this.responses.length < count) await once(this.socket, 'data', { signal });
  }
}

describe('the application SDK on a connection (clients/README.md)', () => {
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

  it('reassembles lines split at any byte and responds in order', async () => {
    const node = await serve((value) => value.toUpperCase());
    const bytes = Buffer.from(line(0, 'é') + line(1, 'two') + line(2, '漢字') + line(3, 'four'));
    node.socket.setNoDelay(true);
    for (let at = 0; at < bytes.length; at += 7) {
      node.socket.write(bytes.subarray(at, at + 7));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await node.waitForResponses(4);
    expect(node.responses.map(({ value }) => value)).to.eql(['É', 'TWO', '漢字', 'FOUR']);
    node.socket.end();
    expect(await node.ended).to.equal(undefined);
  });

  it('handles a burst of thousands of values and a final line without a newline', async () => {
    const node = await serve((value) => value);
    const count = 5_000;
    const lines = Array.from({ length: count }, (_, i) => line(i, `value ${i}`)).join('');
    node.socket.end(lines.slice(0, -1));
    expect(await node.ended).to.equal(undefined);
    await node.waitForResponses(count - 1); // The connection may close before the last response.
    expect(node.responses.slice(0, 3).map(({ entry }) => entry)).to.eql([0, 1, 2]);
    expect(node.responses.every(({ entry, value }, i) => entry === i && value === `value ${i}`)).to.equal(
      true,
    );
  });

  it('flushes completed responses while a slow handler is running', async () => {
    let finish = (_response: string): void => undefined;
    const later = new Promise<string>((resolve) => (finish = resolve));
    const node = await serve((value) => (value === 'slow' ? later : value));
    node.socket.write(line(0, 'a') + line(1, 'slow') + line(2, 'b'));
    await node.waitForResponses(1);
    expect(node.responses.map(({ value }) => value)).to.eql(['a']);
    finish('at last');
    await node.waitForResponses(3);
    expect(node.responses.map(({ value }) => value)).to.eql(['a', 'at last', 'b']);
  });

  it('applies backpressure when the node does not read, and loses no response', async () => {
    let handled = 0;
    let most_ahead = 0;
    const node = await serve((value) => {
      handled++;
      most_ahead = Math.max(most_ahead, handled - node.responses.length);
      return value.repeat(2_000);
    });
    node.socket.pause();
    const count = 600;
    const lines = Array.from({ length: count }, (_, i) => line(i, 'x'.repeat(30))).join('');
    await new Promise<void>((resolve) => node.socket.write(lines, () => resolve()));
    node.socket.resume();
    await node.waitForResponses(count);
    expect(node.responses.map(({ entry }) => entry)).to.eql(Array.from({ length: count }, (_, i) => i));
    // All values arrived together. The responses to a third of them exceed both kernel socket buffers.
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
  ] as const) {
    it(`sends the earlier responses, then fails with the entry number when a handler ${kind}`, async () => {
      const node = await serve((value) => (value === 'bad' ? fail() : value));
      node.socket.write(line(0, 'good') + line(1, 'bad') + line(2, 'good'));
      expect(await node.ended)
        .to.be.an('error')
        .with.property('message', 'the handler failed at entry 1');
      await node.waitForResponses(1);
      expect(node.responses).to.eql([{ entry: 0, value: 'good' }]);
    });
  }

  it('responds with the message of an AppError that is thrown or rejected', async () => {
    const node = await serve((value) => {
      const refusal = new AppError(`no ${value}`);
      if (value === 'later') return Promise.reject(refusal);
      throw refusal;
    });
    node.socket.write(line(0, 'now') + line(1, 'later'));
    await node.waitForResponses(2);
    expect(node.responses.map(({ value }) => value)).to.eql(['error: no now', 'error: no later']);
  });

  describe('with alarms and calls', () => {
    const at = { time_ms: 1000 };
    const nothing = { later: () => undefined };

    it('rounds times up, and distinguishes a time in the past from no time', async () => {
      const node = await serve((value, { time_ms, later, call }) => {
        for (const ms of [time_ms + 0.1, 0, -5, Infinity, undefined]) later(value, ms);
        call('pay', value, 0.5);
        return '';
      }, nothing);
      node.socket.write(line(1, 'a', at));
      await node.waitForResponses(1);
      const later = [
        { value: 'a', at_ms: 1001 },
        { value: 'a', at_ms: 1 },
        { value: 'a', at_ms: 1 },
        { value: 'a', at_ms: Number.MAX_SAFE_INTEGER },
        { value: 'a' },
      ];
      const call = [{ name: 'pay', value: 'a', until_ms: 1 }];
      expect(node.responses).to.eql([{ entry: 1, value: '', later, call }]);
    });

    it('awaits the alarm handler and sends only its actions, not its return value', async () => {
      const node = await serve((value) => value, {
        later: async (value, request) => {
          await new Promise((resolve) => setImmediate(resolve));
          request.later(`${value} again`, request.time_ms + 1);
          return 'discarded return value';
        },
      });
      node.socket.write(line(1, 'a', { ...at, later: true }) + line(2, 'b', at));
      await node.waitForResponses(2);
      const later = [{ value: 'a again', at_ms: 1001 }];
      expect(node.responses).to.eql([
        { entry: 1, value: '', later },
        { entry: 2, value: 'b' },
      ]);
    });

    it('rejects an alarm that is set in a read or after the response', async () => {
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
      await node.waitForResponses(1);
      expect(() => requests[0]!.later('a')).to.throw('not in a read or afterwards');
      const stderr = mock.method(process.stderr, 'write', () => true).mock;
      node.socket.write(line(2, 'a', { read: true, ...at }));
      await node.waitForResponses(2).finally(() => stderr.restore());
      expect(node.responses[1]).to.eql({ entry: 2, value: 'error: the read handler failed', read: true });
      expect(stderr.calls[0]?.arguments[0]).to.include('not in a read or afterwards');
    });

    it('rejects a non-string value, an invalid time and a first entry other than the start of the log', async () => {
      const wrong: ((request: TimedRequest) => void)[] = [
        (request) => request.later('a', Number.NaN),
        (request) => request.call('pay', 5 as unknown as string),
      ];
      for (const action of wrong) {
        const node = await serve((value, request) => {
          action(request);
          return value;
        }, nothing);
        node.socket.write(line(1, 'a', at));
        expect(await node.ended)
          .to.have.property('cause')
          .that.matches(/milliseconds/);
      }
      const options = { ...nothing, first: 5 } as TimedOptions;
      const failure = serveApp({ host: '127.0.0.1', port: 1 }, (value) => value, options).catch(String);
      expect(await failure).to.include('remove `first`');
    });
  });

  it('fails on an overlong line without executing any of it', async () => {
    let handled = 0;
    const node = await serve((value) => {
      handled++;
      return value;
    });
    const endless = line(0, 'a').trimEnd().repeat(1_000);
    for (let length = 0; length <= MAX_LINE_LENGTH + endless.length; length += endless.length) {
      node.socket.write(endless);
    }
    const error = await node.ended;
    expect(error).to.be.an('error').with.property('message').that.includes(`more than ${MAX_LINE_LENGTH}`);
    expect(handled).to.equal(0);
  });
});
