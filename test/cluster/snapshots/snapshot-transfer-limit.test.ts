import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { limitSnapshotTransfers } from '../../../src/cluster/snapshots/snapshot-transfer-limit.js';

describe('the limit on outgoing snapshot transfers', () => {
  it('closes the least recently read snapshot, whose further reads fail', async () => {
    const open = new Set<string>();
    const openLimited = limitSnapshotTransfers((name) => {
      open.add(name);
      const close = (): Promise<void> => Promise.resolve(void open.delete(name));
      const read = (): Promise<Buffer> => Promise.resolve(Buffer.from(name));
      return Promise.resolve(name === 'none' ? undefined : { name, entry: entry(1), read, close });
    }, 2);
    const [a, b] = [await openLimited('a', entry(1)), await openLimited('b', entry(1))];
    expect(await openLimited('none', entry(1))).to.equal(undefined);
    open.delete('none');
    expect(String(await a?.read('app', 0))).to.equal('a');
    const c = await openLimited('c', entry(1));
    expect([...open]).to.eql(['a', 'c']);
    const refusal: unknown = await b?.read('app', 0).catch((reason: unknown) => reason);
    expect(refusal).to.be.instanceOf(Error).with.property('message').that.includes('try again');
    expect(String(await a?.read('app', 1))).to.equal('a');
    for (const transfer of [a, b, c]) await transfer?.close();
    expect([...open]).to.eql([]);
  });
});
