import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { profileSection } from '../../../bench/profile.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const frame = (functionName: string): object => ({ functionName, url: '', lineNumber: 0 });

/** A process that starts for 2 ms, then works for 3, and waits for 1. */
const PROFILE = {
  startTime: 10_000,
  nodes: [
    { id: 1, callFrame: frame('start') },
    { id: 2, callFrame: frame('work') },
    { id: 3, callFrame: frame('(idle)') },
  ],
  samples: [1, 1, 2, 2, 3],
  timeDeltas: [1_000, 1_000, 1_000, 2_000, 1_000],
};

describe('profileSection', () => {
  const directory = useTempDirectory('suite');

  before(async () => {
    await writeFile(join(directory(), 'node.cpuprofile'), JSON.stringify(PROFILE));
  });

  it('attributes the busy time of a process to its functions', async () => {
    const { tables } = await profileSection(directory());
    expect(tables[0]?.headings[0]).to.equal('node.cpuprofile: 5 ms busy');
    expect(tables[0]?.rows).to.deep.equal([
      ['work', '60.0 %', '3'],
      ['start', '40.0 %', '2'],
    ]);
  });

  it('omits samples from before the load', async () => {
    const { tables } = await profileSection(directory(), 12.5);
    expect(tables[0]?.rows).to.deep.equal([['work', '100.0 %', '3']]);
  });

  it('lists a process that was idle during the load', async () => {
    const { tables } = await profileSection(directory(), 99);
    expect(tables[0]?.rows).to.deep.equal([]);
  });
});
