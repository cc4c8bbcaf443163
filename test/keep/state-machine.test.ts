import { expect } from 'chai';
import { NO_EPOCH, writeHold, writeQuestion } from '../../src/keep/common/log-entries.js';
import {
  isFailing,
  isLeaving,
  newHolder,
  step,
  SURE_MS,
  type HolderEffect,
  type HolderEvent,
  type HolderState,
} from '../../src/keep/primary/state-machine.js';
import { MAX_WAITING_BYTES } from '../../src/keep/primary/trips.js';

const COUNTS = '{"counts":1}';
const OVER = '{"over":2,"node":2}';

/** Epoch 1 of node 1, which goes by session 7. */
const MINE = { ...NO_EPOCH, epoch: 1, node: 1, session: 7, has_files: true };

/** An event, or one that answers what the holder has asked last. */
type Told = HolderEvent | ((asked: number) => HolderEvent);

/** Tells the holder what has happened, and returns what it wants, but for timers. */
function tell(state: HolderState, ...events: readonly Told[]): HolderEffect[] {
  return events
    .flatMap((event) => step(state, typeof event === 'function' ? event(state.asks) : event))
    .filter(({ type }) => !type.endsWith('-timer'));
}

const answered =
  (answer = COUNTS, is_latest = false): Told =>
  (ask) => ({ type: 'answered', ask, answer, is_latest });
const looked =
  (parts = 0, is_latest = false): Told =>
  (ask) => ({ type: 'looked', ask, parts, is_latest });
const said = (no: number, bytes = 100): Told => ({ type: 'said', no, bytes });

