import { connect } from 'node:net';
import { once } from 'node:events';

import { expect } from 'chai';

import { NO_REQUEST, type Request } from '../../../src/core/types/decree.js';
import type { ErrorCode } from '../../../src/core/types/errors.js';
import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import { connectionId, entry, readTicket, requestNumber, clientId } from '../../../src/core/types/ids.js';
import { MAX_LARGE_VALUE_COST } from '../../../src/core/types/limits.js';
import {
  MessageType,
  type AppResponse,
  type ClientApp,
  type Message,
} from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { Committer } from '../../../src/app/stream/committer.js';
import { LogReaders, type LogReadersOptions } from '../../../src/app/stream/app-readers.js';
import type { ReaderConnection } from '../../../src/net/log/stream-sink.js';
import type { AppProblem } from '../../../src/app/stream/app-problem.js';
import { openClientListener, type ClientConnection } from '../../../src/net/clients/client-listener.js';
import { CatchUpThrottle } from '../../../src/net/log/catch-up-throttle.js';
import { ANY_SNAPSHOT, type OpenSnapshot } from '../../../src/net/log/snapshot-stream.js';
import { WAIT_TIMEOUT_MS } from '../../support/process.js';
import { MemoryLog, responsesOf, signal } from './app-source.js';

class Connection implements ReaderConnection {
  readonly id;
  readonly remote: string;
  readonly got: Message[] = [];
  readonly refusals: { code: ErrorCode; text: string; request: Request }[] = [];
  writable = true;
  closed = false;

  constructor(number: number) {
    this.id = connectionId(number);
    this.remote = `reader ${number}`;
  }

  send(message: Message): void {
    this.got.push(message);
  }

  flush(): void {
    // Nothing is buffered.
  }

  sendBytes(lines: Buffer): void {
    for (const message of responsesOf(lines)) this.send(message);
  }

  onDrain(): void {
    // A full buffer never drains in these tests.
  }

  refuse(code: ErrorCode, text: string, request: Request): void {
    this.refusals.push({ code, text, request });
  }

  close(): void {
    this.closed = true;
  }

  /** The received entries, with `!` where a response is required. */
  get entries(): string[] {
    return this.got.map((message) => {
      if (message.type !== MessageType.LogResponse) throw new Error(`type ${message.type} in a stream`);
      return `${message.entry}${message.request.noset ? '' : '!'}`;
    });
  }
}

function clientApp(first = 0, noset = false): ClientApp {
  return { type: MessageType.ClientApp, request: { ...NO_REQUEST, noset }, entry: entry(first) };
}

function answer(at: number, value = `answer ${at}`): AppResponse {
  return { type: MessageType.AppResponse, request: NO_REQUEST, entry: entry(at), value };
}

async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
}

interface Fixture {
  log: MemoryLog;
  readers: LogReaders;
  events: string[];
  problems: AppProblem[];
}

interface FixtureOptions {
  mayRegister?: () => boolean;
  hang_ms?: number;
  newPace?: () => CatchUpThrottle;
  onProblem?: (problem: AppProblem) => void;
  until?: () => Promise<void> | undefined;
  resume?: LogReadersOptions['resume'];
}

function fixture(options: FixtureOptions = {}): Fixture {
  const log = new MemoryLog().add('a', 'b', 'c');
  const events: string[] = [];
  const problems: AppProblem[] = [];
  const readers = new LogReaders({
    source: log,
    mayRegister: options.mayRegister ?? (() => true),
    hang_ms: options.hang_ms ?? 60_000,
    ...(options.newPace && { newPace: options.newPace }),
    until: options.until,
    resume: options.resume,
    callbacks: {
      onAttached: (first, reads) => events.push(`attached from ${first}${reads ? ', answers reads' : ''}`),
      onDetached: (due) => events.push(`detached at ${due ?? 'nothing'}`),
      onAnswer: (at, answer) => events.push(`${at} = ${textOf(answer)}`),
      onAnswerTooLarge: (at) => events.push(`${at} too large`),
      onReadAnswered: (ticket, answer) => events.push(`read ${ticket} = ${textOf(answer ?? 'too large')}`),
      onProblem: (problem) => {
        problems.push(problem);
        options.onProblem?.(problem);
      },
    },
  });
  return { log, readers, events, problems };
}

