import { randomBytes } from 'node:crypto';
import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { StoreError } from '../../../src/object-store/object-store.js';
import { Bucket } from '../../../src/cluster/tiebreaker/bucket.js';
import { openTiebreakerStore } from '../../../src/cluster/tiebreaker/open-store.js';
import { probeStore, type TiebreakerStore } from '../../../src/cluster/tiebreaker/store-probe.js';

/** A store in memory. `racy` checks and writes in two steps; `caches_misses` repeats an earlier `NoSuchKey`. */
function storeWith(condition: 'atomic' | 'racy' | 'ignored' | 'unsupported', caches_misses = false) {
  const objects = new Map<string, Buffer>();
  const misses = new Set<string>();
  const store: TiebreakerStore = {
    url: 's3://test',
    async put(key, body, { if_absent = false } = {}) {
      if (if_absent && condition === 'unsupported') return 'unsupported';
      if (if_absent && condition !== 'ignored' && objects.has(key)) return 'exists';
      if (condition === 'racy') await turn();
      objects.set(key, Buffer.from(body));
      return 'stored';
    },
    get(key) {
      if (caches_misses && !objects.has(key)) misses.add(key);
      return Promise.resolve(misses.has(key) ? undefined : objects.get(key));
    },
    delete: (key) => Promise.resolve(void objects.delete(key)),
  };
  return { store, objects };
}

/** Rejects every write to a key after the first, as a store does that allows one per second. */
function throttled(store: TiebreakerStore, isThrottling: () => boolean = () => true): TiebreakerStore {
  const written = new Set<string>();
  return {
    ...store,
    async put(key, body, options) {
      if (written.has(key) && isThrottling()) throw new StoreError('HTTP 429', 'SlowDown', true);
      written.add(key);
      return store.put(key, body, options);
    },
  };
}

function withConditionalPut(store: TiebreakerStore, put: TiebreakerStore['put']): TiebreakerStore {
  return { ...store, put: (...args) => (args[2]?.if_absent === true ? put(...args) : store.put(...args)) };
}

function bucketOn(store: TiebreakerStore): Bucket {
  return new Bucket({ store, randomHex: (bytes) => randomBytes(bytes).toString('hex') });
}

