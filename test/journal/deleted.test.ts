import { expect } from 'chai';
import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { writeNewJournal } from '../../src/journal/identity.js';
import { journalPath, segmentPath } from '../../src/journal/segment.js';
import { disk } from '../../src/journal/storage.js';
import { useDirectories } from './real-disk.js';
import { accepted, IDENTITY, Opened, SEGMENT_BYTES } from './support.js';

const ACCIDENTS: Record<string, (journal: string) => void> = {
  deleted: (journal) => rmSync(journal, { recursive: true }),
  moved: (journal) => renameSync(journal, `${journal}.old`),
  'replaced with a copy': (journal) => {
    renameSync(journal, `${journal}.old`);
    cpSync(`${journal}.old`, journal, { recursive: true });
  },
};

describe('a journal whose path no longer leads to the open file', () => {
  let directory: string;
  let opened: Opened;
  afterEach(() => opened.journal.close());
  const newDirectory = useDirectories();

  beforeEach(async () => {
    directory = newDirectory();
    await writeNewJournal(disk, directory, IDENTITY, SEGMENT_BYTES);
    // Closing waits for the preallocation of the second segment.
    await (await Opened.on(disk, { directory })).journal.close();
    opened = await Opened.on(disk, { directory });
    await opened.write(accepted(0));
  });

  for (const [accident, happen] of Object.entries(ACCIDENTS)) {
    it(`reports no record as durable after it was ${accident}`, async () => {
      happen(journalPath(directory));
      expect(await opened.write(accepted(1)).catch(String)).to.include('was deleted, moved or replaced');
      expect(opened.durable).to.deep.equal([1]);
      expect(readdirSync(directory)).not.to.include('failed');
    });

    it(`fails while idle after it was ${accident}`, async () => {
      await opened.journal.checkPath();
      expect(opened.failures).to.be.empty;
      happen(journalPath(directory));
      await opened.journal.checkPath();
      await opened.journal.checkPath();
      expect(opened.failures).to.have.length(1);
    });
  }

  it('reports no record as durable in a preallocated segment that was deleted', async () => {
    rmSync(segmentPath(directory, 2));
    await opened.write(accepted(1, 'x'.repeat(SEGMENT_BYTES))).catch(() => undefined);
    expect(opened.durable).to.deep.equal([1]);
  });
});