describe('log readers on a port (spec.md, "Applications")', () => {
  it('releases the hold of a snapshot when the peer disconnects, not when it is sent', async () => {
    const { log, readers, events } = fixture();
    const snapshot: OpenSnapshot = {
      name: 's',
      entry: entry(3),
      read: () => Promise.resolve(Buffer.alloc(0)),
      close: () => Promise.resolve(void events.push('sent')),
      release: () => events.push('released'),
    };
    Object.assign(log, { first: () => entry(3), openSnapshot: () => Promise.resolve(snapshot) });
    const peer = new Connection(1);
    readers.handle(peer, { ...clientApp(0, true), snapshot: ANY_SNAPSHOT });
    await settle();
    expect(events).to.deep.equal(['sent']);
    readers.closed(peer.id);
    expect(events).to.deep.equal(['sent', 'released']);
  });

  it('registers the first reader as the application and later ones as followers', async () => {
    const { readers, events } = fixture();
    const [app, second, third] = [new Connection(1), new Connection(2), new Connection(3)];
    readers.handle(app, clientApp());
    readers.handle(second, clientApp(1));
    readers.handle(third, clientApp(2, true));
    await settle();
    expect(app.entries).to.deep.equal(['0!', '1!', '2!']);
    expect(second.entries).to.deep.equal(['1', '2']);
    expect(third.entries).to.deep.equal(['2!']);
    expect(readers.app).to.deep.equal({ id: 1, next: 3, done: 0, unanswered: 3 });
    readers.handle(app, answer(0));
    readers.handle(app, answer(1));
    expect(events).to.deep.equal(['attached from 0', '0 = answer 0', '1 = answer 1']);
    expect(readers.size).to.equal(3);
    readers.closed(app.id);
    expect(events.at(-1)).to.equal('detached at 2');
    expect(readers.app).to.equal(undefined);
    // Another application can now register.
    const fourth = new Connection(4);
    readers.handle(fourth, clientApp(3));
    expect(readers.app?.id).to.equal(4);
    readers.stop();
  });

  it('counts a save as busy only until the application responds to a later entry', async () => {
    const { log, readers } = fixture();
    const app = new Connection(1);
    readers.handle(app, { ...clientApp(), saves: true });
    await settle();
    const saved = readers.save(entry(3), '/state');
    log.add('d');
    readers.wake();
    await settle();
    for (const at of [0, 1, 2]) readers.handle(app, answer(at));
    await settle();
    expect(readers.app?.saves).to.deep.equal({ busy: 'saving' });
    readers.handle(app, answer(3));
    expect(readers.app?.saves).to.deep.equal({ busy: undefined });
    readers.handle(app, { ...answer(3, ''), save: '/state' });
    expect(await saved).to.deep.equal({ open: [] });
    readers.stop();
  });

  it('sends nothing to an application that requires the time until a time is logged', async () => {
    const { log, readers, events, problems } = fixture();
    const time = { logged: undefined as LoggedTime | undefined, time_ms: 5_000, problem: 'not yet' };
    log.time = time;
    const [named, app] = [new Connection(1), new Connection(2)];
    readers.handle(named, { ...clientApp(1), later: true });
    expect(named.refusals[0]?.text).to.include('cannot resume from an entry');
    expect(problems.map(({ kind }) => kind)).to.deep.equal(['refused']);
    readers.handle(app, { ...clientApp(), later: true, reads: true });
    readers.read(entry(3), [{ ticket: readTicket(1), request: NO_REQUEST, value: 'get x' }]);
    await settle();
    expect(events).to.deep.equal(['attached from 0, answers reads']);
    expect(app.got).to.be.empty;
    time.logged = { began_ms: 1_000, now_ms: 4_000 };
    readers.wake();
    await settle();
    const times = app.got.map((message) => message.type === MessageType.LogResponse && message.time_ms);
    expect(times).to.deep.equal([1_000, 1_000, 1_000, 4_990]);
    readers.stop();
  });

  it("holds the application's registration until its version is known, and streams to other readers meanwhile", async () => {
    let resolveVersion: (() => void) | undefined;
    let is_known = false;
    const known = new Promise<void>((resolve) => (resolveVersion = resolve)).then(
      () => void (is_known = true),
    );
    const { readers, events } = fixture({ until: () => (is_known ? undefined : known) });
    const [gone, app, reader] = [1, 2, 3].map((n) => new Connection(n));
    readers.handle(gone!, clientApp());
    readers.closed(gone!.id);
    readers.handle(app!, clientApp());
    readers.handle(reader!, clientApp());
    await settle();
    expect([events, app!.entries, reader!.entries]).to.deep.equal([[], [], ['0', '1', '2']]);
    resolveVersion?.();
    await settle();
    expect([events, app!.entries]).to.deep.equal([['attached from 0'], ['0!', '1!', '2!']]);
    readers.stop();
  });

  it('submits a read immediately if its index has been sent, even while other reads wait', async () => {
    const { readers } = fixture();
    const app = new Connection(1);
    readers.handle(app, { ...clientApp(), reads: true });
    await settle();
    app.got.length = 0;
    for (const index of [9, 2, 3]) {
      readers.read(entry(index), [{ ticket: readTicket(index), request: NO_REQUEST, value: 'get x' }]);
    }
    expect(app.entries).to.deep.equal(['2!', '3!']);
    readers.stop();
  });

  it('creates a throttle for each follower, but none for the application', () => {
    let paces = 0;
    const newPace = (): CatchUpThrottle => {
      paces++;
      return new CatchUpThrottle({ entries: 1, bytes: 1 }, { isBusy: () => true, now_ms: () => 0 });
    };
    const { readers } = fixture({ newPace });
    const seen = [false, false, true].map((noset, i) => {
      readers.handle(new Connection(i + 1), clientApp(0, noset));
      return paces;
    });
    expect(seen).to.eql([0, 1, 2]);
  });

  it('treats a reader as a follower if registration is not permitted', async () => {
    const { readers, events } = fixture({ mayRegister: () => false });
    const follower = new Connection(1);
    readers.handle(follower, clientApp());
    await settle();
    expect(follower.entries).to.deep.equal(['0', '1', '2']);
    expect(events).to.deep.equal([]);
    readers.stop();
    expect(follower.closed).to.equal(true);
  });

  it('rejects responses from other connections than the application, and a second stream on one connection', async () => {
    const { readers, events, problems } = fixture();
    const [app, follower, unregistered] = [new Connection(1), new Connection(2), new Connection(3)];
    readers.handle(app, clientApp());
    readers.handle(follower, clientApp());
    await settle();
    const request: Request = { id: clientId(65537), no: requestNumber(1), noset: false };
    readers.handle(follower, { ...answer(0), request });
    readers.handle(unregistered, answer(0));
    readers.handle(app, clientApp(0, true));
    expect(follower.refusals.map(({ code }) => code)).to.deep.equal(['not-allowed']);
    expect(follower.refusals[0]!.request).to.equal(request);
    expect(unregistered.refusals.map(({ code }) => code)).to.deep.equal(['not-allowed']);
    expect(app.refusals.map(({ text }) => text)).to.deep.equal([
      'this connection is already streaming the log; open another connection for a second stream',
    ]);
    expect(events).to.deep.equal(['attached from 0']);
    expect(problems).to.deep.equal([]);
    readers.stop();
  });

  it('reports out-of-order, unsolicited and duplicate responses, and continues', async () => {
    const { log, readers, events, problems } = fixture();
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    for (const at of [1, 7, 0, 0, 2]) readers.handle(app, answer(at));
    expect(events).to.deep.equal(['attached from 0', '0 = answer 0', '2 = answer 2']);
    expect(problems.map(({ kind, entry }) => `${kind} ${entry ?? ''}`)).to.deep.equal([
      'out-of-order 1',
      'never-sent 7',
      'twice 0',
    ]);
    log.add('d');
    readers.wake();
    await settle();
    readers.handle(app, answer(3));
    expect(events.at(-1)).to.equal('3 = answer 3');
    readers.stop();
    expect(events.at(-1)).to.equal('detached at nothing');
  });

  it('treats an entry as executed if its response is too large or its line too long', async () => {
    const { readers, events, problems } = fixture();
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    readers.handle(app, answer(0, 'x'.repeat(MAX_LARGE_VALUE_COST + 1)));
    readers.refused(app.id, 'line-too-long', 'endless');
    readers.handle(app, answer(2, 'x'.repeat(MAX_LARGE_VALUE_COST)));
    expect(events.slice(0, 3)).to.deep.equal(['attached from 0', '0 too large', '1 too large']);
    expect(events[3]).to.match(/^2 = xxx/);
    readers.refused(app.id, 'line-too-long', 'endless');
    readers.refused(connectionId(9), 'line-too-long', 'endless');
    expect(events).to.have.length(4);
    expect(problems.map(({ kind, entry }) => [kind, entry])).to.deep.equal([
      ['answer-too-large', 0],
      ['refused', undefined],
      ['answer-too-large', 1],
      ['refused', undefined],
    ]);
    readers.stop();
  });

  it('counts a rejected line as the pending response, so that later responses are accepted', async () => {
    const { log, readers, events, problems } = fixture();
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    readers.refused(app.id, 'malformed', 'value must be a string, got 42');
    readers.handle(app, answer(1));
    readers.handle(app, answer(2));
    expect(events).to.deep.equal(['attached from 0', '1 = answer 1', '2 = answer 2']);
    expect(problems).to.deep.equal([
      {
        kind: 'refused',
        text: 'the application sent an invalid message (malformed): value must be a string, got 42',
      },
    ]);
    readers.refused(app.id, 'malformed', 'sent while no response was pending');
    log.add('d', 'e');
    readers.wake();
    await settle();
    readers.handle(app, answer(4));
    expect(problems.at(-1)).to.deep.include({ kind: 'out-of-order', entry: 4 });
    readers.stop();
  });

  it('remembers an invalid response beyond later ones, but not stray output before a valid one', async () => {
    const { readers } = fixture();
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    readers.refused(app.id, 'malformed', 'a debug line');
    readers.handle(app, answer(0));
    expect(readers.app?.invalid).to.equal(undefined);
    readers.refused(app.id, 'malformed', 'value must be a string, got 42');
    readers.handle(app, answer(2));
    expect(readers.app?.invalid).to.deep.equal({ entry: 1, reason: 'value must be a string, got 42' });
    readers.stop();
  });

  it('demotes an application that half-closes its connection to a follower', async () => {
    const { log, readers, events } = fixture();
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    readers.ended(app.id);
    log.add('d');
    readers.wake();
    await settle();
    expect(events).to.deep.equal(['attached from 0', 'detached at 0']);
    expect(app.entries).to.deep.equal(['0!', '1!', '2!', '3']);
    expect(app.closed).to.equal(false);
    readers.stop();
  });

  it('reports an unresponsive application once per stalled entry', async () => {
    const [first, second] = [signal<AppProblem>(), signal<AppProblem>()];
    const { log, readers, problems } = fixture({
      hang_ms: 15,
      onProblem: (problem) => (problem.entry === 0 ? first : second).resolve(problem),
    });
    const app = new Connection(1);
    readers.handle(app, clientApp());
    expect(await first.promise).to.deep.include({ kind: 'hanging', entry: 0 });
    expect(readers.app?.hanging).to.equal(0);
    for (const at of [0, 1, 2]) readers.handle(app, answer(at));
    expect(readers.app?.hanging).to.equal(undefined);
    log.add('d');
    app.writable = false;
    readers.wake();
    expect(await second.promise).to.deep.include({ kind: 'hanging', entry: 3 });
    expect(problems).to.have.length(2);
    readers.stop();
  });

  it('closes a reader and reports the cause when the log cannot be read', async () => {
    const { log, readers, events, problems } = fixture();
    log.failure = new Error('EIO');
    const app = new Connection(1);
    readers.handle(app, clientApp());
    await settle();
    expect(app.closed).to.equal(true);
    expect(readers.size).to.equal(0);
    expect(events).to.deep.equal(['attached from 0', 'detached at nothing']);
    expect(problems).to.deep.equal([{ kind: 'read-failed', text: 'cannot stream the log to reader 1: EIO' }]);
  });

  it('bounds the buffer of a client that never reads, and serves the others (spec.md, "Limits")', async () => {
    const { log, readers, problems } = fixture();
    const entries = 500;
    const value = 'x'.repeat(60_000);
    log.add(...Array.from({ length: entries - 3 }, () => value));
    const connections: ClientConnection[] = [];
    const listener = await openClientListener({
      address: { address: '127.0.0.1', port: '0' },
      onMessage: (connection, message) => {
        if (message.type !== MessageType.ClientApp) return;
        connections.push(connection);
        readers.handle(connection, message);
      },
      onEnded: (connection) => readers.ended(connection.id),
      onClosed: (connection) => readers.closed(connection.id),
      onRefused: () => undefined,
      isBusy: (connection) => readers.reads(connection.id),
      log: () => undefined,
    });
    const port = Number(listener.address.port);
    const lazy = connect(port, '127.0.0.1').pause();
    await once(lazy, 'connect');
    lazy.write('{"type":13,"request":{"noset":true}}\n');
    const eager = connect(port, '127.0.0.1');
    await once(eager, 'connect');
    eager.write('{"type":13,"request":{"noset":true}}\n');
    let lines = 0;
    // The 30 MB take over ten seconds on a busy machine.
    const done = signal(WAIT_TIMEOUT_MS);
    eager.on('data', (chunk: Buffer) => {
      for (const byte of chunk) if (byte === 0x0a) lines++;
      if (lines === entries) done.resolve();
    });
    await done.promise;
    expect(connections).to.have.length(2);
    const [never] = connections as [ClientConnection];
    expect(never.remote).to.equal(`127.0.0.1:${lazy.localPort ?? 0}`);
    expect(never.open).to.equal(true);
    expect(never.buffered_bytes).to.be.within(1, 512 * 1024);
    expect(problems).to.deep.equal([]);
    lazy.destroy();
    eager.destroy();
    readers.stop();
    await listener.close();
  });
});

