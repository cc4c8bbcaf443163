import { expect } from 'chai';
import * as fc from 'fast-check';

import { clientId, entry, requestNumber } from '../../../src/core/types/ids.js';
import { MAX_NUMBERS_PER_SESSION, MAX_SESSIONS } from '../../../src/core/types/limits.js';
import {
  applyRequest,
  isForgotten,
  newSessionTable,
  lookUpRequest,
  restoreTable,
  saveTable,
  type SessionTable,
} from '../../../src/core/collections/sessions.js';

const fold = (table: SessionTable, id: number, no: number, e: number) =>
  applyRequest(table, clientId(id), requestNumber(no), entry(e));
const lookUp = (table: SessionTable, id: number, no: number) =>
  lookUpRequest(table, clientId(id), requestNumber(no));

describe('core, sessions (spec.md, "Exactly-once execution")', () => {
  it('records the entry in which a request was executed', () => {
    const table = newSessionTable();
    expect(lookUp(table, 1, 1)).to.deep.equal({ kind: 'new' });
    expect(fold(table, 1, 1, 0)).to.deep.equal({ kind: 'new' });
    expect(lookUp(table, 1, 1)).to.deep.equal({ kind: 'executed', entry: 0 });
    expect(fold(table, 1, 1, 5), 'a second entry is skipped').to.deep.equal({ kind: 'executed', entry: 0 });
    expect(lookUp(table, 1, 1)).to.deep.equal({ kind: 'executed', entry: 0 });
  });

  it('tracks request numbers separately for each client (faults 57)', () => {
    const table = newSessionTable();
    fold(table, 1, 1, 0);
    expect(lookUp(table, 2, 1)).to.deep.equal({ kind: 'new' });
  });

  it('accepts number 0, gaps and descending numbers', () => {
    const table = newSessionTable();
    for (const [e, no] of [1000, 0, 999, 5, 2 ** 53 - 1].entries()) {
      expect(fold(table, 1, no, e), String(no)).to.deep.equal({ kind: 'new' });
    }
    for (const [e, no] of [1000, 0, 999, 5, 2 ** 53 - 1].entries()) {
      expect(lookUp(table, 1, no)).to.deep.equal({ kind: 'executed', entry: e });
    }
  });

  it('evicts the lowest numbers of a session and never executes them again', () => {
    const table = newSessionTable();
    for (let no = 0; no <= MAX_NUMBERS_PER_SESSION; no++) fold(table, 1, 2 * no, no);
    expect(lookUp(table, 1, 0)).to.deep.equal({ kind: 'forgotten' });
    expect(lookUp(table, 1, 1), 'a gap above the floor').to.deep.equal({ kind: 'new' });
    expect(fold(table, 1, 0, 999)).to.deep.equal({ kind: 'forgotten' });
    expect(lookUp(table, 1, 2)).to.deep.equal({ kind: 'executed', entry: 1 });
  });

  it('executes a number below all retained ones once, and then reports it as evicted', () => {
    const table = newSessionTable();
    for (let no = 1; no <= MAX_NUMBERS_PER_SESSION; no++) fold(table, 1, 1000 + no, no);
    expect(fold(table, 1, 7, 999)).to.deep.equal({ kind: 'new' });
    expect(lookUp(table, 1, 7)).to.deep.equal({ kind: 'forgotten' });
    expect(lookUp(table, 1, 8)).to.deep.equal({ kind: 'new' });
    expect(lookUp(table, 1, 1001)).to.deep.equal({ kind: 'executed', entry: 1 });
  });

  it('evicts the session with the oldest last execution', () => {
    const table = newSessionTable();
    for (let id = 1; id <= MAX_SESSIONS; id++) fold(table, id, 1, id);
    fold(table, 1, 2, 9999);
    fold(table, MAX_SESSIONS + 1, 1, 10_000);
    expect(isForgotten(table, clientId(2)), 'the oldest session').to.equal(true);
    expect(table.floor).to.equal(2);
    expect(isForgotten(table, clientId(1)), 'below the floor, but still in the table').to.equal(false);
    expect(lookUp(table, 1, 3)).to.deep.equal({ kind: 'new' });
    expect(lookUp(table, 2, 77)).to.deep.equal({ kind: 'forgotten' });
    expect(isForgotten(table, clientId(MAX_SESSIONS + 9)), 'never seen, above the floor').to.equal(false);
  });

  it('never lowers the floor', () => {
    const table = newSessionTable();
    for (let id = 2 * MAX_SESSIONS; id > 0; id--) fold(table, id, 1, id);
    expect(table.floor).to.equal(2 * MAX_SESSIONS);
    expect(table.sessions.size).to.equal(MAX_SESSIONS);
  });

  it('orders sessions by their last execution', async () => {
    const requests = fc.array(fc.tuple(fc.integer({ min: 1, max: 3 }), fc.boolean()), { maxLength: 60 });
    await fc.assert(
      fc.property(requests, (all) => {
        const table = newSessionTable();
        let order: number[] = [];
        for (const [e, [id, again]] of all.entries()) {
          const { kind } = fold(table, id, again ? 0 : e + 1, e);
          if (kind === 'new') order = [...order.filter((one) => one !== id), id];
          expect([...table.sessions.keys()]).to.eql(order);
        }
      }),
    );
  });

  it('executes each request at most once, for any order of requests', async () => {
    const requests = fc.array(fc.tuple(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 0, max: 600 })), {
      maxLength: 3000,
      size: 'max',
    });
    await fc.assert(
      fc.property(requests, (all) => {
        const table = newSessionTable();
        const executed = new Set<string>();
        for (const [e, [id, no]] of all.entries()) {
          const before = lookUp(table, id, no);
          const verdict = fold(table, id, no, e);
          expect(verdict).to.deep.equal(before);
          if (verdict.kind !== 'new') continue;
          expect(executed.has(`${id}/${no}`)).to.equal(false);
          executed.add(`${id}/${no}`);
        }
      }),
      { numRuns: 20 },
    );
  });

  it('saves a view of the table that later changes do not affect', async () => {
    const step = fc.tuple(fc.integer({ min: 1, max: 6 }), fc.nat(20));
    const steps = fc.array(step, { maxLength: 60 });
    const property = fc.property(steps, steps, steps, (before, between, after) => {
      let e = 0;
      const run = (table: SessionTable, some: [number, number][]): void => {
        for (const [id, no] of some) fold(table, id, no, e++);
      };
      const table = newSessionTable();
      run(table, before);
      const text = JSON.stringify([...saveTable(table).sessions]);
      const saved = saveTable(table);
      const restored = restoreTable(saved);
      run(table, between);
      const later = saveTable(table);
      run(table, after);
      expect(JSON.stringify([...saved.sessions])).to.equal(text);
      const again = restoreTable(later);
      e = before.length + between.length;
      run(again, after);
      expect(JSON.stringify([...saveTable(again).sessions])).to.equal(
        JSON.stringify([...saveTable(table).sessions]),
      );
      expect(JSON.stringify([...saveTable(restored).sessions])).to.equal(text);
    });
    await fc.assert(property, { numRuns: 200 });
  });
});
