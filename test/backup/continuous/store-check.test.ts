import { expect } from 'chai';

import { StoreCheck } from '../../../src/server/backup/store-check.js';
import { MemoryStore } from './fake-node.js';

describe("continuous backup: a follower's test of the store", () => {
  it('reads each new timeline at once, repeats that hourly, and sooner after a failure', async () => {
    const store = new MemoryStore();
    const check = new StoreCheck(store, () => store.time_ms);
    const errorAfter = async (ms: number, timeline: string): Promise<string> => {
      store.time_ms += ms;
      await check.poll(timeline);
      return check.error;
    };
    store.objects.set('one/timeline.json', Buffer.alloc(1));
    expect([await errorAfter(0, ''), await errorAfter(0, 'one')]).to.deep.equal(['', '']);
    store.fault = () => 'refused';
    expect(await errorAfter(3_599_000, 'one')).to.equal('');
    expect(await errorAfter(1_000, 'one')).to.include('cannot get');
    store.fault = () => undefined;
    expect(await errorAfter(30_000, 'one')).to.equal('');
    expect(await errorAfter(0, 'two')).to.equal('timeline two is missing from memory');
    expect(store.requests.get).to.equal(4);
  });

  it('does not take a failed request for a missing timeline', async () => {
    const store = new MemoryStore();
    const check = new StoreCheck(store, () => store.time_ms);
    store.objects.set('one/timeline.json', Buffer.alloc(1));
    expect([await check.isMissing('one'), await check.isMissing('two')]).to.deep.equal([false, true]);
    store.fault = () => 'refused';
    expect(await check.isMissing('two')).to.equal(false);
  });
});