describe('log readers, with an application that presents a token', () => {
  const HELLO = { ...clientApp(), saves: true, reads: true, resume: 'new' };

  async function connectApp(options: FixtureOptions = {}): Promise<Fixture & { app: Connection }> {
    const committer = new Committer({
      resumed: undefined,
      isUseful: () => false,
      write: () => Promise.resolve(undefined),
      wake: () => made.readers.wake(),
      now_ms: () => 0,
    });
    const made: Fixture = fixture({
      ...options,
      resume: () => Promise.resolve({ state: undefined, committer }),
    });
    const app = new Connection(1);
    made.readers.handle(app, HELLO);
    await settle();
    return { ...made, app };
  }

  it('refuses it on a client port, without save and load, or with an entry', () => {
    const resume = (): never => expect.fail('it was admitted');
    for (const [options, hello] of [
      [{}, HELLO],
      [{ resume }, { ...HELLO, saves: false }],
      [{ resume }, { ...HELLO, entry: entry(2) }],
    ] as const) {
      const app = new Connection(1);
      fixture(options).readers.handle(app, hello);
      expect(app.refusals[0]?.text).to.include('must be started with --app');
      expect(app.got).to.deep.equal([]);
    }
  });

  it('sends no entry, read or save until the preceding commit is acknowledged', async () => {
    const { readers, app } = await connectApp();
    readers.read(entry(0), [{ ticket: readTicket(1), request: NO_REQUEST, value: 'get x' }]);
    await settle();
    expect(app.got).to.have.length(1);
    expect(app.got[0]).to.include({ commit: 'new' });
    readers.handle(app, { ...answer(0, ''), commit: 'new' });
    await settle();
    expect(app.got).to.have.length(5);

    const saved = readers.save(entry(3), 'file');
    for (const at of [0, 1, 2]) {
      await settle();
      expect(app.got).to.have.length(5);
      readers.handle(app, answer(at));
    }
    await settle();
    expect(app.got).to.have.length(6);
    expect(app.got[5]).to.include({ entry: 3, commit: 'paxosd-no-checkpoint' });
    readers.handle(app, { ...answer(3, ''), commit: 'paxosd-no-checkpoint' });
    expect(app.got[6]).to.include({ entry: 3, save: 'file' });
    readers.handle(app, { ...answer(3, ''), save: 'file' });
    await saved;
    readers.stop();
  });

  for (const [cause, response] of Object.entries({
    'cannot commit its database: disk full': { ...answer(0, 'disk full'), commit: 'new' },
    'acknowledged a commit that was not requested': { ...answer(0, ''), commit: 'other' },
  })) {
    it(`disconnects one that ${cause}`, async () => {
      const { readers, problems, app } = await connectApp();
      readers.handle(app, response);
      expect(app.closed).to.equal(true);
      expect(problems[0]?.cause).to.equal(cause);
      readers.stop();
    });
  }

  it('reports a commit that hangs, and blames no entry', async () => {
    const reported = signal<AppProblem>();
    const { readers, events } = await connectApp({ hang_ms: 10, onProblem: reported.resolve });
    // The timer of the watch does not keep the process alive.
    const keep_alive = setTimeout(() => undefined, WAIT_TIMEOUT_MS);
    expect((await reported.promise).text).to.include('has not answered a commit');
    clearTimeout(keep_alive);
    expect(readers.app?.wait?.step).to.equal('commit');
    readers.stop();
    expect(events.at(-1)).to.equal('detached at nothing');
  });
});
