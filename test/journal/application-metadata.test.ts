import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { ApplicationMetadata } from '../../src/journal/application-metadata.js';
import { DIRECTORY, newDisk } from './support.js';

describe('application metadata', () => {
  it('keeps the log position of its first use, and its other fields, across a restart', async () => {
    const storage = await newDisk();
    const first = await ApplicationMetadata.open(storage, DIRECTORY);
    expect(await first.begin(entry(5))).to.equal(5);
    await first.keep({ silent_from: entry(8) });
    const next = await ApplicationMetadata.open(storage, DIRECTORY);
    expect(await next.begin(entry(9))).to.equal(5);
    expect(next.silent_from).to.equal(8);
  });

  it('writes a change on retry after the disk was full', async () => {
    const storage = await newDisk();
    const metadata = await ApplicationMetadata.open(storage, DIRECTORY);
    for (const call of [1, 2]) {
      storage.refuse(call, 'ENOSPC');
      const change = { silent_from: entry(call) };
      expect(String(await metadata.keep(change).catch((error: unknown) => error))).to.contain('ENOSPC');
      storage.clearFailures();
      await metadata.keep(change);
      const left = storage.crash(() => false, false);
      expect((await ApplicationMetadata.open(left, DIRECTORY)).silent_from).to.equal(call);
    }
  });
});
