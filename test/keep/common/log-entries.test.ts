import { expect } from 'chai';
import * as fc from 'fast-check';
import { fitsLog } from '../../../src/core/types/value.js';
import {
  respondToEpochCheck,
  applyEntry,
  loadEpochs,
  NO_EPOCH,
  parseResponse,
  parsePromotion,
  parseChunk,
  saveEpochs,
  formatPromotion,
  formatChunk,
  formatEpochCheck,
  type Action,
  type Epochs,
} from '../../../src/keep/common/log-entries.js';
import { MAX_CHUNK_BYTES } from '../../../src/keep/store/records.js';
import { formatChangesetChunk, formatChangesetPromotion } from '../legacy/encoder.js';

const integerFrom = (least: number): fc.Arbitrary<number> =>
  fc.integer({ min: least, max: Number.MAX_SAFE_INTEGER });
const contents = fc.stringMatching(/^[\w-]*$/);
const holds = fc.record({ epoch: integerFrom(1), node: integerFrom(0), session: integerFrom(1) });
const parts = fc.record({
  epoch: integerFrom(1),
  no: integerFrom(1),
  is_last: fc.boolean(),
  content: contents,
});

/** Applies the values of one session, and returns the final state, the responses and the actions. */
function foldAll(epochs: Epochs, session: number, ...values: string[]) {
  const responses: string[] = [];
  const actions: (Action | undefined)[] = [];
  let now = epochs;
  for (const value of values) {
    const { epochs: next, answer, action } = applyEntry(now, value, session);
    now = next;
    responses.push(answer);
    actions.push(action);
  }
  return { epochs: now, answers: responses, deeds: actions };
}

const part = (epoch: number, no: number, content: string, is_last = true): string =>
  formatChangesetChunk({ epoch, no, is_last, content });

/** Epoch 1, with node 2 as the primary in session 7. */
const held = applyEntry(NO_EPOCH, formatChangesetPromotion({ epoch: 1, node: 2, session: 7 }), 7).epochs;