/** A holder whose program runs. */
function running(): HolderState {
  const state = newHolder(1);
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
    const state = newHolder(1);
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
    expect(tell(state, { type: 'prepared', epoch: 2 })).to.deep.equal([{ type: 'look', ask: 1 }]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'ask', ask: 2, text: writeQuestion(2) }]);
    expect(tell(state, answered('{"counts":2}'))).to.deep.equal([{ type: 'start' }]);
  });

  it('lets go what was said when commits were looked for, and not what came later', () => {
    const state = running();
    expect(tell(state, said(1))).to.deep.equal([{ type: 'look', ask: 3 }]);
    expect(tell(state, said(2), looked(2), said(3))).to.deep.equal([
      { type: 'send', ask: 4, epoch: 1, no: 1, part: 0, is_last: false },
    ]);
    expect(tell(state, answered())).to.deep.equal([
      { type: 'send', ask: 5, epoch: 1, no: 2, part: 1, is_last: true },
    ]);
    expect(tell(state, answered())).to.deep.equal([
      { type: 'let-go', upto: 1 },
      { type: 'confirmed' },
      { type: 'look', ask: 6 },
    ]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'ask', ask: 7, text: writeQuestion(1) }]);
    expect(tell(state, answered())).to.deep.equal([{ type: 'let-go', upto: 3 }]);
  });

  it('lets go what was said until the log was asked, if nothing was committed since commits were looked for', () => {
    const state = running();
    tell(state, said(1), said(2), looked(1, true), said(3));
    expect(tell(state, answered())).to.deep.equal([
      { type: 'let-go', upto: 2 },
      { type: 'confirmed' },
      { type: 'look', ask: 5 },
    ]);
  });

  it('lets connections end with what was said before, if nothing was committed since', () => {
    for (const is_latest of [true, false]) {
      const state = running();
      tell(state, said(1), looked(1), said(2, 0), said(3, 0), said(4));
      const [first] = tell(state, answered(COUNTS, is_latest));
      expect(first).to.deep.equal({ type: 'let-go', upto: is_latest ? 3 : 1 });
    }
  });

  it('waits out errors: a part comes again as it was, a question for all that waits by then', () => {
    const state = running();
    tell(state, said(1), looked(1));
    const late = { type: 'answered', ask: 4, answer: COUNTS, is_latest: true } as const;
    expect(tell(state, { type: 'failed', ask: 4 }, late, said(2))).to.deep.equal([]);
    expect(tell(state, { type: 'timer', timer: 'again' })).to.deep.equal([
      { type: 'send', ask: 5, epoch: 1, no: 1, part: 0, is_last: true },
    ]);
    tell(state, answered(), looked());
    expect(tell(state, { type: 'failed', ask: 7 }, said(3))).to.deep.equal([]);
    expect(tell(state, { type: 'timer', timer: 'again' })).to.deep.equal([{ type: 'look', ask: 8 }]);
    tell(state, looked());
    expect(tell(state, answered())).to.deep.equal([{ type: 'let-go', upto: 3 }]);
  });

  it('silences and kills the program when its epoch is over, and starts the next one when that is gone', () => {
    const state = running();
    tell(state, said(1), looked());
    expect(tell(state, answered(OVER), said(2))).to.deep.equal([{ type: 'silence' }, { type: 'kill' }]);
    expect(tell(state, { type: 'epoch', epochs: { ...MINE, epoch: 3 } })).to.deep.equal([]);
    expect(tell(state, { type: 'ended' })).to.deep.equal([{ type: 'prepare', epoch: 3, is_first: false }]);
  });

  it('hears from its own copy, too, that its epoch is over', () => {
    const epochs = { ...MINE, epoch: 2, node: 2 };
    expect(tell(running(), { type: 'epoch', epochs })).to.deep.equal([{ type: 'silence' }, { type: 'kill' }]);
  });

  it('freezes a program whose epoch nobody confirms, and lets it go on', () => {
    const state = running();
    tell(state, said(1), looked());
    expect(tell(state, { type: 'timer', timer: 'doubt' })).to.deep.equal([{ type: 'freeze' }]);
    expect(tell(state, answered())).to.deep.equal([{ type: 'thaw' }, { type: 'let-go', upto: 1 }]);
  });

  it('asks now and then though the program says nothing', () => {
    const state = running();
    const due = { type: 'timer', timer: 'look' } as const;
    expect(tell(state, due)).to.deep.equal([{ type: 'look', ask: 3 }]);
    expect(tell(state, looked())).to.deep.equal([]);
    expect(tell(state, due, looked())).to.deep.equal([
      { type: 'look', ask: 4 },
      { type: 'ask', ask: 5, text: writeQuestion(1) },
    ]);
  });

  it('reads no more from a program than may wait', () => {
    const state = running();
    tell(state, said(1), looked());
    expect(tell(state, said(2, MAX_WAITING_BYTES), said(3))).to.deep.equal([{ type: 'pause' }]);
    expect(tell(state, answered())).to.deep.equal([
      { type: 'let-go', upto: 1 },
      { type: 'look', ask: 5 },
    ]);
    tell(state, looked());
    expect(tell(state, answered())).to.deep.equal([{ type: 'let-go', upto: 3 }, { type: 'resume' }]);
  });

  it('starts a program again that ends, in the same epoch, until it has failed too often', () => {
    const state = running();
    const again = (): HolderEffect[] => {
      tell(state, { type: 'ended' }, looked());
      return tell(state, answered());
    };
    expect([again(), again()]).to.deep.equal([[{ type: 'start' }], [{ type: 'start' }]]);
    expect([again(), isFailing(state)]).to.deep.equal([[], true]);
    tell(state, { type: 'timer', timer: 'steady' }, looked());
    expect([tell(state, answered()), isFailing(state)]).to.deep.equal([[{ type: 'start' }], false]);
  });

  it('leaves the program to others when it can have no files or no port for it, and tries again later', () => {
    const state = newHolder(1);
    const prepare = { type: 'prepare', epoch: 1, is_first: false };
    tell(state, { type: 'session', session: 7 });
    expect(tell(state, { type: 'epoch', epochs: MINE })).to.deep.equal([prepare]);
    expect([tell(state, { type: 'unprepared', epoch: 1 }), isFailing(state)]).to.deep.equal([[], true]);
    expect([tell(state, { type: 'timer', timer: 'able' }), isFailing(state)]).to.deep.equal([
      [prepare],
      false,
    ]);
    // As often as that happens: the program itself hasn't failed.
    for (let i = 0; i < 5; i++)
      tell(state, { type: 'unprepared', epoch: 1 }, { type: 'timer', timer: 'able' });
    tell(state, { type: 'prepared', epoch: 1 }, looked());
    expect([tell(state, answered()), isFailing(state)]).to.deep.equal([[{ type: 'start' }], false]);
  });

  it('calls another holder when it leads and the present one is missing for a while', () => {
    const state = newHolder(3);
    const members = (...able: readonly number[]): HolderEvent => ({
      type: 'members',
      leads: true,
      able: able.map((node) => ({ node, session: node + 6 })),
    });
    expect(step(state, { type: 'epoch', epochs: MINE })).to.deep.equal([]);
    expect(step(state, members(3, 1))).to.deep.equal([]);
    const wait = { type: 'set-timer', timer: 'takeover', after_ms: SURE_MS };
    expect(step(state, members(3, 2))).to.deep.equal([wait]);
    expect(step(state, members(3, 1))).to.deep.equal([{ type: 'clear-timer', timer: 'takeover' }]);
    expect(step(state, members(3, 2))).to.deep.equal([wait]);
    const text = writeHold({ epoch: 2, node: 3, session: 9 });
    expect(step(state, { type: 'timer', timer: 'takeover' })).to.deep.equal([{ type: 'call', ask: 1, text }]);
    expect(step(state, { type: 'failed', ask: 1 })).to.deep.equal([wait]);
  });

  it('asks for the next epoch by itself when it has lost track of what the program commits', () => {
    const state = running();
    expect(tell(state, { type: 'lost-track' })).to.deep.equal([{ type: 'silence' }, { type: 'kill' }]);
    const text = writeHold({ epoch: 2, node: 1, session: 7 });
    expect(tell(state, { type: 'timer', timer: 'takeover' })).to.deep.equal([{ type: 'call', ask: 3, text }]);
  });

  it('moves a program that has ended in order, when the log has everything', () => {
    const state = running();
    const to = { node: 2, session: 8 };
    expect(tell(state, said(1), { type: 'move', to })).to.deep.equal([
      { type: 'look', ask: 3 },
      { type: 'stop' },
    ]);
    // What it says and commits at its end counts like everything before.
    tell(state, looked(), said(2), { type: 'ended' });
    expect(tell(state, answered())).to.deep.equal([
      { type: 'let-go', upto: 1 },
      { type: 'look', ask: 5 },
    ]);
    tell(state, looked(1));
    expect(tell(state, answered())).to.deep.equal([
      { type: 'let-go', upto: 2 },
      { type: 'confirmed' },
      { type: 'look', ask: 7 },
    ]);
    const text = writeHold({ epoch: 2, ...to });
    expect(tell(state, looked())).to.deep.equal([{ type: 'call', ask: 8, text }]);
  });

  it('ends the program in order, too, when nobody else can go on with it', () => {
    const state = running();
    tell(state, { type: 'move', to: { node: 1, session: 7 } }, { type: 'timer', timer: 'look' }, looked());
    expect(isLeaving(state)).to.equal(true);
    tell(state, { type: 'ended' });
    tell(state, answered(), looked(1));
    expect(tell(state, answered())).to.deep.equal([{ type: 'confirmed' }, { type: 'look', ask: 6 }]);
    expect(tell(state, looked())).to.deep.equal([{ type: 'silence' }]);
    expect(isLeaving(state)).to.equal(false);
  });
});