describe("the tiebreaker's store", () => {
  it('fails the next check when it starts to reject writes', async () => {
    const { store } = storeWith('atomic');
    const bucket = bucketOn(store);
    expect(await bucket.check(1)).to.not.equal(undefined);
    store.put = () => Promise.reject(new StoreError('HTTP 403', 'AccessDenied', false));
    expect([await bucket.check(1), bucket.problem]).to.deep.equal([undefined, 'HTTP 403']);
  });

  it('is not used if it reports that a missing object exists', async () => {
    const { store } = storeWith('atomic');
    const bucket = bucketOn(withConditionalPut(store, () => Promise.resolve('exists')));
    expect(await bucket.createMarker()).to.equal(undefined);
    expect(bucket.problem).to.include('for an object that does not exist');
  });

  for (const [behaviour, respond, problem] of [
    [
      'rejects conditional PUTs',
      () => Promise.reject(new StoreError('HTTP 400', 'InvalidRequest', false)),
      'HTTP 400',
    ],
    [
      'returns 412 for every conditional PUT',
      () => Promise.resolve('exists' as const),
      'for an object that does not exist',
    ],
  ] as const) {
    it(`fails each check once it ${behaviour}`, async () => {
      const { store } = storeWith('atomic');
      const changing = { ...store };
      const bucket = bucketOn(changing);
      expect(await bucket.check(1)).to.not.equal(undefined);
      Object.assign(changing, withConditionalPut(store, respond));
      for (let checks = 0; checks < 2; checks++) {
        expect(await bucket.check(1)).to.equal(undefined);
        expect(bucket.problem).to.include(problem);
      }
      Object.assign(changing, store);
      expect(await bucket.check(1)).to.not.equal(undefined);
    });
  }

  it('is probed again when a check finds that it no longer implements the condition', async () => {
    const { store } = storeWith('atomic');
    const changing = { ...store };
    const bucket = bucketOn(changing);
    const target = { marker: (await bucket.createMarker())!, generation: 0, self: 1, peer: 2 };
    Object.assign(
      changing,
      withConditionalPut(store, () => Promise.resolve('unsupported')),
    );
    expect(await bucket.check(1)).to.equal(undefined);
    expect(await bucket.claim(target)).to.equal('won');
  });

  it('passes its checks if the response to each conditional PUT is lost and the PUT is repeated', async () => {
    const { store } = storeWith('atomic');
    const bucket = bucketOn(withConditionalPut(store, (...args) => store.put(...args).then(() => 'exists')));
    expect([await bucket.check(1), bucket.problem]).to.deep.equal([
      { lacks_marker: false, is_spent: false },
      undefined,
    ]);
  });

  for (const may_delete of [true, false]) {
    it(`does not accumulate the objects of checks ${may_delete ? 'with' : 'without'} permission to delete`, async () => {
      const { store, objects } = storeWith('atomic');
      const denied = { ...store, delete: () => Promise.reject(new Error('AccessDenied')) };
      const bucket = bucketOn(may_delete ? store : denied);
      await bucket.check(1);
      const { size } = objects;
      for (let checks = 0; checks < 3; checks++) expect(await bucket.check(1)).to.not.equal(undefined);
      expect(objects.size).to.equal(size);
    });
  }

  for (const [condition, observed] of [
    ['atomic', 'atomic'],
    ['racy', 'broken'],
    ['ignored', 'broken'],
    ['unsupported', 'unsupported'],
  ] as const) {
    it(`is used with a condition that is ${condition} if reads follow writes`, async () => {
      const { store, objects } = storeWith(condition);
      expect(await probeStore(store, 'p', {})).to.deep.equal({
        condition: observed,
        reads_after_writes: true,
      });
      expect(objects.size).to.equal(0);
      const [first, second] = [bucketOn(store), bucketOn(store)];
      const target = { marker: (await first.createMarker())!, generation: 3, self: 1, peer: 2 };
      expect(await second.check(2, target.marker, target)).to.deep.equal({
        lacks_marker: false,
        is_spent: false,
      });
      expect(await first.claim(target)).to.equal('won');
      expect(await second.check(2, target.marker, target)).to.deep.equal({
        lacks_marker: false,
        is_spent: true,
      });
      expect(await second.claim({ ...target, self: 2, peer: 1 })).to.equal('lost');
      objects.clear();
      expect(await second.claim({ ...target, self: 2, peer: 1 })).to.equal('no-marker');
    });

    it(`is ${condition === 'atomic' ? 'used' : 'refused'} with stale reads and a condition that is ${condition}`, async () => {
      const bucket = bucketOn(storeWith(condition, true).store);
      const marker = await bucket.createMarker();
      if (condition === 'atomic') return void expect(marker).to.be.a('string');
      expect(bucket.problem).to.include('neither an atomic If-None-Match nor read-after-write consistency');
      expect(await bucket.claim({ marker: 'm', generation: 0, self: 1, peer: 2 })).to.equal('unknown');
    });
  }

  it('is used if it throttles the writes to one key, and reads follow writes', async () => {
    const bucket = bucketOn(throttled(storeWith('ignored').store));
    const target = { marker: (await bucket.createMarker())!, generation: 0, self: 1, peer: 2 };
    expect(await bucket.claim(target)).to.equal('won');
  });

  it('is probed again if it has stale reads and has throttled the test of its condition', async () => {
    let is_throttling = true;
    const bucket = bucketOn(throttled(storeWith('atomic', true).store, () => is_throttling));
    expect(await bucket.createMarker()).to.equal(undefined);
    expect(bucket.problem).to.equal('HTTP 429');
    is_throttling = false;
    expect(await bucket.createMarker()).to.be.a('string');
  });

  it('stays unusable after a failed write until a write succeeds', async () => {
    const { store } = storeWith('atomic');
    let is_read_only = false;
    const bucket = bucketOn({
      ...store,
      put: (...args) => (is_read_only ? Promise.reject(new Error('AccessDenied')) : store.put(...args)),
    });
    const marker = await bucket.createMarker();
    is_read_only = true;
    await bucket.createMarker();
    await bucket.check(1, marker);
    expect(bucket.problem).to.equal('AccessDenied');
    is_read_only = false;
    await bucket.check(1, marker);
    expect(bucket.problem).to.equal(undefined);
  });

  it('must be an S3 bucket', () => {
    expect(() => openTiebreakerStore('/mnt/shared', undefined)).to.throw('a directory cannot be used');
    expect(() => openTiebreakerStore(true, '/mnt/backup')).to.throw('a directory cannot be used');
    expect(() => openTiebreakerStore(true, undefined)).to.throw('add --backup-to');
  });

  it('receives no further request until the deletions of the probe have ended', async () => {
    const { store } = storeWith('atomic');
    let pending = 0;
    const slowDelete = async (): Promise<void> => {
      pending++;
      await new Promise((resolve) => setImmediate(resolve));
      pending--;
      throw new Error('AccessDenied');
    };
    await probeStore({ ...store, delete: slowDelete }, 'p', {});
    expect(pending).to.equal(0);
  });
});
