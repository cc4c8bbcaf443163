import { expect } from 'chai';
import { NO_EPOCH, formatHold, formatEpochCheck } from '../../src/keep/common/log-entries.js';
import {
  isFailing,
  isLeaving,
  newProgramState,
  step,
  FAILOVER_DELAY_MS,
  type ProgramEffect,
  type ProgramEvent,
  type ProgramState,
} from '../../src/keep/primary/state-machine.js';

const COUNTS = '{"counts":1}';
const OVER = '{"over":2,"node":2}';

/** Epoch 1 of node 1, which goes by session 7. */
const MINE = { ...NO_EPOCH, epoch: 1, node: 1, session: 7, has_files: true };

/** An event, or one that answers what the holder has asked last. */
type Told = ProgramEvent | ((asked: number) => ProgramEvent);

/** Tells the holder what has happened, and returns what it wants, but for timers. */
function tell(state: ProgramState, ...events: readonly Told[]): ProgramEffect[] {
  return events
    .flatMap((event) => step(state, typeof event === 'function' ? event(state.asks) : event))
    .filter(({ type }) => !type.endsWith('-timer'));
}

const answered =
  (answer = COUNTS, is_latest = false): Told =>
  (ask) => ({ type: 'answered', ask, answer, is_latest });
const looked =
  (parts: number | 'blocked' = 0, is_latest = false): Told =>
  (ask) => ({ type: 'polled', ask, parts, is_latest });
const output = (no: number, bytes = 100): Told => ({ type: 'output', no, bytes });

/** A holder whose program runs. */
function running(): ProgramState {
  const state = newProgramState(1);
  tell(
    state,
    { type: 'session', session: 7 },
    { type: 'epoch', epochs: MINE },
    { type: 'prepared', epoch: 1 },
  );
  tell(state, looked());
  expect(tell(state, answered())).to.deep.equal([{ type: 'start' }]);
  return state;
}

