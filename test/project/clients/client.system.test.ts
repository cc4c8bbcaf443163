import { lookup } from 'node:dns/promises';
import { hostname, networkInterfaces } from 'node:os';
import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  Client,
  DefiniteError,
  formatServer,
  lookupInSubprocess,
  parseServers,
  UnknownOutcomeError,
  type ClientOptions,
} from '../../../clients/typescript/index.js';
import { Connection } from '../../../clients/typescript/connection.js';
import {
  decodeLine,
  decodeLogResponse,
  encodeLine,
  ProtocolError,
  type Received,
} from '../../../clients/typescript/messages.js';
import { clientId, entry, requestNumber } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { some } from '../../support/depth.js';
import { itUnless } from '../../support/skipping.js';
import { FakeLeader } from './fake-leader.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, itOf, LANGUAGES, SHELL } from './languages.js';
import { Driver } from './programs.js';

const HAS_IPV6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ family }) => family === 'IPv6'),
);

/** Replaces `itOf` on a machine without IPv6. */
const skipped: typeof itOf = (_language, title, body) => itUnless('needs IPv6')(title, body);

describe('server addresses', () => {
  it('are parsed from ports, HOST:PORT pairs and lists', () => {
    expect(parseServers('7001')).to.deep.equal([{ host: '127.0.0.1', port: 7001 }]);
    expect(parseServers(['10.0.0.1:1, 2', 'localhost:65535'])).to.deep.equal([
      { host: '10.0.0.1', port: 1 },
      { host: '127.0.0.1', port: 2 },
      { host: 'localhost', port: 65_535 },
    ]);
    const six = parseServers('[::1]:7001,::1:7002');
    expect(six.map(({ host }) => host)).to.deep.equal(['::1', '::1']);
    expect(six.map(formatServer)).to.deep.equal(['[::1]:7001', '[::1]:7002']);
  });

  it('are rejected with the invalid item in the error', () => {
    for (const server of ['0', '65536', 'a', ':1', 'a:', '1:2:x', '-1', '1.5']) {
      expect(() => parseServers(`7001,${server}`), server).to.throw(RangeError, `"${server}"`);
    }
    expect(() => parseServers(',')).to.throw(RangeError, 'no server');
  });
});

describe('a DNS lookup in a child process', () => {
  const resolveName = (name: string, all: boolean): Promise<unknown[]> =>
    new Promise((resolve) => lookupInSubprocess(name, { all }, (...result) => resolve(result)));

  it('returns the same addresses as dns.lookup', async () => {
    const name = hostname();
    const here = await lookup(name, { all: true });
    expect(await resolveName(name, true)).to.deep.equal([null, here]);
    expect(await resolveName(name, false)).to.deep.equal([null, here[0]!.address, here[0]!.family]);
  });

  it('reports the resolver error', async () => {
    const [error] = await resolveName('no name', true);
    expect(error).to.be.an('error').with.property('message').that.includes('getaddrinfo');
  });
});

