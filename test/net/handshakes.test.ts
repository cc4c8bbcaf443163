import { expect } from 'chai';
import { HandshakeLimiter } from '../../src/net/common/handshake-limiter.js';
import { PreAuthBudget, PreAuthShare } from '../../src/net/clients/pre-auth-budget.js';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('handshake limiter', () => {
  it('starts four handshakes per turn, trusted hosts first', async () => {
    const handshakes = new HandshakeLimiter();
    const started: string[] = [];
    const add = (host: string, is_present = true): void =>
      handshakes.add(host, () => {
        if (is_present) started.push(host);
        return is_present;
      });
    handshakes.trust('friend');
    for (const host of ['a', 'b', 'c']) add(host);
    add('gone', false);
    for (const host of ['d', 'e', 'friend']) add(host);
    expect(started).to.eql([]);
    await turn();
    expect(started).to.eql(['friend', 'a', 'b', 'c']);
    await turn();
    expect(started.slice(4)).to.eql(['d', 'e']);
    expect(handshakes.waiting).to.equal(0);
  });

  it('trusts at most 1,024 hosts and evicts the least recently trusted one', async () => {
    const handshakes = new HandshakeLimiter();
    for (let i = 0; i < 1_024; i++) handshakes.trust(`${i}`);
    handshakes.trust('0');
    handshakes.trust('new');
    const started: string[] = [];
    for (const host of ['1', '0']) handshakes.add(host, () => started.push(host) > 0);
    await turn();
    expect(started).to.eql(['0', '1']);
  });
});

describe('input budget before authentication', () => {
  const MIB = 1024 * 1024;

  it('always allows a short message, and a long one only while the shared budget lasts', () => {
    const budget = new PreAuthBudget();
    const shares = Array.from({ length: 17 }, () => new PreAuthShare(budget));
    expect(shares.map((share) => share.chargePartial(MIB))).to.eql([...Array<true>(16).fill(true), false]);
    const [first, last] = [shares[0]!, shares[16]!];
    expect(last.chargePartial(4_096)).to.equal(true);
    expect(first.chargePartial(MIB + 1)).to.equal(false);
    first.end();
    first.end();
    expect(last.chargePartial(MIB)).to.equal(true);
    expect(first.chargePartial(MIB)).to.equal(false);
  });

  it('allows a connection one long message or 16 short ones', () => {
    const budget = new PreAuthBudget();
    const long = new PreAuthShare(budget);
    expect([long.chargeMessage(MIB), long.chargeMessage(1)]).to.eql([true, false]);
    const short = new PreAuthShare(budget);
    const allowed = Array.from({ length: 20 }, () => short.chargeMessage(10));
    expect(allowed.indexOf(false)).to.equal(16);
  });
});
