import { expect } from 'chai';
import { orderProblems, workProblems, type Result, type StoredOrder } from './ledger.js';

const acknowledged = (response: string): Result => ({ kind: 'acknowledged', response });
const NOTIFY = { name: 'notify', idempotency_key: 'a' };
const CHARGE = { name: 'charge', idempotency_key: 'b' };
const NOTIFIED = { name: 'notify', outcome: 'done' };

function order(...charges: string[]): StoredOrder {
  return { release: '1', outcomes: [NOTIFIED, ...charges.map((outcome) => ({ name: 'charge', outcome }))] };
}

describe('the ledger of the soak test with versions', () => {
  it('accepts a repeated call, an unknown outcome, and a request without effect', () => {
    expect(orderProblems(acknowledged('1'), order('done'), [NOTIFY, NOTIFY, CHARGE])).to.eql([]);
    expect(orderProblems({ kind: 'unknown' }, order('unknown'), [NOTIFY])).to.eql([]);
    expect(orderProblems({ kind: 'unknown' }, undefined, [])).to.eql([]);
    expect(workProblems([acknowledged('2'), { kind: 'unknown' }, { kind: 'refused' }], 2)).to.eql([]);
  });

  it('reports an order that is lost, changed or unexpected', () => {
    const calls = [NOTIFY, CHARGE];
    expect(orderProblems(acknowledged('1'), undefined, [])).to.match(/is lost/);
    expect(orderProblems(acknowledged('2'), order('done'), calls)).to.match(/now has release 1/);
    expect(orderProblems({ kind: 'refused' }, order('done'), calls)).to.match(/was refused/);
    expect(orderProblems(undefined, order('done'), calls)).to.match(/was not sent/);
  });

  it('reports a call that is not accounted for', () => {
    const result = acknowledged('1');
    const other_key = { ...NOTIFY, idempotency_key: 'c' };
    expect(orderProblems(result, order(), [NOTIFY])).to.match(/0 outcomes/);
    expect(orderProblems(result, order('unknown', 'done'), [NOTIFY, CHARGE])).to.match(/2 outcomes/);
    expect(orderProblems(result, order('done'), [NOTIFY])).to.match(/never made/);
    expect(orderProblems(result, order('done'), [NOTIFY, CHARGE, CHARGE])).to.match(/2 times/);
    expect(orderProblems(result, order('done'), [NOTIFY, other_key, CHARGE])).to.match(/several/);
    expect(orderProblems({ kind: 'refused' }, undefined, [NOTIFY])).to.match(/made a call/);
  });

  it('reports work that is lost, or executed although it was refused', () => {
    expect(workProblems([acknowledged('1')], 0)).to.match(/the counter is 0/);
    expect(workProblems([{ kind: 'refused' }], 1)).to.match(/the counter is 1/);
    expect(workProblems([acknowledged('1'), acknowledged('1')], 2)).to.match(/same response/);
  });
});