describe('decoding a line from a node', () => {
  let node: FakeNode | undefined;

  after(() => node?.stop());

  const zero = {
    type: 0,
    id: 0,
    no: 0,
    noset: false,
    entry: 0,
    value: '',
    read: false,
    watch: false,
    save: '',
    load: '',
    error: '',
    leaderaddress: '',
    leaderport: '',
    leaderhost: '',
    members: '',
    cluster: '',
    time_ms: 0,
    later: false,
    called: '',
    outcome: '',
    answer: '',
    commit: '',
    origin: '',
    activation: '',
  };

  it('fills in omitted zero values', () => {
    expect(decodeLine('{}')).to.deep.equal([zero]);
    expect(decodeLine(' \r')).to.deep.equal([]);
    expect(decodeLine('{"type":8,"request":{"entry":3}}')).to.deep.equal([{ ...zero, type: 8, entry: 3 }]);
  });

  it('gives the same LogResponse on the fast path and the general path', async () => {
    const number = fc.oneof(fc.constantFrom(0, 1, 2 ** 53 - 1), fc.nat());
    const value = fc.oneof(
      fc.string(),
      fc.string({ unit: 'binary' }),
      fc.constantFrom('"', '\\', '"}', '\n'),
    );
    await fc.assert(
      fc.property(
        number,
        number,
        number,
        fc.boolean(),
        value,
        fc.boolean(),
        number,
        (id, no, entry, noset, text, read, time_ms) => {
          const request = { id, no, entry, noset };
          const sender = { fromaddress: '127.0.0.1', fromport: '7001' };
          const line = encodeLine({ type: 12, ...sender, request, entry, value: text, read, time_ms });
          const expected = [{ ...zero, type: 12, id, no, entry, noset, value: text, read, time_ms }];
          expect(decodeLine(line)).to.deep.equal(expected);
          expect(decodeLine(line.replace('{', '{ '))).to.deep.equal(expected);
        },
      ),
    );
    const usual =
      '{"type":12,"fromaddress":"1.2.3.4","fromport":"1","request":{"id":1,"no":2,"entry":3},"entry":3,"value":"a"';
    expect(decodeLine(`${usual},"error":"b"}`)).to.deep.equal([
      { ...zero, type: 12, id: 1, no: 2, entry: 3, value: 'a', error: 'b' },
    ]);
    expect(() => decodeLine(`${usual}x}`)).to.throw(ProtocolError);
  });

  it('uses the fast path for a LogResponse encoded by a node', () => {
    for (const more of [{}, { time_ms: 1_797_935_467_120 }, { read: true }, { read: true, time_ms: 5 }]) {
      const noset = !('time_ms' in more);
      const request = { id: clientId(131_074), no: requestNumber(2), noset };
      const value = '{"op":"get"}';
      const message = { type: MessageType.LogResponse, request, entry: entry(3), value, ...more };
      const line = encodeMessage(message, { address: '127.0.0.1', port: '7001' });
      const expected = { ...zero, type: 12, id: 131_074, no: 2, noset, entry: 3, value, ...more };
      expect(decodeLogResponse(line.trim())).to.deep.equal(expected);
    }
  });

  it('accepts several objects on one line', () => {
    const value = '}{"\\[ü';
    const line =
      `${encodeLine({ type: 8, value })} ${encodeLine({ type: 8, request: { id: 1 } })}`.replaceAll('\n', '');
    expect(decodeLine(line)).to.deep.equal([
      { ...zero, type: 8, value },
      { ...zero, type: 8, id: 1 },
    ]);
  });

  it('rejects anything that is not a valid message', () => {
    const lines = [
      'x',
      '{',
      '{}}',
      '{}x',
      '[]',
      'null',
      '1',
      '"a"',
      '{"type":"8"}',
      '{"type":1.5}',
      '{"type":-1}',
      '{"request":[]}',
      '{"value":1}',
      '{"request":{"id":9007199254740992}}',
      '{} {"entry":null}',
    ];
    for (const line of lines) expect(() => decodeLine(line), line).to.throw(ProtocolError);
    expect(decodeLine('{"__proto__":{"type":8},"constructor":1}')).to.deep.equal([zero]);
  });

  it('reassembles messages that are split at any byte', async () => {
    node = await FakeNode.start();
    const values = ['', 'a', '\u0000\u2028é😀', '"\\'];
    const bytes = Buffer.from(values.map((value) => encodeLine({ type: 12, value })).join(''));
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      const received: Received[] = [];
      await new Promise<void>((resolve, reject) => {
        const connection = new Connection(
          { host: '127.0.0.1', port: node!.port },
          (message) => received.push(message),
          () => resolve(),
        );
        connection.send({ type: 11 });
        node!.accept().then(async (other) => {
          await other.receive();
          other.write(bytes.subarray(0, cut));
          setImmediate(() => {
            other.write(bytes.subarray(cut));
            other.end();
          });
        }, reject);
      });
      expect(
        received.map(({ value }) => value),
        `cut at ${cut}`,
      ).to.deep.equal(values);
    }
  });
});

