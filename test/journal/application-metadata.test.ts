import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { ApplicationMetadata } from '../../src/journal/application-metadata.js';
import { DIRECTORY, newDisk } from './support.js';

describe('what a node notes of its application', () => {
  it('says how many entries lay there when it began to note anything, in each later life', async () => {
    const storage = await newDisk();
    const first = await ApplicationMetadata.open(storage, DIRECTORY);
    expect(await first.begin(entry(5))).to.equal(5);
    await first.keep({ silent_from: entry(8) });
    const next = await ApplicationMetadata.open(storage, DIRECTORY);
    expect(await next.begin(entry(9))).to.equal(5);
    expect(next.silent_from).to.equal(8);
  });

  it('is written again if the disk was full the last time', async () => {
    const storage = await newDisk();
    const note = await ApplicationMetadata.open(storage, DIRECTORY);
    for (const call of [1, 2]) {
      storage.refuse(call, 'ENOSPC');
      const change = { silent_from: entry(call) };
      expect(String(await note.keep(change).catch((error: unknown) => error))).to.contain('ENOSPC');
      storage.relent();
      await note.keep(change);
      const left = storage.crash(() => false, false);
      expect((await ApplicationMetadata.open(left, DIRECTORY)).silent_from).to.equal(call);
    }
  });
});
