import { expect } from 'chai';
import { makeToken, tokenRejectionReason, readToken, type Principal } from '../../src/keys/token.js';
import { newKeyring } from './support.js';

const BILLING: Principal = { name: 'billing', role: 'write', ends_s: 0 };
const END_MS = Date.UTC(2027, 0);

describe('keys, tokens', () => {
  it('say whose they are, and need no memory', () => {
    const ring = newKeyring();
    const token = makeToken(ring, BILLING);
    expect(token).to.match(new RegExp(`^pxt1\\.write\\.billing\\.0\\.${ring.keys[0].name}\\.[\\w-]{22}$`));
    expect(readToken(ring, token, END_MS)).to.deep.equal({
      ok: true,
      token: { ...BILLING, key_name: ring.keys[0].name },
    });
  });

  const refusalOf = (ring: ReturnType<typeof newKeyring>, token: string, now_ms = END_MS): string => {
    const shown = readToken(ring, token, now_ms);
    return shown.ok ? 'taken' : shown.text;
  };

  it('end, if they are to', () => {
    const ring = newKeyring();
    const token = makeToken(ring, { ...BILLING, ends_s: END_MS / 1000 });
    expect(refusalOf(ring, token, END_MS - 1)).to.equal('taken');
    expect(refusalOf(ring, token)).to.equal('the token of "billing" expired on 2027-01-01');
  });

  it('are revoked by name, and no new one is made then', () => {
    const ring = newKeyring();
    const revoking = { ...ring, revoked: new Set(['billing']) };
    const [token, other] = [makeToken(ring, BILLING), makeToken(ring, { ...BILLING, name: 'shop' })];
    expect(refusalOf(revoking, token)).to.equal('the token of "billing" was revoked');
    expect(refusalOf(revoking, other)).to.equal('taken');
    expect(() => makeToken(revoking, BILLING)).to.throw(RangeError, '"billing" is revoked');
  });

  it('count as long as their key does', () => {
    const old = newKeyring();
    const [fresh] = newKeyring().keys;
    const token = makeToken(old, BILLING);
    expect(refusalOf({ ...old, keys: [fresh, ...old.keys] }, token)).to.equal('taken');
    expect(refusalOf({ ...old, keys: [fresh] }, token)).to.include(
      `the key ${old.keys[0].name}, which this cluster does not accept`,
    );
  });

  it('are checked anew while their holders are connected', () => {
    const ring = newKeyring();
    const shown = readToken(ring, makeToken(ring, { ...BILLING, ends_s: END_MS / 1000 }), 0);
    if (!shown.ok) expect.fail(shown.text);
    const objections = [
      tokenRejectionReason(shown.token, ring, 0),
      tokenRejectionReason(shown.token, ring, END_MS),
      tokenRejectionReason(shown.token, { ...ring, revoked: new Set(['billing']) }, 0),
      tokenRejectionReason(shown.token, newKeyring(), 0),
    ];
    expect(
      objections.map((text) => /expired|revoked|request a new token/.exec(text ?? 'fine')?.[0]),
    ).to.deep.equal([undefined, 'expired', 'revoked', 'request a new token']);
  });

  it('are refused without a word of what was shown', () => {
    const ring = newKeyring();
    const token = makeToken(ring, BILLING);
    const shown = [
      `${token}x`,
      token.slice(0, -1),
      token.replace('write', 'operate'),
      'secret',
      '',
      `${token}\n`,
    ];
    for (const text of shown)
      expect(refusalOf(ring, text)).to.match(/^the token (is malformed|has an invalid signature)[^.]*$/);
    const later = makeToken(ring, { ...BILLING, role: 'audit' as 'read' });
    expect(refusalOf(ring, later)).to.equal('this release does not support the role "audit"');
  });

  it('have names that fit into them', () => {
    for (const name of ['', 'a.b', 'a b', 'é', 'a'.repeat(65)])
      expect(() => makeToken(newKeyring(), { ...BILLING, name })).to.throw(RangeError, 'up to 64 letters');
  });
});