describe('keep, log entries', () => {
  it('round-trip, and are parsed only in their canonical form', async () => {
    expect(formatChangesetPromotion({ epoch: 2, node: 3, session: 131077 })).to.equal(
      '{"hold":2,"node":3,"session":131077}',
    );
    const promotion = formatPromotion({ epoch: 2, node: 3, session: 7 });
    expect(promotion).to.equal('{"hold":2,"node":3,"session":7,"format":2}');
    expect(parsePromotion(promotion)).to.eql({ epoch: 2, node: 3, session: 7, entry_format: 'tree' });
    expect(formatChunk({ epoch: 2, no: 1, is_last: true, content: 'A' })).to.equal(part(2, 1, 'A'));
    expect(part(2, 17, '5Vb-_')).to.equal('{"hold":2,"no":17,"pages":"5Vb-_"}');
    expect(part(2, 18, '7X0H', false)).to.equal('{"hold":2,"no":18,"part":"7X0H"}');
    await fc.assert(
      fc.property(
        holds,
        (hold) => void expect(parsePromotion(formatChangesetPromotion(hold))).to.deep.equal(hold),
      ),
    );
    await fc.assert(
      fc.property(parts, (one) => void expect(parseChunk(formatChangesetChunk(one))).to.deep.equal(one)),
    );
    const others = [
      '{"hold":2, "node":3,"session":131077}',
      '{"hold":02,"node":3,"session":131077}',
      '{"hold":0,"node":3,"session":131077}',
      '{"hold":2,"node":3,"session":9007199254740993}',
      '{"hold":2,"node":3,"session":131077}\n',
      '{"hold":2,"no":17,"pages":"5V+/"}',
      '{"hold":2,"no":17,"pages":"5V","pages":"6"}',
      '{"hold":2,"no":0,"pages":"5V"}',
      '{"hold":2,"no":17,"pages":"',
      '{"hold":2,"no":17,"pages":"}',
    ];
    for (const text of others) {
      expect(parsePromotion(text), text).to.equal(undefined);
      expect(parseChunk(text), text).to.equal(undefined);
    }
  });

  it('fit into the log at the maximum content length', () => {
    const most = Number.MAX_SAFE_INTEGER;
    const content = Buffer.alloc(MAX_CHUNK_BYTES).toString('base64url');
    expect(fitsLog(part(most, most, content))).to.equal(true);
  });

  it('that are invalid get an error response and leave the state unchanged', async () => {
    const some = fc.oneof(fc.string(), fc.json(), fc.constantFrom('', '\0', '\ud800', '{"hold":'));
    await fc.assert(
      fc.property(some, (text) => {
        const { epochs, answer, action } = applyEntry(held, text, 7);
        expect(epochs).to.deep.equal(held);
        expect(action).to.equal(undefined);
        expect(answer).to.match(/^\{"error":"this log belongs to a program that is kept/);
        expect(parseResponse(answer)).to.equal(undefined);
        expect(respondToEpochCheck(held, text)).to.equal(answer);
      }),
    );
  });
});

describe('keep, epochs', () => {
  it('begin only in sequence (R1)', () => {
    const of = (epoch: number, node: number): string =>
      formatChangesetPromotion({ epoch, node, session: node + 5 });
    const { answers, epochs } = foldAll(
      NO_EPOCH,
      1,
      of(2, 1),
      of(1, 2),
      of(1, 1),
      of(1, 2),
      of(3, 1),
      of(2, 1),
      of(1, 2),
    );
    expect(answers.map(parseResponse)).to.deep.equal([
      { type: 'superseded', epoch: 0, node: 0 },
      { type: 'accepted', epoch: 1 },
      { type: 'superseded', epoch: 1, node: 2 },
      // A duplicate request.
      { type: 'accepted', epoch: 1 },
      { type: 'superseded', epoch: 1, node: 2 },
      { type: 'accepted', epoch: 2 },
      { type: 'superseded', epoch: 2, node: 1 },
    ]);
    expect(epochs).to.deep.equal({ ...NO_EPOCH, epoch: 2, node: 1, session: 6 });
  });

  it('accept chunks once, in order and only from the session of the primary (R2)', () => {
    const first = part(1, 1, 'a');
    const { answers, deeds, epochs } = foldAll(
      held,
      7,
      first,
      first,
      part(1, 3, 'c'),
      part(1, 2, 'b'),
      first,
      part(2, 3, 'd'),
    );
    expect(answers.map((response) => parseResponse(response)?.type)).to.deep.equal([
      'accepted',
      'accepted',
      'superseded',
      'accepted',
      'superseded',
      'superseded',
    ]);
    expect(deeds.flatMap((action) => action ?? [])).to.deep.equal([
      { type: 'apply', content: 'a', file: 0 },
      { type: 'apply', content: 'b', file: 0 },
    ]);
    expect(epochs).to.include({ no: 2, has_files: true });
    const other_session = applyEntry(epochs, part(1, 3, 'x'), 8);
    expect(parseResponse(other_session.answer)?.type).to.equal('superseded');
    expect(other_session.epochs).to.deep.equal(epochs);
    expect(other_session.action).to.equal(undefined);
  });

  it('apply a multi-chunk changeset atomically', () => {
    const partial = foldAll(held, 7, part(1, 1, 'a', false), part(1, 2, 'b', false));
    expect(partial.epochs).to.include({ unfinished: 2, has_files: false });
    expect(foldAll(partial.epochs, 7, part(1, 3, 'c')).deeds).to.deep.equal([
      { type: 'apply', content: 'c', file: 0 },
    ]);
    const next = foldAll(
      partial.epochs,
      9,
      formatChangesetPromotion({ epoch: 2, node: 1, session: 9 }),
      part(2, 1, 'd'),
    );
    expect(next.deeds).to.deep.equal([{ type: 'begin' }, { type: 'apply', content: 'd', file: 0 }]);
    expect(next.epochs).to.deep.equal({
      epoch: 2,
      node: 1,
      session: 9,
      no: 1,
      unfinished: 0,
      has_files: true,
      files: 1,
    });
  });

  it('respond to an epoch check equally as a log entry and as a read', () => {
    for (const [epoch, type] of [
      [1, 'accepted'],
      [2, 'superseded'],
      [0, 'superseded'],
    ] as const) {
      const { answer, epochs } = applyEntry(held, formatEpochCheck(epoch), 0);
      expect(parseResponse(answer)?.type).to.deep.equal(type);
      expect(epochs).to.deep.equal(held);
      expect(respondToEpochCheck(held, formatEpochCheck(epoch))).to.equal(answer);
    }
    // A chunk that is sent as a read has no effect.
    expect(parseResponse(respondToEpochCheck(held, part(1, 1, 'a')))).to.equal(undefined);
  });

  it('round-trip through a snapshot, and reject an invalid one', () => {
    const { epochs } = foldAll(held, 7, part(1, 1, 'a'), part(1, 2, 'b', false));
    expect(loadEpochs(saveEpochs(epochs))).to.deep.equal(epochs);
    for (const text of [
      '',
      '{}',
      'null',
      '[1]',
      '{"epoch":-1}',
      '{"epoch":1,"has_files":1}',
      saveEpochs(epochs).slice(1),
    ]) {
      expect(() => loadEpochs(text), text).to.throw(RangeError, 'cannot parse the saved epoch state');
    }
  });
});
