import { expect } from 'chai';
import { snapshotOrigin, type ActiveVersion } from '../../../src/core/types/app-version.js';
import { entry } from '../../../src/core/types/ids.js';

describe('the origin of a snapshot', () => {
  const FIRST: ActiveVersion = { version: 'v1', at: entry(1) };
  const SECOND: ActiveVersion = { version: 'v2', from: entry(5), at: entry(7) };

  it('is the active version after its activation', () => {
    expect(snapshotOrigin(FIRST, 'v1', entry(2))).to.eql({ origin: 'own', activation: 'v1@0' });
    expect(snapshotOrigin(SECOND, 'v2', entry(8))).to.eql({ origin: 'own', activation: 'v2@5' });
  });

  it('has the same activation for a standby as after its cutover', () => {
    expect(snapshotOrigin(FIRST, 'v2', entry(5))).to.eql({ origin: 'trial', activation: 'v2@5' });
    expect(snapshotOrigin(SECOND, 'v2', entry(5))).to.eql({ origin: 'cutover', activation: 'v2@5' });
  });

  it('counts a program without a version as the one that has saved it, until it gets a name', () => {
    expect(snapshotOrigin(SECOND, undefined, entry(8))).to.eql({ origin: 'own', activation: 'v2@5' });
    expect(snapshotOrigin(undefined, undefined, entry(8)).origin).to.equal('own');
    expect(snapshotOrigin(undefined, 'v1', entry(8)).origin).to.equal('trial');
  });
});
