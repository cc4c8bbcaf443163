import { expect } from 'chai';

import { SLICE_ITEMS } from '../../../src/common/slices.js';
import { entry, readTicket } from '../../../src/core/types/ids.js';
import {
  MessageType,
  type AppResponse,
  type LogResponse,
  type Message,
} from '../../../src/core/types/message.js';
import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { AppReads } from '../../../src/app/stream/app-reads.js';
import { AppStream } from '../../../src/app/stream/app-stream.js';
import { LogStream, READ_AHEAD_BYTES, SHORT_READ_AHEAD_ENTRIES } from '../../../src/app/stream/log-stream.js';
import { MemoryLog, responsesOf } from './app-source.js';
import type { StreamSink } from '../../../src/net/log/stream-sink.js';

/** A reader that accepts `capacity` messages until the test calls `drain`. */
class Sink implements StreamSink {
  readonly got: LogResponse[] = [];
  capacity = Infinity;
  flushes = 0;
  #listeners: (() => void)[] = [];

  get writable(): boolean {
    return this.capacity > 0;
  }

  send(message: Message): void {
    if (message.type !== MessageType.LogResponse) throw new Error(`type ${message.type} in a stream`);
    this.got.push(message);
    this.capacity--;
  }

  flush(): void {
    this.flushes++;
  }

  sendBytes(lines: Buffer): void {
    for (const message of responsesOf(lines)) this.send(message);
  }

  onDrain(listener: () => void): void {
    this.#listeners.push(listener);
  }

  get waiting(): number {
    return this.#listeners.length;
  }

  drain(capacity: number): void {
    this.capacity = capacity;
    const listeners = this.#listeners;
    this.#listeners = [];
    for (const listener of listeners) listener();
  }

  get entries(): number[] {
    return this.got.map((message) => message.entry);
  }
}

/** Runs enough event loop turns to send all available batches. */
async function settle(turns = 20): Promise<void> {
  for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
}

const failed = (reason: string) => expect.fail(reason);

function open(
  log: MemoryLog,
  kind: 'reader' | 'raw',
  first = 0,
  onFailed: (reason: string) => void = failed,
): { sink: Sink; stream: LogStream } {
  const sink = new Sink();
  const stream = new LogStream({ source: log, sink, first: entry(first), mode: { kind }, onFailed });
  return { sink, stream };
}

function numbers(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `value ${i}`);
}

