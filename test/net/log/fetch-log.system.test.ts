import { createServer, type AddressInfo, type Socket } from 'node:net';

import { expect } from 'chai';

import type { Address } from '../../../src/core/types/address.js';
import { NO_OP, NO_REQUEST, type Decree } from '../../../src/core/types/decree.js';
import { clientId, entry, requestNumber, type Entry } from '../../../src/core/types/ids.js';
import { MessageType, type ClientApp, type Message } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { openClientListener, type ClientConnection } from '../../../src/net/clients/client-listener.js';
import type { LogFetch } from '../../../src/driver/ports.js';
import { fetchTimeouts, fetchLog, type FetchOptions } from '../../../src/net/log/fetch-log.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { freeAddresses, Inbox, LOOPBACK, within } from '../support.js';

interface Fetched {
  readonly entry: Entry;
  readonly decree: Decree;
}

interface Stream {
  readonly fetch: LogFetch;
  readonly entries: Inbox<Fetched>;
  readonly ends: Inbox<string>;
}

const decree = (n: number): Decree => ({
  id: clientId(65_537),
  no: requestNumber(n),
  noset: false,
  value: `v${n}`,
});

describe('net: fetching the log of a peer', () => {
  let cleanups: (() => Promise<void> | void)[];

  beforeEach(() => {
    cleanups = [];
  });

  afterEach(async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  });

  function fetch(peer: Address, options: Partial<FetchOptions> = {}): Stream {
    const entries: Stream['entries'] = new Inbox('entries');
    const ends: Stream['ends'] = new Inbox('ends');
    const stream = fetchLog({
      self: { address: LOOPBACK, port: '7001' },
      peer,
      first: entry(0),
      onEntry: (at, fetched_decree) =>
        entries.push({ entry: at, decree: { ...fetched_decree, value: textOf(fetched_decree.value) } }),
      onEnded: (reason) => ends.push(reason),
      ...options,
    });
    cleanups.push(() => stream.cancel());
    return { fetch: stream, entries, ends };
  }

  /** Starts a listener that passes each ClientApp to `serve`. */
  async function peer(serve: (connection: ClientConnection, message: ClientApp) => void): Promise<Address> {
    const listener = await openClientListener({
      address: { address: LOOPBACK, port: '0' },
      onMessage: (connection, message) => {
        if (message.type === MessageType.ClientApp) serve(connection, message);
      },
      onEnded: (connection) => connection.close(),
      onClosed: () => undefined,
      onRefused: () => undefined,
      log: () => undefined,
    });
    cleanups.push(() => listener.close(0));
    return listener.address;
  }

  /** Starts a mock peer that sends `response` on every connection, `bytes_per_turn` at a time. */
  async function mockPeer(
    response: string | ((self: Address) => string),
    bytes_per_turn = Infinity,
  ): Promise<Address> {
    const sockets: Socket[] = [];
    const server = createServer((socket) => {
      sockets.push(socket);
      socket.on('error', () => undefined);
      const bytes = Buffer.from(typeof response === 'string' ? response : response(where()));
      const writeFrom = (start: number): void => {
        socket.write(bytes.subarray(start, start + bytes_per_turn));
        if (start + bytes_per_turn < bytes.length) setImmediate(() => writeFrom(start + bytes_per_turn));
      };
      writeFrom(0);
    });
    const where = (): Address => ({
      address: LOOPBACK,
      port: String((server.address() as AddressInfo).port),
    });
    await new Promise<void>((resolve) => server.listen(0, LOOPBACK, resolve));
    cleanups.push(() => {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => server.close(() => resolve()));
    });
    return where();
  }

  function sendEntries(connection: ClientConnection, first: number, count: number): void {
    for (let n = first; n < first + count; n++) {
      const { value, ...request } = n % 5 === 3 ? NO_OP : decree(n);
      connection.send({ type: MessageType.LogResponse, request, entry: entry(n), value });
    }
  }

  /** Encodes the decrees as a log stream that starts at entry 1. */
  const linesOf = (from: Address, decrees: readonly Decree[]): string =>
    decrees
      .map(({ value, ...request }, i) =>
        encodeMessage({ type: MessageType.LogResponse, request, entry: entry(i + 1), value }, from),
      )
      .map((line) => `${line}\n`)
      .join('');

  const encodeEntry = (from: Address, n: number): string =>
    encodeMessage({ type: MessageType.LogResponse, request: NO_REQUEST, entry: entry(n), value: 'x' }, from);

  it('requests the raw log from the given entry and receives every entry, including no-ops', async () => {
    const requests = new Inbox<ClientApp>('requests');
    const address = await peer((connection, message) => {
      requests.push(message);
      sendEntries(connection, message.entry, 1000);
    });
    const { entries } = fetch(address, { first: entry(70) });
    const got = await entries.take(1000);
    expect(requests.all).to.deep.equal([
      { type: MessageType.ClientApp, request: { ...NO_REQUEST, noset: true }, entry: 70 },
    ]);
    got.forEach((fetched, i) => {
      const n = 70 + i;
      expect(fetched).to.deep.equal({ entry: n, decree: n % 5 === 3 ? NO_OP : decree(n) });
    });
  });

  it('delivers all entries before it reports the end of the stream', async () => {
    const address = await peer((connection, message) => {
      sendEntries(connection, message.entry, 500);
      connection.close();
    });
    const { fetch: stream, entries, ends } = fetch(address);
    await entries.next();
    stream.pause();
    stream.resume();
    expect(await ends.next()).to.equal('the peer ended the stream');
    expect(entries.all).to.have.length(500);
  });

  it('delivers the same entries for any chunk size', async () => {
    const values = ['plain', '"quoted"', 'é', '', 'two\nlines', '\u0001', 'x'.repeat(300)];
    const decrees = Array.from({ length: 140 }, (_, n) => {
      if (n % 5 === 3) return NO_OP;
      return { ...decree(n + 1), value: values[n % values.length]! };
    });
    const usual = decrees.filter(({ noset, value }) => !noset && value !== '').length;
    for (const size of [1, 7, 64, 300, 1_000, 100_000]) {
      const address = await mockPeer((self) => linesOf(self, decrees), size);
      const first = entry(1);
      let raw_values = 0;
      const { entries, ends } = fetch(address, {
        first,
        onEntry: (at, fetched_decree) => {
          if (typeof fetched_decree.value === 'object') raw_values++;
          entries.push({ entry: at, decree: { ...fetched_decree, value: textOf(fetched_decree.value) } });
        },
      });
      const got = await entries.take(decrees.length);
      expect(got.map((one) => one.decree)).to.deep.equal(decrees);
      expect(got.map((one) => one.entry)).to.deep.equal(decrees.map((_, n) => n + 1));
      expect(ends.all).to.be.empty;
      // A line that spans two chunks is decoded instead of being kept raw.
      if (size > linesOf(address, decrees).length) expect(raw_values).to.be.within(usual / 2, usual);
    }
  });

  it("ends with the peer's error when the request is rejected", async () => {
    const address = await peer((connection) =>
      connection.refuse('not-known-chosen', 'entry 9\u001b is open'),
    );
    const { ends } = fetch(address, { first: entry(9) });
    expect(await ends.next()).to.equal('the peer refused (not-known-chosen: entry 9\\u{1b} is open)');
  });

  it('ends when an entry is missing or duplicated', async () => {
    for (const second of [0, 2]) {
      const address = await mockPeer((self) => `${encodeEntry(self, 0)}\n${encodeEntry(self, second)}\n`);
      const { entries, ends } = fetch(address);
      expect(await ends.next()).to.equal(`the peer sent entry ${second} instead of 1`);
      expect(entries.all.map((fetched) => fetched.entry)).to.deep.equal([0]);
    }
  });

  it('ends on a wrong sender, an invalid message, an unexpected type or an overlong line', async () => {
    const other = { address: LOOPBACK, port: '9' };
    const cases: [string | ((self: Address) => string), RegExp][] = [
      [`${encodeEntry(other, 0)}\n`, /^the response came from 127\.0\.0\.1:9 instead of/],
      ['nonsense\n', /^the peer sent an invalid message \(malformed/],
      ['{"type":8,"request":{}}\n', /^the peer sent ClientResponse instead of LogResponse$/],
      [`{"type":12,"value":"${'x'.repeat(1_100_000)}`, /line-too-long/],
    ];
    for (const [response, reason] of cases) {
      const { entries, ends } = fetch(await mockPeer(response));
      expect(await ends.next()).to.match(reason);
      expect(entries.all).to.be.empty;
    }
  });

  it('ends when the connection is refused', async () => {
    const [unused] = await freeAddresses(1);
    const { ends } = fetch(unused!);
    expect(await ends.next()).to.equal('the connection failed (ECONNREFUSED)');
  });

  it('ends after the idle timeout, except while it is paused', async () => {
    const address = await peer((connection, message) => sendEntries(connection, message.entry, 3));
    const idle_timeout_ms = 80;
    const { fetch: stream, entries, ends } = fetch(address, { idle_timeout_ms });
    await entries.take(3);
    stream.pause();
    const another = fetch(address, { idle_timeout_ms });
    expect(await another.ends.next()).to.equal('no data for 80 ms');
    const third = fetch(address, { idle_timeout_ms });
    await third.ends.next();
    expect(ends.all).to.be.empty;
    stream.resume();
    expect(await ends.next()).to.equal('no data for 80 ms');
  });

  it('applies backpressure to the peer while paused, and receives everything after resuming', async () => {
    // More than the kernel's buffers hold.
    const total = 3_000;
    const padded = 'x'.repeat(20_000);
    let sent = 0;
    const stalls = new Inbox<number>('full buffers');
    const address = await peer((connection) => {
      const pump = (): void => {
        while (sent < total && connection.writable) {
          const request = { ...NO_REQUEST, no: requestNumber(sent) };
          connection.send({
            type: MessageType.LogResponse,
            request,
            entry: entry(sent),
            value: padded,
          });
          sent++;
        }
        stalls.push(sent);
        if (sent < total) connection.onDrain(pump);
      };
      pump();
    });
    const stream = fetch(address, { onEntry: (at, fetched_decree) => got(at, fetched_decree) });
    let count = 0;
    const seen = new Inbox<number>('entries');
    const got = (at: Entry, fetched_decree: Decree): void => {
      expect(at).to.equal(count++);
      expect(fetched_decree.value).to.have.length(padded.length);
      if (count === 10) stream.fetch.pause();
      seen.push(at);
    };
    await seen.take(10);
    await stalls.next();
    // While paused, the fetch must neither deliver buffered entries nor keep reading.
    for (let before = 0; before < sent;) {
      before = sent;
      const other = fetch(await peer((connection, message) => sendEntries(connection, message.entry, 5)));
      await other.entries.take(5);
    }
    expect(sent).to.be.below(total);
    expect(count).to.equal(10);
    stream.fetch.resume();
    await seen.take(total - 10);
  });

  it('delivers nothing and applies backpressure if it is paused before it connects', async () => {
    const total = 2_000;
    let sent = 0;
    const address = await peer((connection) => {
      const pump = (): void => {
        for (; sent < total && connection.writable; sent++) connection.send(long(sent));
        if (sent < total) connection.onDrain(pump);
      };
      pump();
    });
    const long = (n: number): Message => ({
      type: MessageType.LogResponse,
      request: decree(n),
      entry: entry(n),
      value: 'x'.repeat(30_000),
    });
    const stream = fetch(address);
    stream.fetch.pause();
    for (let before = -1; before < sent || sent === 0;) {
      before = sent;
      const other = fetch(await peer((connection, message) => sendEntries(connection, message.entry, 5)));
      await other.entries.take(5);
    }
    expect(sent).to.be.above(0).and.below(total);
    expect(stream.entries.all).to.eql([]);
    stream.fetch.resume();
    await stream.entries.take(total);
  });

  it('keeps earlier raw values intact while more entries arrive', async () => {
    const total = 20_000;
    const kept: Decree[] = [];
    const all = new Inbox<Entry>('entries');
    const onEntry = (at: Entry, fetched_decree: Decree): void => {
      kept.push(fetched_decree);
      all.push(at);
    };
    const from = await mockPeer((self) =>
      linesOf(
        self,
        Array.from({ length: total }, (_, i) => decree(i + 1)),
      ),
    );
    fetch(from, { first: entry(1), onEntry });
    await all.take(total);
    const raw = kept.filter(({ value }) => typeof value === 'object');
    expect(raw).to.have.length.above(total / 2);
    kept.forEach(({ no, value }, i) => expect([no, textOf(value)]).to.eql([i + 1, `v${i + 1}`]));
  });

  it('invokes no callback after it is cancelled from within a callback', async () => {
    const gone = new Inbox<string>('closed connections');
    const address = await peer((connection, message) => {
      connection.onDrain(() => undefined);
      sendEntries(connection, message.entry, 100);
      gone.push('served');
    });
    let count = 0;
    const stream = fetch(address, {
      onEntry: () => {
        count++;
        stream.fetch.cancel();
      },
    });
    await gone.next();
    const other = fetch(address);
    await within(other.entries.take(100), 'another stream');
    expect(count).to.equal(1);
    expect(stream.ends.all).to.be.empty;
    stream.fetch.cancel();
    stream.fetch.resume();
  });
});

describe('net, catch-up timeouts', () => {
  it('scales with the leader timeout', () => {
    expect(fetchTimeouts(400)).to.deep.equal({ connect_timeout_ms: 1_000, idle_timeout_ms: 2_000 });
    expect(fetchTimeouts(3_000)).to.deep.equal({ connect_timeout_ms: 6_000, idle_timeout_ms: 12_000 });
  });
});
