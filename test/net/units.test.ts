import { expect } from 'chai';

import { listenError } from '../../src/net/common/listen-error.js';
import { OutputBudget } from '../../src/net/clients/output-budget.js';

describe('net: helpers', () => {
  it('exceeds the output budget only for a connection above its share when the total is over the limit', () => {
    const budget = new OutputBudget(100);
    for (let i = 0; i < 4; i++) budget.join();
    budget.hold(95);
    expect(budget.exceededBy(26, 10)).to.be.true;
    expect(budget.exceededBy(25, 10)).to.be.false;
    expect(budget.exceededBy(26, 5)).to.be.false;
    budget.release(20);
    expect(budget.exceededBy(26, 10)).to.be.false;
    budget.leave(75);
    expect(budget.held_bytes).to.equal(0);
  });

  it('includes the protocol, the address and a remedy in a bind error', () => {
    const refused = (code: string): string =>
      listenError(Object.assign(new Error('bind'), { code }), 'TCP', { address: '10.0.0.1', port: '80' })
        .message;
    expect(refused('EACCES')).to.include('TCP 10.0.0.1:80').and.to.include('1024 or above');
    expect(refused('EMFILE')).to.include('ulimit -n');
    expect(refused('EWHATEVER')).to.include('EWHATEVER');
  });
});