describe('streaming the log', () => {
  it('sends a raw reader every chosen entry, including no-ops and duplicates (spec.md, "Learning and catch-up")', async () => {
    const log = new MemoryLog().add('a').addNoOp().add('again');
    log.skipped.add(2);
    const { sink } = open(log, 'raw');
    await settle();
    const type = MessageType.LogResponse;
    expect(sink.got).to.deep.equal([
      { type, request: { id: 65537, no: 1, noset: false }, entry: 0, value: 'a' },
      { type, request: { id: 0, no: 0, noset: true }, entry: 1, value: '' },
      { type, request: { id: 65537, no: 3, noset: false }, entry: 2, value: 'again' },
    ]);
  });

  it('sends a follower only executed entries, and requests no response', async () => {
    const log = new MemoryLog().add('a').addNoOp().add('again', 'b');
    log.skipped.add(2);
    const { sink, stream } = open(log, 'reader');
    await settle();
    expect(sink.entries).to.deep.equal([0, 3]);
    expect(sink.got.map((message) => message.request.noset)).to.deep.equal([true, true]);
    expect(stream.next).to.equal(4);
  });

  it('flushes immediately for the application, but not for other readers', async () => {
    const log = new MemoryLog().add(...numbers(3));
    const sink = new Sink();
    const bookkeeping = new AppStream(entry(0), log);
    const mode = { kind: 'app', stream: bookkeeping } as const;
    new LogStream({ source: log, sink, first: entry(0), mode, onFailed: failed });
    const raw = open(log, 'raw');
    await settle();
    expect(sink.entries).to.deep.equal([0, 1, 2]);
    expect(sink.flushes).to.equal(1);
    expect(raw.sink.flushes).to.equal(0);
  });

  it('waits for an entry that is not yet chosen, and resumes as the log grows', async () => {
    const log = new MemoryLog().add('a');
    const { sink, stream } = open(log, 'raw', 2);
    await settle();
    stream.wake();
    expect(sink.entries).to.deep.equal([]);
    expect(log.reads).to.deep.equal([]);
    log.add('b', 'c', 'd');
    stream.wake();
    await settle();
    expect(sink.entries).to.deep.equal([2, 3]);
    log.add('e');
    stream.wake();
    await settle();
    expect(sink.entries).to.deep.equal([2, 3, 4]);
  });

  it('never sends an entry that is accepted but not known to be chosen', async () => {
    const log = new MemoryLog().add('a', 'b', 'only accepted');
    log.unchosen = 1;
    const { sink, stream } = open(log, 'raw');
    await settle();
    expect(sink.entries).to.deep.equal([0, 1]);
    log.unchosen = 0;
    stream.wake();
    await settle();
    expect(sink.entries).to.deep.equal([0, 1, 2]);
  });

  it('reads one bounded batch ahead, and sends nothing while the buffer is full', async () => {
    const log = new MemoryLog().add(...numbers(1000));
    const { sink, stream } = open(log, 'reader');
    sink.capacity = 3;
    await settle();
    stream.wake();
    await settle();
    expect(sink.entries).to.deep.equal([0, 1, 2]);
    expect(stream.stuck).to.equal(true);
    expect(sink.waiting).to.equal(1);
    expect(log.reads).to.deep.equal([
      { first: 0, limit: { entries: SHORT_READ_AHEAD_ENTRIES, bytes: READ_AHEAD_BYTES } },
    ]);
    sink.drain(2);
    expect(sink.entries).to.deep.equal([0, 1, 2, 3, 4]);
    expect(log.reads).to.have.length(1);
    sink.drain(Infinity);
    await settle(100);
    expect(stream.stuck).to.equal(false);
    expect(sink.entries).to.deep.equal(Array.from({ length: 1000 }, (_, i) => i));
  });

  it('sends a raw reader a batch in one write, and nothing while the buffer is full', async () => {
    const log = new MemoryLog().add(...numbers(1000));
    const { sink, stream } = open(log, 'raw');
    sink.capacity = 0;
    await settle();
    stream.wake();
    expect(sink.entries).to.deep.equal([]);
    expect(stream.stuck).to.equal(true);
    sink.drain(1);
    await settle();
    expect(sink.entries).to.have.length(SHORT_READ_AHEAD_ENTRIES);
    expect(stream.next).to.equal(SHORT_READ_AHEAD_ENTRIES);
    expect(log.reads).to.have.length(1);
    sink.drain(Infinity);
    await settle(100);
    expect(stream.stuck).to.equal(false);
    expect(sink.entries).to.deep.equal(Array.from({ length: 1000 }, (_, i) => i));
  });

  it('sends at most one batch per event loop turn during catch-up', async () => {
    const log = new MemoryLog().add(...numbers(10 * SHORT_READ_AHEAD_ENTRIES));
    const { sink } = open(log, 'raw');
    const seen: number[] = [];
    for (let turn = 0; turn < 12; turn++) {
      seen.push(sink.got.length);
      await settle(1);
    }
    for (let i = 1; i < seen.length; i++) {
      expect(seen[i]! - seen[i - 1]!).to.be.at.most(SHORT_READ_AHEAD_ENTRIES);
    }
    await settle(20);
    expect(sink.got).to.have.length(10 * SHORT_READ_AHEAD_ENTRIES);
  });

  it("stops at the application's window until it responds", async () => {
    const log = new MemoryLog().add(...numbers(10));
    const sink = new Sink();
    const bookkeeping = new AppStream(entry(0), log, 2);
    const mode = { kind: 'app', stream: bookkeeping } as const;
    const stream = new LogStream({ source: log, sink, first: entry(0), mode, onFailed: failed });
    await settle();
    expect(sink.entries).to.deep.equal([0, 1]);
    const answer: AppResponse = {
      type: MessageType.AppResponse,
      request: NO_REQUEST,
      entry: entry(0),
      value: '',
    };
    expect(bookkeeping.check(answer).verdict).to.equal('answered');
    stream.wake();
    await settle();
    expect(sink.entries).to.deep.equal([0, 1, 2]);
    expect(stream.mode).to.equal('app');
  });

  it('sends nothing after stop, even if a read is in progress', async () => {
    const log = new MemoryLog().add('a', 'b');
    const { sink, stream } = open(log, 'raw');
    expect(log.reads).to.have.length(1);
    stream.stop();
    await settle();
    stream.wake();
    await settle();
    expect(sink.got).to.deep.equal([]);
  });

  it('reports a read error, a hole or an empty read once, and stops', async () => {
    const reasons: string[] = [];
    const log = new MemoryLog().add('a', 'b');
    log.failure = new Error('EIO');
    const { stream } = open(log, 'raw', 0, (reason) => reasons.push(reason));
    await settle();
    stream.wake();
    await settle();
    expect(reasons).to.deep.equal(['EIO']);
    const gives = async (entries: number[]) => {
      const source = new MemoryLog().add('a', 'b', 'c');
      source.read = () => Promise.resolve(entries.map((at) => source.stored(at)));
      open(source, entries.length === 0 ? 'raw' : 'reader', 0, (reason) => reasons.push(reason));
      await settle();
    };
    await gives([]);
    await gives([0, 2]);
    await gives([1]);
    expect(reasons.slice(1)).to.deep.equal([
      'the journal returned no entry 0',
      'the journal returned entry 2 instead of 1',
      'the journal returned entry 1 instead of 0',
    ]);
  });
});

