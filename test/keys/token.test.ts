import { expect } from 'chai';
import { makeToken, tokenRejectionReason, readToken, type Principal } from '../../src/keys/token.js';
import { newKeyring } from './support.js';

const BILLING: Principal = { name: 'billing', role: 'write', ends_s: 0 };
const END_MS = Date.UTC(2027, 0);

describe('keys, tokens', () => {
  it('encodes the name and role, and is verified with the key alone', () => {
    const ring = newKeyring();
    const token = makeToken(ring, BILLING);
    expect(token).to.match(new RegExp(`^pxt1\\.write\\.billing\\.0\\.${ring.keys[0].name}\\.[\\w-]{22}$`));
    expect(readToken(ring, token, END_MS)).to.deep.equal({
      ok: true,
      token: { ...BILLING, key_name: ring.keys[0].name },
    });
  });

  const refusalOf = (ring: ReturnType<typeof newKeyring>, token: string, now_ms = END_MS): string => {
    const presented = readToken(ring, token, now_ms);
    return presented.ok ? 'accepted' : presented.text;
  };

  it('is rejected from its expiry time', () => {
    const ring = newKeyring();
    const token = makeToken(ring, { ...BILLING, ends_s: END_MS / 1000 });
    expect(refusalOf(ring, token, END_MS - 1)).to.equal('accepted');
    expect(refusalOf(ring, token)).to.equal('the token of "billing" expired on 2027-01-01');
  });

  it('is rejected and no longer issued once its name is revoked', () => {
    const ring = newKeyring();
    const revoking = { ...ring, revoked: new Set(['billing']) };
    const [token, other] = [makeToken(ring, BILLING), makeToken(ring, { ...BILLING, name: 'shop' })];
    expect(refusalOf(revoking, token)).to.equal('the token of "billing" was revoked');
    expect(refusalOf(revoking, other)).to.equal('accepted');
    expect(() => makeToken(revoking, BILLING)).to.throw(RangeError, '"billing" is revoked');
  });

  it('is valid only while its key is in the keyring', () => {
    const old = newKeyring();
    const [fresh] = newKeyring().keys;
    const token = makeToken(old, BILLING);
    expect(refusalOf({ ...old, keys: [fresh, ...old.keys] }, token)).to.equal('accepted');
    expect(refusalOf({ ...old, keys: [fresh] }, token)).to.include(
      `the key ${old.keys[0].name}, which this cluster does not accept`,
    );
  });

  it('is checked again for expiry, revocation and key removal on an open connection', () => {
    const ring = newKeyring();
    const presented = readToken(ring, makeToken(ring, { ...BILLING, ends_s: END_MS / 1000 }), 0);
    if (!presented.ok) expect.fail(presented.text);
    const reasons = [
      tokenRejectionReason(presented.token, ring, 0),
      tokenRejectionReason(presented.token, ring, END_MS),
      tokenRejectionReason(presented.token, { ...ring, revoked: new Set(['billing']) }, 0),
      tokenRejectionReason(presented.token, newKeyring(), 0),
    ];
    expect(
      reasons.map((text) => /expired|revoked|request a new token/.exec(text ?? 'fine')?.[0]),
    ).to.deep.equal([undefined, 'expired', 'revoked', 'request a new token']);
  });

  it('is rejected without quoting its content in the error', () => {
    const ring = newKeyring();
    const token = makeToken(ring, BILLING);
    const presented = [
      `${token}x`,
      token.slice(0, -1),
      token.replace('write', 'operate'),
      'secret',
      '',
      `${token}\n`,
    ];
    for (const text of presented) {
      expect(refusalOf(ring, text)).to.match(/^the token (is malformed|has an invalid signature)[^.]*$/);
    }
    const later = makeToken(ring, { ...BILLING, role: 'audit' as 'read' });
    expect(refusalOf(ring, later)).to.equal('this release does not support the role "audit"');
  });

  it('is not issued for an invalid name', () => {
    for (const name of ['', 'a.b', 'a b', 'é', 'a'.repeat(65)]) {
      expect(() => makeToken(newKeyring(), { ...BILLING, name })).to.throw(RangeError, 'up to 64 letters');
    }
  });
});
