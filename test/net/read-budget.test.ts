import { expect } from 'chai';
import { ReadBudget } from '../../src/net/clients/read-budget.js';
import { echo, request, useListeners } from './listener-harness.js';

const MIB = 1024 * 1024;

describe('net: the read budget of a tick', () => {
  const open = useListeners();

  it('defers large chunks to the next tick once it is used, but no small ones', async () => {
    const budget = new ReadBudget();
    const { promise: retried, resolve } = Promise.withResolvers<undefined>();
    const retry = (): void => resolve(undefined);
    expect([2 * MIB, MIB, 100].map((bytes) => budget.admits(bytes, retry))).to.eql([true, false, true]);
    await retried;
    expect(budget.admits(MIB, retry)).to.equal(true);
  });

  it('loses no input of concurrent clients, even if they half-close their connections', async () => {
    const { connect } = await open({ ...echo, admission: { openRequests: () => 0, isExempt: () => false } });
    const values = Array.from({ length: 12 }, (_, i) => `${i},`.repeat(20_000));
    const clients = await Promise.all(Array.from({ length: 12 }, () => connect({ allowHalfOpen: true })));
    const input = values.map((value, i) => `${request(i + 1, value)}\n`).join('');
    for (const client of clients) client.socket.end(input);
    for (const client of clients) {
      for (const value of values) expect((await client.lines.next())['value'] === value).to.equal(true);
    }
  }).timeout(60_000);
});
