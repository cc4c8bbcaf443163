import { expect } from 'chai';
import { checkedStep } from '../../../src/keep/primary/invariants.js';
import { NO_EPOCH, formatPromotion, formatEpochCheck } from '../../../src/keep/common/log-entries.js';
import {
  FAILOVER_DELAY_MS,
  isAbandoned,
  isFailing,
  isLeaving,
  STALL_MS,
  step,
} from '../../../src/keep/primary/state-machine.js';
import { newProgramState, type ProgramState } from '../../../src/keep/primary/state.js';
import type { ProgramEffect, ProgramEvent } from '../../../src/keep/primary/events.js';

const COUNTS = '{"counts":1}';
const OVER = '{"over":2,"node":2}';

/** Epoch 1, with node 1 as the primary in session 7. */
const MINE = { ...NO_EPOCH, epoch: 1, node: 1, session: 7, has_files: true };

/** An event, or a function that builds the response to the latest request. */
type Input = ProgramEvent | ((request_id: number) => ProgramEvent);

/** Applies the events and returns the effects other than timers. */
function apply(state: ProgramState, ...events: readonly Input[]): ProgramEffect[] {
  return events
    .flatMap((event) =>
      checkedStep(state, typeof event === 'function' ? event(state.last_request_id) : event, ({ message }) =>
        expect.fail(message),
      ),
    )
    .filter(({ type }) => !type.endsWith('-timer'));
}

const responded =
  (response = COUNTS, is_latest = false): Input =>
  (request_id) => ({ type: 'answered', request_id, answer: response, is_latest });
const captured =
  (chunks: number | 'blocked' = 0, is_latest = false): Input =>
  (request_id) => ({ type: 'captured', request_id, chunks, is_latest });
const output = (no: number, bytes = 100): Input => ({ type: 'output', no, bytes });

/** Returns the state of a primary whose program is running. */
function running(): ProgramState {
  const state = newProgramState(1);
  apply(
    state,
    { type: 'session', session: 7 },
    { type: 'epoch', epochs: MINE },
    { type: 'prepared', epoch: 1 },
  );
  apply(state, captured());
  expect(apply(state, responded())).to.deep.equal([{ type: 'start' }]);
  return state;
}

