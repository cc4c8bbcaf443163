import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { failureMarkerPath } from '../../src/journal/segment.js';
import { accepted, diskWith, DIRECTORY, newDisk, Opened, segment } from './support.js';

describe('the start record of a journal (spec.md, "Greetings")', () => {
  it('adds one group per start without changing the recovered state', async () => {
    const storage = await diskWith(
      [accepted(0)],
      [accepted(1), { verdict: 'committed', committed: entry(1) }],
    );
    for (const run of [0, 1, 2]) {
      const opened = await Opened.on(storage);
      expect(opened.journal.groups).to.equal(2 + run);
      await opened.journal.writeStartRecord(entry(1));
      expect(opened.journal.groups).to.equal(3 + run);
      expect(opened.durable, 'the start record has no position').to.be.empty;
      await opened.journal.close();
    }
    const opened = await Opened.on(storage);
    expect(opened.recovered.slice(3)).to.deep.equal(
      [0, 1, 2].map(() => ({ verdict: 'committed', committed: 1 })),
    );
    await opened.journal.close();
  });

  it('is also written to an empty journal', async () => {
    const opened = await Opened.on(await newDisk());
    expect(opened.journal.groups).to.equal(0);
    await opened.journal.writeStartRecord(entry(0));
    await opened.write(accepted(0));
    expect(opened.journal.groups).to.equal(2);
    await opened.journal.close();
  });

  it('leaves a failure marker if its write fails', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    storage.before = ({ operation, path }) => {
      if (operation === 'datasync' && path === segment(1)) throw new Error('EIO: i/o error');
      return undefined;
    };
    const why = await opened.journal.writeStartRecord(entry(0)).then(
      () => undefined,
      (error: unknown) => (error as Error).message,
    );
    expect(why).to.match(/0000000001\.log, offset \d+: EIO/);
    expect(storage.paths()).to.include(failureMarkerPath(DIRECTORY));
    await opened.journal.close();
  });
});
