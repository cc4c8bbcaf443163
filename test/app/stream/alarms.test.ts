import { expect } from 'chai';

import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { connectionId, entry } from '../../../src/core/types/ids.js';
import { MAX_LARGE_VALUE_COST, MAX_SCHEDULED_ACTIONS } from '../../../src/core/types/limits.js';
import {
  MessageType,
  type ClientApp,
  type LogResponse,
  type Message,
} from '../../../src/core/types/message.js';
import { BEGUN_BEFORE, type PendingAction } from '../../../src/core/types/pending-action.js';
import type { LoadFile } from '../../../src/snapshots/load-file.js';
import { LogReaders } from '../../../src/app/stream/app-readers.js';
import type { ReaderConnection } from '../../../src/net/log/stream-sink.js';
import { digestOfActions, type RequestedActions } from '../../../src/app/stream/pending-actions.js';
import { textOf } from '../../../src/core/types/value.js';
import { MemoryLog } from './app-source.js';

/** A mock application that responds when the test calls `answer`. */
class Program implements ReaderConnection {
  readonly id = connectionId(1);
  readonly remote = 'the application';
  readonly writable = true;
  readonly refusals: string[] = [];
  /** The messages that it has received and not yet responded to. */
  readonly due: LogResponse[] = [];
  readonly responses: string[] = [];
  readonly problems: string[] = [];
  readonly readers: LogReaders;

  constructor(
    readonly log: MemoryLog,
    options: Partial<ClientApp> = {},
    state?: LoadFile,
  ) {
    this.readers = new LogReaders({
      source: log.timed(),
      mayRegister: () => true,
      hang_ms: 60_000,
      ...(state && { state: () => Promise.resolve(state) }),
      callbacks: {
        onAttached: () => undefined,
        onDetached: () => undefined,
        onAnswer: (at, answer, actions) => this.responses.push(`${at} ${textOf(answer)} ${actions}`),
        onAnswerTooLarge: (at) => this.responses.push(`${at} too large`),
        onReadAnswered: () => undefined,
        onProblem: ({ text }) => this.problems.push(text),
      },
    });
    const registration = { request: NO_REQUEST, entry: entry(0), later: true, ...options };
    this.readers.handle(this, { type: MessageType.ClientApp, ...registration });
  }

  send(message: Message): void {
    if (message.type === MessageType.LogResponse) this.due.push(message);
  }

  sendBytes(): void {
    throw new Error('an application gets no lines');
  }

  flush(): void {
    // Nothing is buffered.
  }

  onDrain(): void {
    // The buffer is never full.
  }

  refuse(_code: string, text: string): void {
    this.refusals.push(text);
  }

  close(): void {
    // There is no socket to close.
  }

  /** Waits for the stream to settle and returns the unanswered messages. */
  async sent(): Promise<readonly LogResponse[]> {
    this.readers.wake();
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    return this.due;
  }

  /** Responds to the oldest unanswered message. */
  answer(actions: RequestedActions = {}, value = ''): LogResponse {
    const sent = this.due.shift();
    if (sent === undefined) throw new Error('nothing is due');
    const { request, save, load } = sent;
    const file = { ...(save !== undefined && { save }), ...(load !== undefined && { load }) };
    const type = MessageType.AppResponse;
    this.readers.handle(this, { type, request, entry: sent.entry, value, ...file, ...actions });
    return sent;
  }

  get open(): readonly PendingAction[] {
    return [...(this.readers.pending_actions?.open.values() ?? [])];
  }
}

const entriesOf = (sent: readonly LogResponse[]): number[] => sent.map((one) => one.entry);

/** Returns the key of the pending alarm with the value "a". */
function nameOfA(program: Program): string {
  return program.open.find(({ value }) => value === 'a')?.key ?? '';
}

