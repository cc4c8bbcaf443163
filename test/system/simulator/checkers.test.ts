import { expect } from 'chai';
import type { Decree } from '../../../src/core/types/decree.js';
import { agentIndex, clientId, entry, requestNumber, round } from '../../../src/core/types/ids.js';
import { MAX_NUMBERS_PER_SESSION } from '../../../src/core/types/limits.js';
import type { JournalRecord } from '../../../src/core/types/record.js';
import { JournalSummaryBuilder } from '../../../src/core/types/journal-summary.js';
import { DurableRecords } from './checkers/compaction.js';
import { History } from './checkers/history.js';
import { LogModel } from './checkers/model.js';
import { Votes } from './checkers/votes.js';

function decree(no: number, value = `value ${no}`, id = 65_537): Decree {
  return { id: clientId(id), no: requestNumber(no), noset: false, value };
}

function accepted(e: number, r: number, value: Decree): JournalRecord {
  return { verdict: 'accepted', entry: entry(e), round: round(r), owner: agentIndex(r % 3), decree: value };
}

describe("the simulator's checkers", () => {
  describe('Votes', () => {
    let chosen: number[];
    let votes: Votes;

    beforeEach(() => {
      chosen = [];
      votes = new Votes(3, (e) => chosen.push(e));
    });

    it('treats an entry as chosen once a majority has accepted it in one round', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 1, decree(1)));
      expect(chosen).to.deep.equal([]);
      votes.fold(0, accepted(0, 1, decree(1)));
      expect(chosen).to.deep.equal([0]);
    });

    it('rejects two chosen values for one entry, even in different rounds', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 1, decree(2)));
      expect(() => votes.fold(2, accepted(0, 1, decree(2)))).to.throw('1 agreement');
    });

    it('rejects two accepted values for one entry and round', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      expect(() => votes.fold(1, accepted(0, 0, decree(1, 'other')))).to.throw('2 one value');
    });

    it('rejects an acceptance below a promise, and a round that is used twice', () => {
      votes.fold(0, { verdict: 'promised', round: round(4), owner: agentIndex(1), entry: entry(0) });
      expect(() => votes.fold(0, accepted(0, 3, decree(1)))).to.throw('4 promised');
      votes.fold(1, { verdict: 'used', round: round(4), entry: entry(0) });
      expect(() => votes.fold(1, { verdict: 'used', round: round(4), entry: entry(0) })).to.throw('4 used');
    });

    it('rejects a proposal without a quorum of promises, or while another value may be chosen', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      votes.fold(1, { verdict: 'promised', round: round(1), owner: agentIndex(1), entry: entry(0) });
      expect(() => votes.mustBeSafe(0, 1, decree(2), 1)).to.throw('5 safe');
      votes.fold(0, { verdict: 'promised', round: round(1), owner: agentIndex(1), entry: entry(0) });
      // Node 2 may still accept at round 0, and would make a majority with node 0.
      expect(() => votes.mustBeSafe(0, 1, decree(2), 1)).to.throw('5 safe');
      expect(() => votes.mustBeSafe(0, 1, decree(1), 1)).not.to.throw();
      votes.fold(2, { verdict: 'promised', round: round(1), owner: agentIndex(1), entry: entry(0) });
      expect(() => votes.mustBeSafe(0, 1, decree(2), 1)).not.to.throw();
    });

    it("counts promises among the voters of the proposer's generation", () => {
      const members = [0, 1, 2].map((id) => ({ id: id + 1, role: id < 2 ? 'voter' : 'learner' }));
      const change = {
        id: clientId(0),
        no: requestNumber(1),
        noset: false,
        value: JSON.stringify({ members }),
      };
      for (const node of [0, 1]) votes.fold(node, accepted(0, 0, change));
      expect(votes.generation).to.equal(1);
      const promise = {
        verdict: 'promised',
        round: round(2),
        owner: agentIndex(0),
        entry: entry(1),
      } as const;
      for (const node of [0, 2]) votes.fold(node, { ...promise, generation: 1 });
      // Node 2 no longer votes, so both remaining voters are needed.
      expect(() => votes.mustBeSafe(1, 2, decree(1), 0)).to.throw('5 safe');
      votes.fold(1, { ...promise, generation: 1 });
      expect(() => votes.mustBeSafe(1, 2, decree(1), 0)).not.to.throw();
      expect(() => votes.fold(2, { ...promise, generation: 0 })).to.throw('2 owner');
    });

    it('ignores the generation of a forged campaign for a round that its owner uses later', () => {
      const used = { verdict: 'used', round: round(2), entry: entry(0) } as const;
      const promise = { ...used, verdict: 'promised', owner: agentIndex(0) } as const;
      votes.fold(1, promise);
      votes.fold(0, used);
      votes.fold(0, { ...promise, generation: 1 });
      expect(() => votes.fold(2, { ...promise, generation: 2 })).to.throw('2 owner');
    });

    it('rejects a learned value that is not chosen', () => {
      const record = { verdict: 'learnt', entry: entry(0), peer: agentIndex(1), decree: decree(1) } as const;
      expect(() => votes.fold(0, record)).to.throw('6 chosen');
    });
  });

  describe('DurableRecords', () => {
    const all = [accepted(0, 0, decree(1)), accepted(1, 0, decree(2)), accepted(2, 3, decree(3))];
    const summaryOf = (records: readonly JournalRecord[]): JournalSummaryBuilder => {
      const summary = new JournalSummaryBuilder();
      for (const record of records) summary.add(record);
      return summary;
    };
    const durable = (): DurableRecords => {
      const records = new DurableRecords(0);
      for (const record of all) records.add(record);
      return records;
    };

    it('accepts a compacted journal, and returns the records that became durable unnoticed', () => {
      const records = durable();
      const more = accepted(3, 3, decree(4));
      const before = summaryOf(all.slice(0, 1));
      expect(records.onReadBack([...all.slice(1), more], { first: 1, before })).to.deep.equal([more]);
      records.add(more);
      const later = { first: 2, before: summaryOf(all.slice(0, 2)) };
      expect(records.onReadBack([...all.slice(2), more], later)).to.deep.equal([]);
    });

    it('rejects missing records, a wrong base summary and excessive compaction', () => {
      const before = summaryOf(all.slice(0, 1));
      expect(() =>
        durable().onReadBack(all.slice(0, 2), { first: 0, before: new JournalSummaryBuilder() }),
      ).to.throw('3 durable');
      expect(() => durable().onReadBack(all.slice(1), { first: 1, before: summaryOf(all) })).to.throw(
        '10 recovery',
      );
      const more = { first: 1, before: summaryOf(all.slice(0, 2)) };
      expect(() => durable().onReadBack(all.slice(2), more)).to.throw('3 durable');
      expect(() => durable().onReadBack(all.slice(1), { first: 1, before })).not.to.throw();
    });
  });

  describe('LogModel', () => {
    it('executes a request once, and evicts old numbers like the session table', () => {
      const model = new LogModel(true);
      for (let no = 1; no <= MAX_NUMBERS_PER_SESSION + 2; no++) model.fold(decree(no));
      const last = model.length;
      model.fold(decree(3)); // still in the table
      model.fold(decree(1)); // dropped
      model.fold(decree(0)); // never executed, and below what was dropped
      expect([0, 1, 2].map((i) => model.outcome(last + i)?.executed)).to.deep.equal([false, false, false]);
      expect(model.entryOf(65_537, 3)).to.equal(2);
      model.fold({ ...decree(0), id: clientId(0), noset: true });
      expect(model.outcome(last + 3)?.executed).to.equal(false);
      model.fold(decree(1, 'new session', 65_538));
      expect(model.outcome(last + 4)?.executed).to.equal(true);
    });
  });

  describe('ExpectedResponses', () => {
    const rules = [
      { salt: 0, one_of: 1 },
      { salt: 1, one_of: 1 },
    ];
    const newModel = (): LogModel => new LogModel(true, (version = 'v0') => rules[Number(version.slice(1))]);
    const naming = (no: number): Decree => ({ ...decree(no), id: clientId(0) });

    it("follows the version that the log names at a node's commit index", () => {
      const model = newModel();
      model.fold(decree(1));
      model.fold(naming(1), { version: 'v0' });
      const old = model.responseTo(0);
      model.fold(naming(2), { version: 'v1', from: entry(2) });
      model.fold(decree(2));
      expect(model.responseTo(0)).to.equal(old);
      const [both, none] = [newModel(), newModel()];
      both.fold(decree(1));
      both.fold(naming(1), { version: 'v1', from: entry(0) });
      none.fold(decree(1));
      expect(none.responseTo(0)).to.equal(old);
      expect(both.responseTo(0)).not.to.equal(old);
      expect(both.responseTo(0, 1)).to.equal(old);
      expect(both.responses.stateAt(1, 1)).to.equal(none.responses.stateAt(1));
      expect(both.responses.stateAt(1)).not.to.equal(none.responses.stateAt(1));
    });

    it('rejects a version change that alters a delivered response, unless the log voids it', () => {
      for (const is_read of [false, true]) {
        const delivered = (): LogModel => {
          const model = newModel();
          model.fold(decree(1));
          if (is_read) {
            model.responses.recordRead(`${model.responseTo(0)?.replace(/:[^:]*$/, '') ?? ''}?what`);
          } else model.responses.recordResponse(0, model.responseTo(0) ?? '');
          return model;
        };
        const change = { version: 'v1', from: entry(0) };
        expect(() => delivered().fold(naming(1), change)).to.throw('15 versions');
        expect(() => delivered().fold(naming(1), { ...change, void_from: entry(1) })).to.throw('15 versions');
        delivered().fold(naming(1), { ...change, void_from: entry(0) });
        delivered().fold(naming(1), { version: 'v1', from: entry(1) });
      }
    });
  });

  describe('a skipped entry', () => {
    const skipping = { ...decree(1), id: clientId(0) };

    it('is not executed by nodes that have applied the skip, which changes later responses', () => {
      const [model, without] = [new LogModel(true), new LogModel(true)];
      for (const no of [1, 2, 3]) model.fold(decree(no));
      for (const no of [1, 3]) without.fold(decree(no));
      const before = model.responseTo(2);
      model.fold(skipping, { skip: entry(1) });
      expect([3, 4].map((known) => model.isGiven(1, known))).to.deep.equal([true, false]);
      expect([2, 2].map((at, i) => model.responseTo(at, 3 + i))).to.deep.equal([
        before,
        without.responseTo(1),
      ]);
      model.fold({ ...skipping, no: requestNumber(2) }, { skip: entry(70) });
      expect(model.lastExecutedBelow(2), 'a skip of a future entry has no effect').to.equal(0);
    });

    it('is rejected if a client has received its response or a later one', () => {
      for (const delivered of [1, 2]) {
        const model = new LogModel(true);
        for (const no of [1, 2, 3]) model.fold(decree(no));
        model.responses.recordResponse(delivered, model.responseTo(delivered) ?? '');
        expect(() => model.fold(skipping, { skip: entry(1) })).to.throw('15 versions');
      }
    });
  });

  describe('History', () => {
    it('rejects an operation that is logged before one that completed earlier', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      model.fold(decree(2));
      const second = history.begin(0, 65_537, 2, 'value 2');
      history.onResponse(second, 1, 'value 2');
      const first = history.begin(1, 65_537, 1, 'value 1');
      expect(() => history.onResponse(first, 0, 'value 1')).to.throw('9 linearizable');
    });

    it('rejects a wrong entry, two different responses and a session that is issued twice', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      const one = history.begin(0, 65_537, 1, 'value 1');
      expect(() => history.onResponse(one, 1, 'value 1')).to.throw('9 linearizable');
      history.onResponse(one, 0, 'value 1');
      expect(() => history.onResponse(one, 0, 'another')).to.throw('8 once');
      history.onGranted(65_537);
      expect(() => history.onGranted(65_537)).to.throw('8 once');
    });

    it('rejects the response to another value, and a false number-reused error', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      const other = history.begin(0, 65_537, 1, 'other');
      expect(() => history.onResponse(other, 0, 'value 1')).to.throw('8 once');
      expect(() => history.onNumberReused(history.begin(0, 65_537, 1, 'value 1'), 0)).to.throw('9 definite');
      expect(() => history.onNumberReused(history.begin(0, 65_537, 2, 'value 2'), 0)).to.throw('9 definite');
      history.onNumberReused(other, 0);
      expect(() => history.finish()).not.to.throw();
      expect(model.greatestNumber(65_537)).to.equal(1);
    });

    it('rejects a definite error for a request that was executed', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      history.begin(0, 65_537, 1, 'value 1').state = 'failed';
      expect(() => history.finish()).not.to.throw();
      model.fold(decree(1));
      expect(() => history.finish()).to.throw('9 definite');
    });
  });
});
