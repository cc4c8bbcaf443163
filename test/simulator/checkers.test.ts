import { expect } from 'chai';
import type { Decree } from '../../src/core/types/decree.js';
import { agentIndex, clientId, entry, requestNumber, round } from '../../src/core/types/ids.js';
import { MAX_NUMBERS_PER_SESSION } from '../../src/core/types/limits.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { JournalSummaryBuilder } from '../../src/core/types/journal-summary.js';
import { DurableRecords } from './checkers/compaction.js';
import { History } from './checkers/history.js';
import { LogModel } from './checkers/model.js';
import { Votes } from './checkers/votes.js';

function decree(no: number, value = `value ${no}`, id = 65_537): Decree {
  return { id: clientId(id), no: requestNumber(no), noset: false, value };
}

function accepted(e: number, r: number, what: Decree): JournalRecord {
  return { verdict: 'accepted', entry: entry(e), round: round(r), owner: agentIndex(r % 3), decree: what };
}

describe('the checkers of the simulator', () => {
  describe('votes', () => {
    let chosen: number[];
    let votes: Votes;

    beforeEach(() => {
      chosen = [];
      votes = new Votes(3, (e) => chosen.push(e));
    });

    it('take an entry for chosen when a majority has accepted it at one round', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 1, decree(1)));
      expect(chosen).to.deep.equal([]);
      votes.fold(0, accepted(0, 1, decree(1)));
      expect(chosen).to.deep.equal([0]);
    });

    it('object to two values of one entry, whatever their rounds', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 0, decree(1)));
      votes.fold(1, accepted(0, 1, decree(2)));
      expect(() => votes.fold(2, accepted(0, 1, decree(2)))).to.throw('1 agreement');
    });

    it('object to two values of one entry and round', () => {
      votes.fold(0, accepted(0, 0, decree(1)));
      expect(() => votes.fold(1, accepted(0, 0, decree(1, 'other')))).to.throw('2 one value');
    });

    it('object to an acceptance below a promise, and to a round spent twice', () => {
      votes.fold(0, { verdict: 'promised', round: round(4), owner: agentIndex(1), entry: entry(0) });
      expect(() => votes.fold(0, accepted(0, 3, decree(1)))).to.throw('4 promised');
      votes.fold(1, { verdict: 'used', round: round(4), entry: entry(0) });
      expect(() => votes.fold(1, { verdict: 'used', round: round(4), entry: entry(0) })).to.throw('4 used');
    });

    it('object to a proposal that no quorum has promised, or where another value may be chosen', () => {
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

    it('count among those whom the proposer has asked, as the voters change', () => {
      const members = [0, 1, 2].map((id) => ({ id: id + 1, role: id < 2 ? 'voter' : 'learner' }));
      const change = {
        id: clientId(0),
        no: requestNumber(1),
        noset: false,
        value: JSON.stringify({ members }),
      };
      for (const node of [0, 1]) votes.fold(node, accepted(0, 0, change));
      expect(votes.generation).to.equal(1);
      const asked = { verdict: 'promised', round: round(2), owner: agentIndex(0), entry: entry(1) } as const;
      for (const node of [0, 2]) votes.fold(node, { ...asked, generation: 1 });
      // Node 2 votes no more, and two are needed of two.
      expect(() => votes.mustBeSafe(1, 2, decree(1), 0)).to.throw('5 safe');
      votes.fold(1, { ...asked, generation: 1 });
      expect(() => votes.mustBeSafe(1, 2, decree(1), 0)).not.to.throw();
      expect(() => votes.fold(2, { ...asked, generation: 0 })).to.throw('2 owner');
    });

    it('object to what is learnt and not chosen', () => {
      const record = { verdict: 'learnt', entry: entry(0), peer: agentIndex(1), decree: decree(1) } as const;
      expect(() => votes.fold(0, record)).to.throw('6 chosen');
    });
  });

  describe('what is durable', () => {
    const all = [accepted(0, 0, decree(1)), accepted(1, 0, decree(2)), accepted(2, 3, decree(3))];
    const factsOf = (records: readonly JournalRecord[]): JournalSummaryBuilder => {
      const facts = new JournalSummaryBuilder();
      for (const record of records) facts.add(record);
      return facts;
    };
    const durable = (): DurableRecords => {
      const records = new DurableRecords(0);
      for (const record of all) records.add(record);
      return records;
    };

    it('is read back from where the journal begins, and may have got more', () => {
      const records = durable();
      const more = accepted(3, 3, decree(4));
      const before = factsOf(all.slice(0, 1));
      expect(records.onReadBack([...all.slice(1), more], { first: 1, before })).to.deep.equal([more]);
      records.add(more);
      const later = { first: 2, before: factsOf(all.slice(0, 2)) };
      expect(records.onReadBack([...all.slice(2), more], later)).to.deep.equal([]);
    });

    it('objects to what is missing, to a beginning that says something else, and to too much given up', () => {
      const before = factsOf(all.slice(0, 1));
      expect(() =>
        durable().onReadBack(all.slice(0, 2), { first: 0, before: new JournalSummaryBuilder() }),
      ).to.throw('3 durable');
      expect(() => durable().onReadBack(all.slice(1), { first: 1, before: factsOf(all) })).to.throw(
        '10 recovery',
      );
      const more = { first: 1, before: factsOf(all.slice(0, 2)) };
      expect(() => durable().onReadBack(all.slice(2), more)).to.throw('3 durable');
      expect(() => durable().onReadBack(all.slice(1), { first: 1, before })).not.to.throw();
    });
  });

  describe('the model of the log', () => {
    it('executes a request once, and forgets numbers as the session table does', () => {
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

  describe('the answers that are expected', () => {
    const rules = [
      { salt: 0, one_of: 1 },
      { salt: 1, one_of: 1 },
    ];
    const newModel = (): LogModel => new LogModel(true, (version = 'v0') => rules[Number(version.slice(1))]);
    const naming = (no: number): Decree => ({ ...decree(no), id: clientId(0) });

    it('are those of the version that the log names, as far as a node has read it', () => {
      const model = newModel();
      model.fold(decree(1));
      model.fold(naming(1), { version: 'v0' });
      const old = model.answerTo(0);
      model.fold(naming(2), { version: 'v1', from: entry(2) });
      model.fold(decree(2));
      expect(model.answerTo(0)).to.equal(old);
      const [both, none] = [newModel(), newModel()];
      both.fold(decree(1));
      both.fold(naming(1), { version: 'v1', from: entry(0) });
      none.fold(decree(1));
      expect(none.answerTo(0)).to.equal(old);
      expect(both.answerTo(0)).not.to.equal(old);
      expect(both.answerTo(0, 1)).to.equal(old);
      expect(both.answers.stateAt(1, 1)).to.equal(none.answers.stateAt(1));
      expect(both.answers.stateAt(1)).not.to.equal(none.answers.stateAt(1));
    });

    it('have to stay what clients and readers were told, unless the log says otherwise', () => {
      for (const isRead of [false, true]) {
        const told = (): LogModel => {
          const model = newModel();
          model.fold(decree(1));
          if (isRead) model.answers.show(`${model.answerTo(0)?.replace(/:[^:]*$/, '') ?? ''}?what`);
          else model.answers.tell(0, model.answerTo(0) ?? '');
          return model;
        };
        const change = { version: 'v1', from: entry(0) };
        expect(() => told().fold(naming(1), change)).to.throw('15 versions');
        expect(() => told().fold(naming(1), { ...change, void_from: entry(1) })).to.throw('15 versions');
        told().fold(naming(1), { ...change, void_from: entry(0) });
        told().fold(naming(1), { version: 'v1', from: entry(1) });
      }
    });
  });

  describe('an entry that is passed over', () => {
    const skipping = { ...decree(1), id: clientId(0) };

    it('is executed by nobody who has read that, and changes all later answers', () => {
      const [model, without] = [new LogModel(true), new LogModel(true)];
      for (const no of [1, 2, 3]) model.fold(decree(no));
      for (const no of [1, 3]) without.fold(decree(no));
      const before = model.answerTo(2);
      model.fold(skipping, { skip: entry(1) });
      expect([3, 4].map((known) => model.isGiven(1, known))).to.deep.equal([true, false]);
      expect([2, 2].map((at, i) => model.answerTo(at, 3 + i))).to.deep.equal([before, without.answerTo(1)]);
      model.fold({ ...skipping, no: requestNumber(2) }, { skip: entry(70) });
      expect(model.lastExecutedBelow(2), 'what is yet to come counts for nothing').to.equal(0);
    });

    it('may have been answered to nobody, and neither may one behind it', () => {
      for (const told of [1, 2]) {
        const model = new LogModel(true);
        for (const no of [1, 2, 3]) model.fold(decree(no));
        model.answers.tell(told, model.answerTo(told) ?? '');
        expect(() => model.fold(skipping, { skip: entry(1) })).to.throw('15 versions');
      }
    });
  });

  describe('the history', () => {
    it('objects to an operation that stands before one that was answered earlier', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      model.fold(decree(2));
      const second = history.begin(0, 65_537, 2, 'value 2');
      history.onAnswer(second, 1, 'value 2');
      const first = history.begin(1, 65_537, 1, 'value 1');
      expect(() => history.onAnswer(first, 0, 'value 1')).to.throw('9 linearizable');
    });

    it('objects to two answers, to a wrong entry, to a session given twice', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      const one = history.begin(0, 65_537, 1, 'value 1');
      expect(() => history.onAnswer(one, 1, 'value 1')).to.throw('9 linearizable');
      history.onAnswer(one, 0, 'value 1');
      expect(() => history.onAnswer(one, 0, 'another')).to.throw('8 once');
      history.onGranted(65_537);
      expect(() => history.onGranted(65_537)).to.throw('8 once');
    });

    it('objects to the answer to another value, and to a number called used that is not', () => {
      const model = new LogModel(false);
      const history = new History(
        () => model,
        () => 0,
      );
      model.fold(decree(1));
      const other = history.begin(0, 65_537, 1, 'other');
      expect(() => history.onAnswer(other, 0, 'value 1')).to.throw('8 once');
      expect(() => history.onOutrun(history.begin(0, 65_537, 1, 'value 1'), 0)).to.throw('9 definite');
      expect(() => history.onOutrun(history.begin(0, 65_537, 2, 'value 2'), 0)).to.throw('9 definite');
      history.onOutrun(other, 0);
      expect(() => history.finish()).not.to.throw();
      expect(model.greatestNumber(65_537)).to.equal(1);
    });

    it('objects to a refusal called definite of what stands in the log', () => {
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