describe('net, an application with time and alarms (spec.md, "Alarms")', () => {
  let program: Program;
  afterEach(() => program.readers.stop());

  it('requests a response to every entry and sends the time at which it was logged', async () => {
    const log = new MemoryLog()
      .addSystemEntry({ time_ms: 7 })
      .add('x')
      .addSystemEntry({ time_ms: 5 })
      .add('y');
    log.forgotten.add(1).add(3);
    program = new Program(log);
    const sent = await program.sent();
    expect(sent.map(({ entry: at, value, time_ms }) => [at, value, time_ms])).to.deep.equal([
      [1, 'x', 7],
      [3, 'y', 7],
    ]);
    expect(sent.some(({ request }) => request.noset)).to.equal(false);
  });

  it('delivers an alarm once, after all earlier entries have a response', async () => {
    const log = new MemoryLog().add('x', 'y');
    program = new Program(log);
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 9 }] }, 'ok');
    const of = nameOfA(program);
    log
      .addSystemEntry({ time_ms: 8, of })
      .addSystemEntry({ time_ms: 9, of })
      .addSystemEntry({ time_ms: 9, of })
      .add('z');
    expect(entriesOf(await program.sent()), 'y has no response yet').to.deep.equal([1]);
    program.answer();
    const [alarm, ...others] = await program.sent();
    expect(alarm).to.deep.equal({
      ...{ type: MessageType.LogResponse, request: NO_REQUEST },
      ...{ entry: 3, value: 'a', time_ms: 9, later: true },
    });
    expect(entriesOf(others), 'the duplicate alarm entry waits').to.deep.equal([]);
    program.answer({}, 'rung');
    expect(entriesOf(await program.sent())).to.deep.equal([5]);
    expect(program.open).to.deep.equal([]);
    const digest = digestOfActions({ later: [{ value: 'a', at_ms: 9 }] });
    expect(program.responses).to.deep.equal([`0 ok ${digest}`, '1  0', '3 rung 0']);
  });

  it('makes no calls for entries below `calls_from`', async () => {
    const log = new MemoryLog().add('x').addSystemEntry({ time_ms: 7, calls_from: 1 }).add('y');
    program = new Program(log);
    await program.sent();
    const actions = { later: [{ value: 'a', at_ms: 9 }], call: [{ name: 'pay', value: '17' }] };
    program.answer(actions);
    expect(program.open.map(({ value }) => value)).to.deep.equal(['a']);
    const later = { call: [{ name: 'pay', value: '18' }] };
    program.answer(later);
    expect(program.open.map(({ value }) => value)).to.deep.equal(['a', '18']);
    expect(program.responses, 'the first entry has no actions digest').to.deep.equal([
      '0  0',
      `2  ${digestOfActions(later)}`,
    ]);
  });

  it('reports an unknown outcome instead of calling for an entry that another version has already answered', async () => {
    const log = new MemoryLog().add('x', 'y');
    program = new Program(log);
    await program.sent();
    program.answer({ call: [{ name: 'pay', value: '17' }] });
    log.addRewrite(1).add('z');
    expect(entriesOf(await program.sent()), 'the response to y may request a call').to.deep.equal([1]);
    program.answer({ call: [{ name: 'pay', value: '18' }], later: [{ value: 'a', at_ms: 9 }] });
    await program.sent();
    program.answer({ call: [{ name: 'pay', value: '19' }] });
    const started = program.open.map((action) => [
      action.value,
      'begun' in action && action.begun === BEGUN_BEFORE,
    ]);
    expect(started).to.have.deep.members([
      ['17', false],
      ['18', true],
      ['a', false],
      ['19', false],
    ]);
    const of = program.open.find(({ value }) => value === '18')?.key ?? '';
    log.addSystemEntry({ time_ms: 8, of, outcome: 'unknown' });
    expect((await program.sent())[0]).to.include({ value: '18', called: 'pay', outcome: 'unknown' });
  });

  it('delivers a rescheduled alarm at its new time, even if an entry for the old time was logged', async () => {
    const log = new MemoryLog().add('x', 'y');
    program = new Program(log);
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 5 }] });
    log.addSystemEntry({ time_ms: 5, of: nameOfA(program) });
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 8 }] });
    expect(await program.sent()).to.deep.equal([]);
    log.addSystemEntry({ time_ms: 8, of: nameOfA(program) });
    expect(entriesOf(await program.sent())).to.deep.equal([3]);
  });

  it('saves pending actions with the state, and restores them after a restart', async () => {
    const log = new MemoryLog().add('x');
    program = new Program(log, { saves: true });
    await program.sent();
    const saved = program.readers.save(entry(1), '/s');
    expect(entriesOf(await program.sent()), 'the pending response may request actions').to.deep.equal([0]);
    program.answer({ later: [{ value: 'a', at_ms: 5 }], call: [{ name: 'pay', value: 'x' }] });
    const open = program.open;
    expect((await program.sent()).map(({ save }) => save)).to.deep.equal(['/s']);
    log.add('y');
    await program.sent();
    program.answer();
    expect((await saved).open)
      .to.deep.equal(open)
      .and.have.length(2);
    program.readers.stop();

    program = new Program(log, { saves: true }, { entry: entry(1), file: '/s', time_ms: 3, open });
    log.addSystemEntry({ time_ms: 5, of: open[0]!.key });
    expect(await program.sent(), 'no entry before the load is acknowledged').to.have.length(1);
    expect(program.answer().load).to.equal('/s');
    await program.sent();
    expect(program.answer()).to.include({ value: 'y', time_ms: 3 });
    expect((await program.sent())[0]).to.include({ value: 'a', later: true });
    expect(program.open).to.deep.equal([open[1]]);
  });

  it('preserves pending alarms in the saved state of a version that does not support them', async () => {
    const open = [{ key: '0.a', value: 'a', at_ms: 5 }];
    const log = new MemoryLog().add('x').addSystemEntry({ time_ms: 9, of: '0.a' }).add('y');
    const state = { entry: entry(0), file: '/s', open };
    program = new Program(log, { saves: true, later: false }, state);
    await program.sent();
    program.answer();
    const saved = program.readers.save(entry(3), '/t');
    expect((await program.sent()).map(({ value, time_ms }) => [value, time_ms])).to.deep.equal([
      ['x', undefined],
      ['y', undefined],
      ['', undefined],
    ]);
    for (let i = 0; i < 3; i++) program.answer();
    expect(await saved).to.deep.equal({ open });
  });

  it('discards a response that requests too many actions, and handles the next one', async () => {
    const log = new MemoryLog().add('x', 'y');
    program = new Program(log);
    await program.sent();
    const later = Array.from({ length: MAX_SCHEDULED_ACTIONS + 1 }, (_, i) => ({ value: `${i}`, at_ms: 5 }));
    program.answer({ later });
    program.answer({ later: later.slice(1) });
    expect(program.open).to.have.length(MAX_SCHEDULED_ACTIONS);
    expect(program.responses[0]).to.equal('0 too large');
    expect(program.readers.app?.invalid?.entry, 'the entry in the status').to.equal(0);
    expect(program.problems).to.deep.equal([
      "the application's response to entry 0 requests 257 alarms and calls; the limit is 256; the response is discarded with all its alarms and calls",
    ]);
  });

  it('discards all actions of a response with an oversized one, as 0.3.0 does, and names the remedy', async () => {
    program = new Program(new MemoryLog().add('x', 'y', 'z'));
    await program.sent();
    const largest = 'a'.repeat(MAX_LARGE_VALUE_COST);
    program.answer({ later: [{ value: largest, at_ms: 5 }] });
    const before = program.open;
    expect(before).to.have.length(1);
    // The first element would cancel the pending alarm.
    program.answer({ later: [{ value: largest }, { value: `${largest}a`, at_ms: 5 }] });
    program.answer({
      later: [{ value: 'b', at_ms: 5 }],
      call: [{ name: 'pay', value: 'é'.repeat(175_000) }],
    });
    expect(program.open).to.deep.equal(before);
    expect(program.responses.slice(1)).to.deep.equal(['1 too large', '2 too large']);
    expect(program.readers.app?.invalid?.entry, 'the entry in the status').to.equal(2);
    const rest =
      'which exceeds the limit of 1048576 (keep the data in the application state and pass its key instead); ' +
      'the response is discarded with all its alarms and calls';
    expect(program.problems).to.deep.equal([
      `the application's response to entry 1 requests an alarm whose value has size 1048577, ${rest}`,
      `the application's response to entry 2 requests a call whose value has size 1050000, ${rest}`,
    ]);
  });

  it('reports that an overlong response loses its actions', async () => {
    program = new Program(new MemoryLog().add('x'));
    await program.sent();
    program.readers.refused(program.id, 'line-too-long', 'the line is too long');
    expect(program.responses).to.deep.equal(['0 too large']);
    expect(program.readers.app?.invalid?.entry, 'the entry in the status').to.equal(0);
    expect(program.problems).to.include(
      'ignoring the alarms and calls in the response to entry 0: together with the response they exceed ' +
        'the line limit; return less data, or keep it in the application state and pass its key instead',
    );
  });

  it('counts a malformed line as the pending response, so that the stream continues', async () => {
    const log = new MemoryLog().add('x', 'y');
    program = new Program(log);
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 5 }] });
    log.addSystemEntry({ time_ms: 5, of: nameOfA(program) });
    program.readers.refused(program.id, 'malformed', 'it ends in mid-line');
    expect(program.responses).to.have.length(2).and.include('1 too large');
    expect(entriesOf(await program.sent())).to.deep.equal([1, 2]);
  });

  it('never delivers an alarm whose entry is skipped, even if it is logged again', async () => {
    const log = new MemoryLog().add('x');
    program = new Program(log);
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 5 }] });
    const of = nameOfA(program);
    log.passed_over.add(1);
    log.addSystemEntry({ time_ms: 5, of }).addSystemEntry({ time_ms: 5, of }).add('y');
    expect(entriesOf(await program.sent())).to.deep.equal([3]);
  });

  it('reports actions requested without `later`, and rejects a start in the middle of the log', async () => {
    program = new Program(new MemoryLog().add('x'), { later: false });
    await program.sent();
    program.answer({ later: [{ value: 'a', at_ms: 5 }] });
    expect(program.problems[0]).to.include(': the application did not set "later"');
    expect(program.responses).to.deep.equal(['0  0']);
    program.readers.stop();
    program = new Program(new MemoryLog().add('x'), { entry: entry(1) });
    expect(program.refusals[0]).to.include('start at entry 0');
    expect(program.readers.app).to.equal(undefined);
  });
});