describe('keep, holder', () => {
  it('starts the program from its own copy, when the log says that the epoch lasts', () => {
    const state = newProgramState(1);
    tell(state, { type: 'session', session: 7 });
    const others = { ...MINE, node: 2 };
    const earlier = { ...MINE, session: 6 };
    expect(tell(state, { type: 'epoch', epochs: others }, { type: 'epoch', epochs: earlier })).to.deep.equal(
      [],
    );
    const epochs = { ...MINE, epoch: 2 };
    expect(tell(state, { type: 'epoch', epochs })).to.deep.equal([
      { type: 'prepare', epoch: 2, is_first: false },
    ]);
    expect(tell(state, { type: 'prepared', epoch: 1 })).to.deep.equal([]);
    expect(tell(state, { type: 'prepared', epoch: 2 })).to.deep.equal([{ type: 'poll', ask: 1 }]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'ask', ask: 2, text: formatEpochCheck(2) }]);
    expect(tell(state, answered('{"counts":2}'))).to.deep.equal([{ type: 'start' }]);
  });

  it('lets go what was said when commits were looked for, and not what came later', () => {
    const state = running();
    expect(tell(state, output(1))).to.deep.equal([{ type: 'poll', ask: 3 }]);
    expect(tell(state, output(2), looked(2), output(3))).to.deep.equal([
      { type: 'send', ask: 4, epoch: 1, no: 1, part: 0, is_last: false },
    ]);
    expect(tell(state, answered())).to.deep.equal([
      { type: 'send', ask: 5, epoch: 1, no: 2, part: 1, is_last: true },
    ]);
    expect(tell(state, answered())).to.deep.equal([
      { type: 'release', upto: 1 },
      { type: 'confirmed' },
      { type: 'poll', ask: 6 },
    ]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'ask', ask: 7, text: formatEpochCheck(1) }]);
    expect(tell(state, answered())).to.deep.equal([{ type: 'release', upto: 3 }]);
  });

  it('lets go what was said until the log was asked, if nothing was committed since commits were looked for', () => {
    const state = running();
    tell(state, output(1), output(2), looked(1, true), output(3));
    expect(tell(state, answered())).to.deep.equal([
      { type: 'release', upto: 2 },
      { type: 'confirmed' },
      { type: 'poll', ask: 5 },
    ]);
  });

  it('lets connections end with what was said before, if nothing was committed since', () => {
    for (const is_latest of [true, false]) {
      const state = running();
      tell(state, output(1), looked(1), output(2, 0), output(3, 0), output(4));
      const [first] = tell(state, answered(COUNTS, is_latest));
      expect(first).to.deep.equal({ type: 'release', upto: is_latest ? 3 : 1 });
    }
  });

  it('waits out errors: a part comes again as it was, a question for all that waits by then', () => {
    const state = running();
    tell(state, output(1), looked(1));
    const late = { type: 'answered', ask: 4, answer: COUNTS, is_latest: true } as const;
    expect(tell(state, { type: 'failed', ask: 4 }, late, output(2))).to.deep.equal([]);
    expect(tell(state, { type: 'timer', timer: 'retry' })).to.deep.equal([
      { type: 'send', ask: 5, epoch: 1, no: 1, part: 0, is_last: true },
    ]);
    tell(state, answered(), looked());
    expect(tell(state, { type: 'failed', ask: 7 }, output(3))).to.deep.equal([]);
    expect(tell(state, { type: 'timer', timer: 'retry' })).to.deep.equal([{ type: 'poll', ask: 8 }]);
    tell(state, looked());
    expect(tell(state, answered())).to.deep.equal([{ type: 'release', upto: 3 }]);
  });

  it('silences and kills the program when its epoch is over, and starts the next one when that is gone', () => {
    const state = running();
    tell(state, output(1), looked());
    expect(tell(state, answered(OVER), output(2))).to.deep.equal([{ type: 'disconnect' }, { type: 'kill' }]);
    expect(tell(state, { type: 'epoch', epochs: { ...MINE, epoch: 3 } })).to.deep.equal([]);
    expect(tell(state, { type: 'ended' })).to.deep.equal([{ type: 'prepare', epoch: 3, is_first: false }]);
  });

  it('hears from its own copy, too, that its epoch is over', () => {
    const epochs = { ...MINE, epoch: 2, node: 2 };
    expect(tell(running(), { type: 'epoch', epochs })).to.deep.equal([
      { type: 'disconnect' },
      { type: 'kill' },
    ]);
  });

  it('freezes a program whose epoch nobody confirms, and lets it go on', () => {
    const state = running();
    tell(state, output(1), looked());
    expect(tell(state, { type: 'timer', timer: 'freeze' })).to.deep.equal([{ type: 'freeze' }]);
    expect(tell(state, answered())).to.deep.equal([{ type: 'thaw' }, { type: 'release', upto: 1 }]);
  });

  it('asks now and then though the program says nothing', () => {
    const state = running();
    const due = { type: 'timer', timer: 'poll' } as const;
    expect(tell(state, due)).to.deep.equal([{ type: 'poll', ask: 3 }]);
    expect(tell(state, looked())).to.deep.equal([]);
    expect(tell(state, due, looked())).to.deep.equal([
      { type: 'poll', ask: 4 },
      { type: 'ask', ask: 5, text: formatEpochCheck(1) },
    ]);
  });

  it('confirms the epoch but releases nothing while the commits cannot be determined', () => {
    const state = running();
    tell(state, output(1), looked('blocked'));
    expect(tell(state, looked('blocked'), output(2, 0))).to.deep.equal([
      { type: 'ask', ask: 5, text: formatEpochCheck(1) },
    ]);
    expect(tell(state, answered(COUNTS, true))).to.deep.equal([{ type: 'poll', ask: 6 }]);
    tell(state, looked());
    expect(tell(state, answered())).to.deep.equal([{ type: 'release', upto: 2 }]);
  });

  it('restarts the program on request, which is not a failure', () => {
    const state = running();
    for (let i = 0; i < 5; i++) {
      expect(tell(state, { type: 'restart' })).to.deep.equal([{ type: 'stop' }]);
      tell(state, { type: 'ended' }, looked());
      expect([tell(state, answered()), isFailing(state)]).to.deep.equal([[{ type: 'start' }], false]);
    }
  });

  it('starts a program again that ends, in the same epoch, until it has failed too often', () => {
    const state = running();
    const again = (): ProgramEffect[] => {
      tell(state, { type: 'ended' }, looked());
      return tell(state, answered());
    };
    expect([again(), again()]).to.deep.equal([[{ type: 'start' }], [{ type: 'start' }]]);
    expect([again(), isFailing(state)]).to.deep.equal([[], true]);
    tell(state, { type: 'timer', timer: 'steady' }, looked());
    expect([tell(state, answered()), isFailing(state)]).to.deep.equal([[{ type: 'start' }], false]);
  });

  it('leaves the program to others when it can have no files or no port for it, and tries again later', () => {
    const state = newProgramState(1);
    const prepare = { type: 'prepare', epoch: 1, is_first: false };
    tell(state, { type: 'session', session: 7 });
    expect(tell(state, { type: 'epoch', epochs: MINE })).to.deep.equal([prepare]);
    expect([tell(state, { type: 'unprepared', epoch: 1 }), isFailing(state)]).to.deep.equal([[], true]);
    expect([tell(state, { type: 'timer', timer: 'prepare' }), isFailing(state)]).to.deep.equal([
      [prepare],
      false,
    ]);
    // As often as that happens: the program itself hasn't failed.
    for (let i = 0; i < 5; i++)
      tell(state, { type: 'unprepared', epoch: 1 }, { type: 'timer', timer: 'prepare' });
    tell(state, { type: 'prepared', epoch: 1 }, looked());
    expect([tell(state, answered()), isFailing(state)]).to.deep.equal([[{ type: 'start' }], false]);
  });

  it('calls another holder when it leads and the present one is missing for a while', () => {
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
    const text = formatHold({ epoch: 2, node: 3, session: 9 });
    expect(step(state, { type: 'timer', timer: 'failover' })).to.deep.equal([{ type: 'call', ask: 1, text }]);
    expect(step(state, { type: 'failed', ask: 1 })).to.deep.equal([wait]);
  });

  it('asks for the next epoch by itself when it has lost track of what the program commits', () => {
    const state = running();
    expect(tell(state, { type: 'lost-track' })).to.deep.equal([{ type: 'disconnect' }, { type: 'kill' }]);
    const text = formatHold({ epoch: 2, node: 1, session: 7 });
    expect(tell(state, { type: 'timer', timer: 'failover' })).to.deep.equal([{ type: 'call', ask: 3, text }]);
  });

  it('moves a program that has ended in order, when the log has everything', () => {
    const state = running();
    const to = { node: 2, session: 8 };
    expect(tell(state, output(1), { type: 'move', to })).to.deep.equal([
      { type: 'poll', ask: 3 },
      { type: 'stop' },
    ]);
    // What it says and commits at its end counts like everything before.
    tell(state, looked(), output(2), { type: 'ended' });
    expect(tell(state, answered())).to.deep.equal([
      { type: 'release', upto: 1 },
      { type: 'poll', ask: 5 },
    ]);
    tell(state, looked(1));
    expect(tell(state, answered())).to.deep.equal([
      { type: 'release', upto: 2 },
      { type: 'confirmed' },
      { type: 'poll', ask: 7 },
    ]);
    const text = formatHold({ epoch: 2, ...to });
    expect(tell(state, looked())).to.deep.equal([{ type: 'call', ask: 8, text }]);
  });

  it('ends the program in order, too, when nobody else can go on with it', () => {
    const state = running();
    tell(state, { type: 'move', to: { node: 1, session: 7 } }, { type: 'timer', timer: 'poll' }, looked());
    expect(isLeaving(state)).to.equal(true);
    tell(state, { type: 'ended' });
    tell(state, answered(), looked(1));
    expect(tell(state, answered())).to.deep.equal([{ type: 'confirmed' }, { type: 'poll', ask: 6 }]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'disconnect' }]);
    expect(isLeaving(state)).to.equal(false);
  });
});