describe('keep, the state machine of the primary', () => {
  it('starts the program from its replica once the log has confirmed the epoch', () => {
    const state = newProgramState(1);
    apply(state, { type: 'session', session: 7 });
    const others = { ...MINE, node: 2 };
    const earlier = { ...MINE, session: 6 };
    expect(apply(state, { type: 'epoch', epochs: others }, { type: 'epoch', epochs: earlier })).to.deep.equal(
      [],
    );
    const epochs = { ...MINE, epoch: 2 };
    expect(apply(state, { type: 'epoch', epochs })).to.deep.equal([
      { type: 'prepare', epoch: 2, is_first: false },
    ]);
    expect(apply(state, { type: 'prepared', epoch: 1 })).to.deep.equal([]);
    expect(apply(state, { type: 'prepared', epoch: 2 })).to.deep.equal([{ type: 'capture', request_id: 1 }]);
    expect(apply(state, captured())).to.deep.equal([
      { type: 'check-epoch', request_id: 2, text: formatEpochCheck(2) },
    ]);
    expect(apply(state, responded('{"counts":2}'))).to.deep.equal([{ type: 'start' }]);
  });

  it('withholds the output and ends the epoch if an assertion is false', () => {
    const state = running();
    apply(state, output(1), captured(1));
    // A mistake has left staged data unmarked as blocked, so `step` releases the output.
    state.primary!.cycle!.is_partial = true;
    const violations: string[] = [];
    const event: ProgramEvent = {
      type: 'answered',
      request_id: state.last_request_id,
      answer: COUNTS,
      is_latest: false,
    };
    const effects = checkedStep(state, event, ({ invariant }) => violations.push(invariant));
    expect(violations).to.deep.equal(['an incomplete cut releases no output']);
    expect(effects.filter(({ type }) => !type.endsWith('-timer'))).to.deep.equal([
      { type: 'disconnect' },
      { type: 'kill' },
    ]);
    const [promotion] = apply(state, { type: 'ended' }, { type: 'timer', timer: 'failover' });
    expect(promotion).to.include({ type: 'promote' });
  });

  it('continues a long cut without waiting for its epoch checks, which release nothing', () => {
    const state = running();
    const partial: Input = () => ({
      type: 'captured',
      request_id: state.primary!.cycle!.request_id!,
      chunks: 0,
      is_latest: false,
      is_partial: true,
    });
    const typesAfter = (...events: Input[]): string[] => apply(state, ...events).map(({ type }) => type);
    apply(state, output(1));
    expect(typesAfter(partial, partial)).to.eql(['capture', 'check-epoch', 'capture']);
    expect(typesAfter(partial, partial, partial)).to.eql(['capture', 'capture', 'capture']);

    apply(state, { type: 'timer', timer: 'pause' }, { type: 'timer', timer: 'stall' });
    expect(state.primary?.is_stalled, 'the check is overdue').to.equal(true);
    const request_id = state.primary!.background_check!;
    expect(typesAfter({ type: 'answered', request_id, answer: COUNTS, is_latest: true })).to.eql(['resume']);
    expect(state.primary?.is_stalled).to.equal(false);
    expect(typesAfter(captured(1), responded())).to.eql(['send', 'release', 'confirmed']);
  });

  it('defers a capture that becomes due before the files are prepared', () => {
    const due: Input = { type: 'timer', timer: 'poll' };
    const state = running();
    const effects = apply(
      state,
      { type: 'epoch', epochs: { ...MINE, epoch: 2 } },
      due,
      { type: 'ended' },
      due,
      { type: 'unprepared', epoch: 2 },
      due,
      { type: 'timer', timer: 'prepare' },
    );
    expect(effects.map(({ type }) => type)).to.deep.equal(['disconnect', 'kill', 'prepare', 'prepare']);
    expect(apply(state, { type: 'prepared', epoch: 2 })).to.deep.equal([{ type: 'capture', request_id: 3 }]);
    apply(state, captured());
    expect(apply(state, responded('{"counts":2}'))).to.deep.equal([{ type: 'start' }]);
  });

  it('releases only the output that preceded the capture', () => {
    const state = running();
    expect(apply(state, output(1))).to.deep.equal([{ type: 'capture', request_id: 3 }]);
    expect(apply(state, output(2), captured(2), output(3))).to.deep.equal([
      { type: 'send', request_id: 4, epoch: 1, no: 1, chunk: 0, is_last: false },
    ]);
    expect(apply(state, responded())).to.deep.equal([
      { type: 'send', request_id: 5, epoch: 1, no: 2, chunk: 1, is_last: true },
    ]);
    expect(apply(state, responded())).to.deep.equal([
      { type: 'release', upto: 1 },
      { type: 'confirmed' },
      { type: 'capture', request_id: 6 },
    ]);
    expect(apply(state, captured())).to.deep.equal([
      { type: 'check-epoch', request_id: 7, text: formatEpochCheck(1) },
    ]);
    expect(apply(state, responded())).to.deep.equal([{ type: 'release', upto: 3 }]);
  });

  it('also releases output up to the end of the capture if there was no later commit', () => {
    const state = running();
    apply(state, output(1), output(2), captured(1, true), output(3));
    expect(apply(state, responded())).to.deep.equal([
      { type: 'release', upto: 2 },
      { type: 'confirmed' },
      { type: 'capture', request_id: 5 },
    ]);
  });

  it('also releases later connection closes if there was no later commit', () => {
    for (const is_latest of [true, false]) {
      const state = running();
      apply(state, output(1), captured(1), output(2, 0), output(3, 0), output(4));
      const [first] = apply(state, responded(COUNTS, is_latest));
      expect(first).to.deep.equal({ type: 'release', upto: is_latest ? 3 : 1 });
    }
  });

  describe('after a read', () => {
    const captureResult = (chunks: number, is_latest = false): Input => ({
      type: 'captured',
      request_id: 6,
      chunks,
      is_latest,
    });
    const checked: Input = { type: 'answered', request_id: 5, answer: COUNTS, is_latest: false };
    const newCheck = { type: 'check-epoch', request_id: 7, text: formatEpochCheck(1) };
    let state: ProgramState;

    beforeEach(() => {
      state = running();
      apply(state, output(1), captured(), responded());
      expect(apply(state, output(2))).to.deep.equal([
        { type: 'capture', request_id: 6 },
        { type: 'check-epoch', request_id: 5, text: formatEpochCheck(1) },
      ]);
    });

    for (const [first, second] of [
      [checked, captureResult(0)],
      [captureResult(0), checked],
    ] as const) {
      it(`releases output once both the capture and the check have ended (${first === checked ? 'check' : 'capture'} first)`, () => {
        expect(apply(state, first)).to.deep.equal([]);
        expect(apply(state, second)).to.deep.equal([{ type: 'release', upto: 2 }]);
      });
    }

    it('ignores the early check if the capture finds a commit', () => {
      expect(apply(state, captureResult(1), checked).map(({ type }) => type)).to.deep.equal(['send']);
    });

    it('checks the epoch again for output that followed the early check', () => {
      expect(apply(state, checked, output(3), captureResult(0, true))).to.deep.equal([newCheck]);
    });

    it('starts no early check for output that had to wait for the previous cycle', () => {
      expect(apply(state, captureResult(0), output(3), checked)).to.deep.equal([
        { type: 'release', upto: 2 },
        { type: 'capture', request_id: 7 },
      ]);
    });

    it('checks the epoch again if the early check has failed', () => {
      expect(apply(state, { type: 'failed', request_id: 5 }, checked, captureResult(0))).to.deep.equal([
        newCheck,
      ]);
    });
  });

  describe('the epoch check that starts with a request', () => {
    const input = (has_bytes: boolean): Input => ({ type: 'input', has_bytes });
    const checked = { type: 'answered', request_id: 5, answer: COUNTS, is_latest: false } as const;
    const types = (...inputs: Input[]): string[] => apply(state, ...inputs).map(({ type }) => type);
    let state: ProgramState;

    beforeEach(() => {
      state = running();
      apply(state, output(1), captured(), responded());
      expect(apply(state, input(true))).to.deep.equal([
        { type: 'check-epoch', request_id: 5, text: formatEpochCheck(1) },
      ]);
    });

    it('leaves only the capture between the response and its release', () => {
      expect(types(checked, output(2), captured())).to.deep.equal(['capture', 'release']);
    });

    it('is repeated if a connection was opened or closed after it', () => {
      expect(types(checked, input(false), output(2))).to.deep.equal(['capture', 'check-epoch']);
    });

    it('is used for one response only', () => {
      apply(state, checked, output(2), captured());
      expect(types(output(3))).to.deep.equal(['capture', 'check-epoch']);
    });

    it('is repeated if it has failed', () => {
      expect(types({ type: 'failed', request_id: 5 }, checked, output(2), captured())).to.deep.equal([
        'capture',
        'check-epoch',
      ]);
    });
  });

  it('after an error, resends the same chunk, or captures again for all buffered output', () => {
    const state = running();
    apply(state, output(1), captured(1));
    const late = { type: 'answered', request_id: 4, answer: COUNTS, is_latest: true } as const;
    expect(apply(state, { type: 'failed', request_id: 4 }, late, output(2))).to.deep.equal([]);
    expect(apply(state, { type: 'timer', timer: 'retry' })).to.deep.equal([
      { type: 'send', request_id: 5, epoch: 1, no: 1, chunk: 0, is_last: true },
    ]);
    apply(state, responded(), captured());
    expect(apply(state, { type: 'failed', request_id: 7 }, output(3))).to.deep.equal([]);
    expect(apply(state, { type: 'timer', timer: 'retry' })).to.deep.equal([
      { type: 'capture', request_id: 8 },
    ]);
    apply(state, captured());
    expect(apply(state, responded())).to.deep.equal([{ type: 'release', upto: 3 }]);
  });

  it('disconnects and kills the program when its epoch ends, and prepares the next only after it exits', () => {
    const state = running();
    apply(state, output(1), captured());
    expect(apply(state, responded(OVER), output(2))).to.deep.equal([
      { type: 'disconnect' },
      { type: 'kill' },
    ]);
    expect(apply(state, { type: 'epoch', epochs: { ...MINE, epoch: 3 } })).to.deep.equal([]);
    expect(apply(state, { type: 'ended' })).to.deep.equal([{ type: 'prepare', epoch: 3, is_first: false }]);
  });

  it('ends its epoch when its replica reports a later one', () => {
    const epochs = { ...MINE, epoch: 2, node: 2 };
    expect(apply(running(), { type: 'epoch', epochs })).to.deep.equal([
      { type: 'disconnect' },
      { type: 'kill' },
    ]);
  });

  it('pauses the program while the epoch is unconfirmed, and resumes it on confirmation', () => {
    const state = running();
    apply(state, output(1), captured());
    expect(apply(state, { type: 'timer', timer: 'pause' })).to.deep.equal([{ type: 'pause' }]);
    expect(apply(state, responded())).to.deep.equal([{ type: 'resume' }, { type: 'release', upto: 1 }]);
  });

  it('checks the epoch periodically even without output', () => {
    const state = running();
    const due = { type: 'timer', timer: 'poll' } as const;
    expect(apply(state, due)).to.deep.equal([{ type: 'capture', request_id: 3 }]);
    expect(apply(state, captured())).to.deep.equal([]);
    expect(apply(state, due, captured())).to.deep.equal([
      { type: 'capture', request_id: 4 },
      { type: 'check-epoch', request_id: 5, text: formatEpochCheck(1) },
    ]);
  });

  it('confirms the epoch but releases nothing while the commits cannot be determined', () => {
    const state = running();
    apply(state, output(1), captured('blocked'));
    expect(apply(state, captured('blocked'), output(2, 0))).to.deep.equal([
      { type: 'check-epoch', request_id: 5, text: formatEpochCheck(1) },
    ]);
    expect(apply(state, responded(COUNTS, true))).to.deep.equal([{ type: 'capture', request_id: 6 }]);
    apply(state, captured());
    expect(apply(state, responded())).to.deep.equal([{ type: 'release', upto: 2 }]);
  });

  it('restarts an exited program in the same epoch, and backs off after repeated failures', () => {
    const state = running();
    const again = (): ProgramEffect[] => {
      apply(state, { type: 'ended' }, captured());
      return apply(state, responded());
    };
    expect(again()).to.deep.equal([{ type: 'start' }]);
    expect(again()).to.deep.equal([{ type: 'start' }]);
    expect(again()).to.deep.equal([]);
    expect(isFailing(state)).to.equal(true);
    apply(state, { type: 'timer', timer: 'steady' }, captured());
    expect(apply(state, responded())).to.deep.equal([{ type: 'start' }]);
    expect(isFailing(state)).to.equal(false);
  });

  it('retries a failing program after one second, and doubles the delay', () => {
    const state = running();
    const delays = [];
    for (let failure = 1; failure <= 9; failure++) {
      apply(state, { type: 'ended' }, captured());
      const effects = step(state, {
        type: 'answered',
        request_id: state.last_request_id,
        answer: COUNTS,
        is_latest: false,
      });
      const timer = effects.find((effect) => effect.type === 'set-timer' && effect.timer === 'backoff');
      delays.push(timer?.type === 'set-timer' ? timer.after_ms / 1_000 : 0);
      if (timer === undefined) continue;
      expect(state.program).to.equal('none');
      expect(isFailing(state)).to.equal(true);
      apply(state, { type: 'timer', timer: 'backoff' }, captured());
      expect(apply(state, responded())).to.deep.equal([{ type: 'start' }]);
    }
    expect(delays).to.deep.equal([0, 0, 1, 2, 4, 8, 16, 30, 30]);
  });

  it('reports itself as failing if the files or the port cannot be prepared, and retries later', () => {
    const state = newProgramState(1);
    const prepare = { type: 'prepare', epoch: 1, is_first: false };
    apply(state, { type: 'session', session: 7 });
    expect(apply(state, { type: 'epoch', epochs: MINE })).to.deep.equal([prepare]);
    expect(apply(state, { type: 'unprepared', epoch: 1 })).to.deep.equal([]);
    expect(isFailing(state)).to.equal(true);
    expect(apply(state, { type: 'timer', timer: 'prepare' })).to.deep.equal([prepare]);
    expect(isFailing(state)).to.equal(false);
    // Any number of retries is allowed, because the program itself has not failed.
    for (let i = 0; i < 5; i++) {
      apply(state, { type: 'unprepared', epoch: 1 }, { type: 'timer', timer: 'prepare' });
    }
    apply(state, { type: 'prepared', epoch: 1 }, captured());
    expect(apply(state, responded())).to.deep.equal([{ type: 'start' }]);
    expect(isFailing(state)).to.equal(false);
  });

  it('as the leader, promotes no other member while the primary is within its grace period', () => {
    const state = newProgramState(3);
    apply(state, { type: 'epoch', epochs: MINE });
    const members = { type: 'members', leads: true, eligible: [{ node: 3, session: 9 }] } as const;
    expect(step(state, { ...members, awaits_primary: true })).to.deep.equal([]);
    expect(step(state, members)).to.deep.equal([
      { type: 'set-timer', timer: 'failover', after_ms: FAILOVER_DELAY_MS },
    ]);
  });

  it('reports a stall while it waits for a small request, but not for a capture or an upload', () => {
    const expire: Input[] = [
      { type: 'timer', timer: 'pause' },
      { type: 'timer', timer: 'stall' },
    ];
    const upload: Input = (request_id) => ({
      type: 'captured',
      request_id,
      chunks: 1,
      is_latest: false,
      is_large: true,
    });
    const state = running();
    const isStalledAfter = (...events: readonly Input[]): boolean => {
      apply(state, ...events);
      return state.primary!.is_stalled;
    };
    expect(isStalledAfter(output(1), ...expire)).to.equal(false);
    expect(isStalledAfter(upload, ...expire)).to.equal(false);
    expect(isStalledAfter(responded(), output(2), captured(1), ...expire)).to.equal(true);
    expect(isStalledAfter(responded())).to.equal(false);
  });

  it('reports a stall if the log does not accept the first request of its epoch', () => {
    const state = newProgramState(1);
    apply(state, { type: 'session', session: 7 }, { type: 'epoch', epochs: MINE });
    expect(step(state, { type: 'prepared', epoch: 1 })).to.deep.include({
      type: 'set-timer',
      timer: 'stall',
      after_ms: STALL_MS - state.pause_after_ms,
    });
    apply(state, captured(), { type: 'timer', timer: 'stall' });
    expect(state.primary!.is_stalled).to.equal(true);
    apply(state, responded(), output(1), captured(1), { type: 'timer', timer: 'stall' });
    expect(state.primary!.is_stalled).to.equal(false);
  });

  it('as the leader, promotes another member after the primary has been missing for the failover delay', () => {
    const state = newProgramState(3);
    const members = (...eligible: readonly number[]): ProgramEvent => ({
      type: 'members',
      leads: true,
      eligible: eligible.map((node) => ({ node, session: node + 6 })),
    });
    expect(step(state, { type: 'epoch', epochs: MINE })).to.deep.equal([]);
    expect(step(state, members(3, 1))).to.deep.equal([]);
    const wait = { type: 'set-timer', timer: 'failover', after_ms: FAILOVER_DELAY_MS };
    expect(step(state, members(3, 2))).to.deep.equal([wait]);
    expect(step(state, members(3, 1))).to.deep.equal([{ type: 'clear-timer', timer: 'failover' }]);
    expect(step(state, members(3, 2))).to.deep.equal([wait]);
    const text = formatPromotion({ epoch: 2, node: 3, session: 9 });
    expect(step(state, { type: 'timer', timer: 'failover' })).to.deep.equal([
      { type: 'promote', request_id: 1, text },
    ]);
    expect(step(state, { type: 'failed', request_id: 1 })).to.deep.equal([wait]);
  });

  it('requests a new epoch after it has missed commits', () => {
    const state = running();
    expect(apply(state, { type: 'lost-track' })).to.deep.equal([{ type: 'disconnect' }, { type: 'kill' }]);
    const text = formatPromotion({ epoch: 2, node: 1, session: 7 });
    expect(apply(state, { type: 'timer', timer: 'failover' })).to.deep.equal([
      { type: 'promote', request_id: 3, text },
    ]);
  });

  it('completes a switchover only after the program has exited and all commits are replicated', () => {
    const state = running();
    const to = { node: 2, session: 8 };
    expect(apply(state, output(1), { type: 'move', to })).to.deep.equal([
      { type: 'capture', request_id: 3 },
      { type: 'stop' },
    ]);
    // Output and commits during the shutdown are replicated like any others.
    apply(state, captured(), output(2), { type: 'ended' });
    expect(apply(state, responded())).to.deep.equal([
      { type: 'release', upto: 1 },
      { type: 'capture', request_id: 5 },
    ]);
    apply(state, captured(1));
    expect(apply(state, responded())).to.deep.equal([
      { type: 'release', upto: 2 },
      { type: 'confirmed' },
      { type: 'capture', request_id: 7 },
    ]);
    const text = formatPromotion({ epoch: 2, ...to });
    expect(apply(state, captured())).to.deep.equal([{ type: 'promote', request_id: 8, text }]);
  });

  it('stops the program gracefully even if no other member can take over', () => {
    const state = running();
    apply(state, { type: 'move', to: { node: 1, session: 7 } }, { type: 'timer', timer: 'poll' }, captured());
    expect(isLeaving(state)).to.equal(true);
    apply(state, { type: 'ended' });
    apply(state, responded(), captured(1));
    expect(apply(state, responded())).to.deep.equal([
      { type: 'confirmed' },
      { type: 'capture', request_id: 6 },
    ]);
    expect(apply(state, captured())).to.deep.equal([{ type: 'disconnect' }]);
    expect(isLeaving(state)).to.equal(false);
  });

  describe('at a shutdown during the first copy', () => {
    const shutdown: Input = { type: 'move', to: { node: 1, session: 7 }, is_shutdown: true };

    /** Returns the state of a primary with a pending capture for its initial files. */
    function copying(): ProgramState {
      const state = newProgramState(1);
      const epochs = { ...MINE, has_files: false };
      apply(
        state,
        { type: 'session', session: 7 },
        { type: 'epoch', epochs },
        { type: 'prepared', epoch: 1 },
      );
      return state;
    }

    it('waits for the pending cycle, which may complete the copy', () => {
      const state = copying();
      for (const event of [shutdown, captured(1), responded(), { type: 'ended' } as const]) {
        apply(state, event);
        expect(isAbandoned(state.primary!)).to.equal(false);
      }
      apply(state, captured());
      expect(state.primary).to.equal(undefined);
    });

    it('does not wait for a partial cycle, and starts no further one', () => {
      const state = copying();
      apply(state, shutdown, (request_id) => ({
        type: 'captured',
        request_id,
        chunks: 1,
        is_latest: false,
        is_partial: true,
      }));
      expect(isAbandoned(state.primary!)).to.equal(true);
      expect(apply(state, responded(), { type: 'timer', timer: 'poll' })).to.deep.equal([
        { type: 'confirmed' },
      ]);
      expect(isAbandoned(state.primary!)).to.equal(true);
    });
  });
});

