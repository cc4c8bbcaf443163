import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { PICTURES, readRecords, type PictureRecord } from '../../pages/picture-records.js';
import { filesBelow, read } from '../codebase/source-files.js';

const PAGE_SOURCE = filesBelow('src/pages/live', '.ts', '.tsx').map(read).join('\n');

function lostHeadings({ headings }: PictureRecord): string[] {
  return headings.filter((heading) => !PAGE_SOURCE.includes(heading));
}

describe('documentation, the pictures', () => {
  const records = readRecords();

  it('all have a record', () => {
    const pictures = readdirSync(PICTURES).filter((name) => name.endsWith('.png'));
    const subjects = new Set(pictures.map((name) => name.replace(/-\w+\.png$/, '')));
    expect(Object.keys(records)).to.have.members([...subjects]);
  });

  for (const [subject, record] of Object.entries(records)) {
    it(`of "${subject}" are current`, () => {
      expect(lostHeadings(record), `run "node dist/test/pages/pictures.js ${subject}"`).to.eql([]);
    });
  }

  it('are outdated if the status page has lost one of their headings', () => {
    const record = { headings: ['Events', 'Former heading'] };
    expect(lostHeadings(record)).to.eql(['Former heading']);
  });
});