describe('a client of unreliable nodes', () => {
  /** Cleanup functions, which run whether or not the test passes. */
  const opened: (() => unknown)[] = [];

  afterEach(async () => {
    for (const close of opened.splice(0)) await close();
  });

  async function startNode(host?: string): Promise<FakeNode> {
    const node = await FakeNode.start(undefined, host);
    opened.push(() => node.stop());
    return node;
  }

  function newClient(options: ClientOptions): Client {
    const client = new Client(options);
    opened.push(() => client.close());
    return client;
  }

  for (const language of some(2, LANGUAGES)) {
    describeLanguage(language, () => {
      let driver: Driver;
      let runs = 0;

      before(() => {
        driver = new Driver(language);
      });
      after(() => driver.end());

      // The shell client sends one request at a time.
      const most = language === SHELL ? 12 : 200;

      it('executes each request exactly once and returns the matching response', async function () {
        this.timeout(60_000);
        await fc.assert(
          fc.property(fc.integer(), fc.integer({ min: 1, max: most }), async (seed, count) => {
            const leader = await FakeLeader.start(seed);
            const client = `${++runs}`;
            const values = Array.from({ length: count }, (_, i) => `value ${i}`);
            try {
              driver.send({ do: 'open', client, servers: leader.servers.join(',') });
              for (const value of values) {
                driver.send({ do: 'request', client, call: `${client} ${value}`, value });
              }
              const results = await Promise.all(values.map((value) => driver.result(`${client} ${value}`)));
              expect(results.map(({ answer }) => answer)).to.deep.equal(
                values.map((value) => `answer to ${value}`),
              );
              expect(results.map(({ no }) => no)).to.deep.equal(values.map((_, i) => i + 1));
              expect([...leader.log].sort(byNumber)).to.deep.equal(values);
            } finally {
              driver.send({ do: 'close', client, call: `end of ${client}` });
              await driver.result(`end of ${client}`);
              await leader.stop();
            }
          }),
          { numRuns: 10, endOnFailure: true },
        );
      });

      (HAS_IPV6 ? itOf : skipped)(
        language,
        'connects to servers by host name and by the IPv6 addresses that nodes report',
        async () => {
          const [known, leader] = [await startNode(), await startNode('::1')];
          const client = `${++runs}`;
          const serve = async (value: string): Promise<void> => {
            const connection = await leader.accept();
            await connection.receive();
            connection.send({ type: 10, request: { id: 7, no: 1 }, members: `[::1]:${leader.port}` });
            const { request } = (await connection.receive()) as { request: object };
            connection.send({ type: 8, request, value: 'done' });
            expect((await driver.result(`${client} ${value}`))['answer']).to.equal('done');
            connection.drop();
          };
          driver.send({ do: 'open', client, servers: `localhost:${known.port}` });
          driver.send({ do: 'request', client, call: `${client} one`, value: 'one' });
          const redirect = { type: 9, leaderaddress: '::1', leaderport: `${leader.port}` };
          (await known.accept()).send(redirect);
          await serve('one');
          await known.stop();
          driver.send({ do: 'request', client, call: `${client} two`, value: 'two' });
          await serve('two');
          driver.send({ do: 'close', client, call: `end of ${client}` });
          await driver.result(`end of ${client}`);
        },
      );

      itOf(language, 'limits requests in flight to 64, and their numbers to a window of 128', async () => {
        const node = await startNode();
        const client = `${++runs}`;
        const calls = Array.from({ length: 300 }, (_, i) => `${client} ${i + 1}`);
        driver.send({ do: 'open', client, servers: `127.0.0.1:${node.port}` });
        for (const call of calls) driver.send({ do: 'request', client, call, value: call });
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 65_537, no: 1 } });
        const received: number[] = [];
        const receive = async (): Promise<number> => {
          const { request } = (await connection.receive()) as { request: { no: number } };
          received.push(request.no);
          return request.no;
        };
        const response = (no: number): void => connection.send({ type: 8, request: { id: 65_537, no } });
        /**
         * Forces a retry of request 1. It follows everything sent earlier, so if it arrives next, nothing
         * else was sent.
         */
        const expectNothingElse = async (): Promise<void> => {
          connection.send({ type: 16, error: 'overloaded: for a moment', request: { id: 65_537, no: 1 } });
          expect(await receive()).to.equal(1);
          received.pop();
        };

        while (received.length < 64) await receive();
        await expectNothingElse();
        for (let no = 2; no <= 64; no++) response(no);
        while (received.length < 128) {
          const no = await receive();
          if (no < 128) response(no);
        }
        // Once this completes, the client has seen every response except the first.
        response(128);
        await driver.result(calls[127]!);
        await expectNothingElse();
        response(1);
        while (received.length < 300) response(await receive());
        expect(received).to.deep.equal(calls.map((_, i) => i + 1));
        expect((await driver.result(calls[299]!))['no']).to.equal(300);
        driver.send({ do: 'close', client, call: `end of ${client}` });
        await driver.result(`end of ${client}`);
      });
    });
  }

  it('reports a definite failure for a request that timed out in the queue', async () => {
    const node = await startNode();
    const client = newClient({ servers: [`${node.port}`], max_in_flight: 1 });
    const first = client.request('1', { timeout_ms: 300 }).catch((error: unknown) => error);
    const second = client.request('2', { timeout_ms: 200 }).catch((error: unknown) => error);
    const connection = await node.accept();
    await connection.receive();
    connection.send({ type: 10, request: { id: 65_537, no: 1 } });
    expect(await second)
      .to.be.instanceOf(DefiniteError)
      .and.have.property('code', 'overloaded');
    expect(await first)
      .to.be.instanceOf(UnknownOutcomeError)
      .and.have.property('code', 'timeout');
  });

  for (const timeout_ms of [Infinity, 2 ** 31, 90 * 24 * 3600 * 1000]) {
    it(`does not expire early with timeouts of ${timeout_ms} ms`, async () => {
      const node = await startNode();
      const limits = { timeout_ms, greeting_ms: timeout_ms, silence_ms: timeout_ms, beside_ms: timeout_ms };
      const client = newClient({ servers: [`${node.port}`], ...limits });
      const response = client.request('1');
      const connection = await node.accept();
      await connection.receive();
      await later();
      connection.send({ type: 10, request: { id: 65_537, no: 1 } });
      await connection.receive();
      await later();
      connection.send({ type: 8, request: { id: 65_537, no: 1 }, value: 'a' });
      expect(await response).to.include({ value: 'a', no: 1 });
      expect(node.accepted).to.equal(1);
    });
  }

  it('drops an aborted request and sends the next one in its slot', async () => {
    const node = await startNode();
    const client = newClient({ servers: [`${node.port}`], max_in_flight: 1 });
    const [sent, waiting] = [new AbortController(), new AbortController()];
    const failure = (response: Promise<unknown>): Promise<unknown> =>
      response.catch((error: unknown) => error);
    const first = failure(client.request('1', { signal: sent.signal }));
    const second = failure(client.request('2', { signal: waiting.signal }));
    const third = client.request('3');
    const connection = await node.accept();
    await connection.receive();
    connection.send({ type: 10, request: { id: 65_537, no: 1 } });
    await connection.receive();
    waiting.abort();
    expect(await second)
      .to.be.instanceOf(DefiniteError)
      .and.have.property('code', 'cancelled');
    sent.abort();
    expect(await first)
      .to.be.instanceOf(UnknownOutcomeError)
      .and.have.property('code', 'cancelled');
    expect(await connection.receive()).to.deep.equal({ type: 7, request: { id: 65_537, no: 2, value: '3' } });
    connection.send({ type: 8, request: { id: 65_537, no: 2 }, value: 'c' });
    expect(await third).to.include({ value: 'c' });
    const never = await failure(client.request('4', { signal: AbortSignal.abort() }));
    expect(never).to.be.instanceOf(DefiniteError).and.have.property('code', 'cancelled');
  });

  it('rejects a value that is not a string, without connecting', async () => {
    const node = await startNode();
    const client = newClient({ servers: [`${node.port}`] });
    for (const value of [[], {}, 5, undefined] as unknown as string[]) {
      const calls = [
        client.request(value),
        client.read(value, { anywhere: true }),
        // A stored request may omit an empty value.
        ...((value as unknown) === undefined ? [] : [client.askAgain({ id: 1, no: 1, value })]),
      ];
      for (const error of await Promise.all(calls.map((call) => call.catch((error: unknown) => error)))) {
        expect(String(error)).to.match(/^TypeError: a value must be a string, not \w+; encode it/);
      }
      expect(() => client.watch(value)).to.throw(TypeError, 'must be a string');
    }
    expect(node.accepted).to.equal(0);
  });

  it('reports the error of a reachable node in preference to an unresponsive one', async () => {
    const [node, unresponsive] = [await startNode(), await startNode()];
    node.onConnection = (connection): void => {
      connection.send({ type: 16, error: 'no-leader: 1 of 3 nodes is up' });
    };
    unresponsive.onConnection = (connection): boolean => (connection.isResponsive = false);
    const client = newClient({
      servers: [`${unresponsive.port}`, `${node.port}`],
      beside_ms: 20,
      greeting_ms: 60,
    });
    const error = await client.request('1', { timeout_ms: 300 }).catch((reason: unknown) => reason);
    expect(error).to.be.instanceOf(DefiniteError).and.include({ code: 'no-leader' });
    expect((error as Error).message).to.match(/^no-leader: 127\.0\.0\.1:\d+: 1 of 3 nodes is up; /);
  });

  it('rejects requests after close, which is idempotent', async () => {
    const client = newClient({ servers: '1' });
    client.close();
    client.close();
    const late = await client.request('x').catch((error: unknown) => error);
    expect(late).to.be.instanceOf(DefiniteError).and.have.property('code', 'closed');
    const again = await client.askAgain({ id: 1, no: 1, value: 'x' }).catch((error: unknown) => error);
    expect(again).to.be.instanceOf(UnknownOutcomeError).and.have.property('code', 'closed');
  });

  it('lets another client resume its session', async () => {
    const leader = await FakeLeader.start(0, 0);
    opened.push(() => leader.stop());
    const first = newClient({ servers: leader.servers });
    expect(first.session).to.equal(undefined);
    await first.request('one');
    const { session } = first;
    expect(session).to.deep.equal({ id: 65_537, no: 2 });
    first.close();
    const second = newClient({ servers: leader.servers, session: session! });
    expect(await second.request('two')).to.include({ id: 65_537, no: 2, value: 'answer to two' });
  });
});

/** Outlasts a timer whose delay overflows, which Node.js fires after 1 ms. */
function later(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 20));
}

function byNumber(a: string, b: string): number {
  return Number(a.slice(6)) - Number(b.slice(6));
}
