import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { limitSnapshotTransfers } from '../../../src/cluster/snapshots/snapshot-transfer-limit.js';

describe('server, snapshots that are lent', () => {
  it('are few at a time: whoever takes nothing of one loses it, and reads no other file in its place', async () => {
    const open = new Set<string>();
    const lend = limitSnapshotTransfers((name) => {
      open.add(name);
      const close = (): Promise<void> => Promise.resolve(void open.delete(name));
      const read = (): Promise<Buffer> => Promise.resolve(Buffer.from(name));
      return Promise.resolve(name === 'none' ? undefined : { name, entry: entry(1), read, close });
    }, 2);
    const [a, b] = [await lend('a', entry(1)), await lend('b', entry(1))];
    expect(await lend('none', entry(1))).to.equal(undefined);
    open.delete('none');
    expect(String(await a?.read('app', 0))).to.equal('a');
    const c = await lend('c', entry(1));
    expect([...open]).to.eql(['a', 'c']);
    const refusal: unknown = await b?.read('app', 0).catch((reason: unknown) => reason);
    expect(refusal).to.be.instanceOf(Error).with.property('message').that.includes('try again');
    expect(String(await a?.read('app', 1))).to.equal('a');
    for (const lent of [a, b, c]) await lent?.close();
    expect([...open]).to.eql([]);
  });
});