describe('keep, an abrupt switchover', () => {
  const crash = { type: 'crash', to: { node: 2, session: 9 } } as const;

  it('kills the program, releases nothing more, and counts no failure', () => {
    const state = running();
    apply(state, output(1), captured(1));
    const chunk = state.last_request_id;
    expect(apply(state, crash).map(({ type }) => type)).to.eql(['disconnect', 'kill', 'promote']);
    expect(state.promotion).to.include({ epoch: 2, ...crash.to });
    expect(
      apply(state, () => ({ type: 'answered', request_id: chunk, answer: COUNTS, is_latest: true })),
    ).to.eql([]);
    expect(apply(state, { type: 'ended' })).to.eql([]);
    expect(state).to.include({ failures: 0, last_crashed_epoch: 1 });
  });

  it('cuts short a switchover that has not replicated its last commits', () => {
    const state = running();
    apply(state, { type: 'move', to: { node: 3, session: 8 } }, { type: 'ended' });
    expect(apply(state, crash).map(({ type }) => type)).to.eql(['disconnect', 'promote']);
    expect(state.promotion).to.include(crash.to);
  });

  it('cuts short a restart that waits for the last commits of the previous run', () => {
    const state = running();
    apply(state, { type: 'ended' }, captured(1));
    expect(apply(state, crash).map(({ type }) => type)).to.eql(['disconnect', 'promote']);
  });

  it('promotes a member again if the promotion is lost', () => {
    const state = running();
    apply(state, crash, (request_id) => ({ type: 'failed', request_id }));
    expect(state.awaits_failover).to.equal(true);
    expect(apply(state, { type: 'timer', timer: 'failover' }).map(({ type }) => type)).to.eql(['promote']);
  });

  it('is ignored until the program runs, because the initial files may not be replicated', () => {
    const state = newProgramState(1);
    const epochs = { ...MINE, has_files: false };
    apply(state, { type: 'session', session: 7 }, { type: 'epoch', epochs }, { type: 'prepared', epoch: 1 });
    expect(apply(state, crash)).to.eql([]);
  });
});