describe('the stream of an application with many pending alarms', () => {
  it('indexes them in slices, and sends nothing until it has all', async () => {
    const log = new MemoryLog().add('a');
    const open = Array.from({ length: 5 * SLICE_ITEMS }, (_, i) => ({
      key: `0.${i}`,
      value: `${i}`,
      at_ms: 1,
    }));
    const app = new AppStream(entry(0), log, undefined, undefined, open);
    const sink = new Sink();
    const mode = { kind: 'app', stream: app } as const;
    const stream = new LogStream({ source: log, sink, first: entry(0), mode, onFailed: failed });
    expect(app.pending_actions.alarms).to.be.below(open.length);
    while (!app.pending_actions.is_loaded) {
      stream.wake();
      expect(sink.got).to.deep.equal([]);
      await new Promise(setImmediate);
    }
    await settle();
    expect([app.open, sink.got.length]).to.deep.equal([open, 1]);
  });
});

describe('the stream of an application after a crash', () => {
  it('withholds a read until the suspected entry has its response', async () => {
    const log = new MemoryLog().add('a');
    const suspects = { first: entry(0), end: entry(1) };
    const app = new AppStream(entry(0), log, undefined, undefined, [], suspects);
    const [sink, reads] = [new Sink(), new AppReads()];
    reads.put(entry(1), [{ ticket: readTicket(1), request: NO_REQUEST, value: 'get' }]);
    const mode = { kind: 'app', stream: app, reads } as const;
    const stream = new LogStream({ source: log, sink, first: entry(0), mode, onFailed: failed });
    await settle();
    expect(sink.got.map(({ value }) => value)).to.deep.equal(['a']);
    app.check({ type: MessageType.AppResponse, request: NO_REQUEST, entry: entry(0), value: '' });
    stream.wake();
    expect(sink.got.map(({ value }) => value)).to.deep.equal(['a', 'get']);
  });
});
