import { expect } from 'chai';
import { closeSync } from 'node:fs';
import { join } from 'node:path';
import { freshnessOf } from '../../../../src/keep/program/files/freshness.js';
import {
  openLocked,
  SharedLock,
  writeMarker,
  type EpochState,
} from '../../../../src/keep/program/locks/marker.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { markerPath } from '../../../../src/keep/common/reserved-names.js';

describe('keep, the marker of a database', () => {
  const directory = useTempDirectory();
  let path = '';
  beforeEach(() => (path = join(directory(), 'data.db')));

  async function freshness(state: EpochState, is_only_copy = false): Promise<string> {
    writeMarker(path, { journal: 'j', epoch: 1, entry: 1, state, is_only_copy, lock: markerPath(path) });
    return (await freshnessOf(path, 0)).type;
  }

  it('shows current data only on a running primary, or if no other copy can be newer', async () => {
    expect((await freshnessOf(path, 0)).type, 'without a marker').to.equal('current');
    const lock = openLocked(markerPath(path))!;
    expect(await freshness('running')).to.equal('current');
    expect(await freshness('unconfirmed')).to.equal('stale');
    expect(await freshness('replica')).to.equal('replica');
    closeSync(lock);
    expect(await freshness('running')).to.equal('stale');
    expect(await freshness('superseded', true)).to.equal('stale');
    expect(await freshness('stopped')).to.equal('stale');
    expect(await freshness('running', true), 'a crashed single node').to.equal('stale');
    expect(await freshness('stopped', true)).to.equal('current');
  });

  it('has a lock that shows whether another node uses the same path', () => {
    const [one, other] = [new SharedLock(path), new SharedLock(path)];
    expect([one, other, one].map((lock) => lock.isOnlyHolder())).to.deep.equal([true, false, false]);
    other.close();
    expect(one.isOnlyHolder()).to.equal(true);
    one.close();
  });
});
