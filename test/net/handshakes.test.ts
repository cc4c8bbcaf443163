import { expect } from 'chai';
import { HandshakeLimiter } from '../../src/net/common/handshake-limiter.js';
import { PreAuthBudget, PreAuthShare } from '../../src/net/clients/pre-auth-budget.js';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('those who begin a handshake', () => {
  it('wait for their turn, and those go first who come from a good place', async () => {
    const handshakes = new HandshakeLimiter();
    const begun: string[] = [];
    const add = (host: string, isThere = true): void =>
      handshakes.add(host, () => {
        if (isThere) begun.push(host);
        return isThere;
      });
    handshakes.trust('friend');
    for (const host of ['a', 'b', 'c']) add(host);
    add('gone', false);
    for (const host of ['d', 'e', 'friend']) add(host);
    expect(begun).to.eql([]);
    await turn();
    expect(begun).to.eql(['friend', 'a', 'b', 'c']);
    await turn();
    expect(begun.slice(4)).to.eql(['d', 'e']);
    expect(handshakes.waiting).to.equal(0);
  });

  it('remember a thousand good places, and forget the one that was good longest ago', async () => {
    const handshakes = new HandshakeLimiter();
    for (let i = 0; i < 1_024; i++) handshakes.trust(`${i}`);
    handshakes.trust('0');
    handshakes.trust('new');
    const begun: string[] = [];
    for (const host of ['1', '0']) handshakes.add(host, () => begun.push(host) > 0);
    await turn();
    expect(begun).to.eql(['0', '1']);
  });
});

describe('what strangers may say', () => {
  const MIB = 1024 * 1024;

  it('is a little by itself, and a long text while there is room for all', () => {
    const room = new PreAuthBudget();
    const shares = Array.from({ length: 17 }, () => new PreAuthShare(room));
    expect(shares.map((share) => share.chargePartial(MIB))).to.eql([...Array<true>(16).fill(true), false]);
    const [first, last] = [shares[0]!, shares[16]!];
    expect(last.chargePartial(4_096)).to.equal(true);
    expect(first.chargePartial(MIB + 1)).to.equal(false);
    first.end();
    first.end();
    expect(last.chargePartial(MIB)).to.equal(true);
    expect(first.chargePartial(MIB)).to.equal(false);
  });

  it('ends behind one long text, or some short ones', () => {
    const room = new PreAuthBudget();
    const long = new PreAuthShare(room);
    expect([long.chargeMessage(MIB), long.chargeMessage(1)]).to.eql([true, false]);
    const short = new PreAuthShare(room);
    const heard = Array.from({ length: 20 }, () => short.chargeMessage(10));
    expect(heard.indexOf(false)).to.equal(16);
  });
});
