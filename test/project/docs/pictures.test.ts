import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { VERSION } from '../../../src/index.js';
import { PICTURES, readRecords, type PictureRecord } from '../../pages/picture-records.js';
import { filesBelow, read } from '../codebase/source-files.js';

const PAGE_SOURCE = filesBelow('src/pages/live', '.ts', '.tsx').map(read).join('\n');

/** A patch release needs no new pictures. */
function seriesOf(release: string): string {
  return release.split('.', 2).join('.');
}

/** Pictures are due when a release is made. Until then, those of the previous one suffice. */
function currentSeries(changelog: string, version: string): string[] {
  const [, newest = version] = /^## \[(\d[^\]]+)\]/m.exec(changelog) ?? [];
  return [version, newest].map(seriesOf);
}

function reasonsToRegenerate({ release, headings }: PictureRecord, series: readonly string[]): string[] {
  const reasons = headings
    .filter((heading) => !PAGE_SOURCE.includes(heading))
    .map((heading) => `the page has no heading "${heading}"`);
  if (!series.includes(seriesOf(release))) reasons.push(`it is from release ${release}`);
  return reasons;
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
      const reasons = reasonsToRegenerate(record, currentSeries(read('CHANGELOG.md'), VERSION));
      expect(reasons, `run "node dist/test/pages/pictures.js ${subject}"`).to.eql([]);
    });
  }

  it('are outdated once the next minor release is made', () => {
    const record = { release: '1.0.0', headings: [] };
    const during_development = currentSeries('## [Unreleased]\n## [1.0.1]', '1.1.0');
    expect(reasonsToRegenerate(record, during_development)).to.eql([]);
    const at_release = currentSeries('## [1.1.0]\n## [1.0.1]', '1.1.0');
    expect(reasonsToRegenerate(record, at_release)).to.eql(['it is from release 1.0.0']);
  });

  it('are outdated if the status page has lost one of their headings', () => {
    const record = { release: '1.0.0', headings: ['Events', 'Former heading'] };
    expect(reasonsToRegenerate(record, ['1.0'])).to.eql(['the page has no heading "Former heading"']);
  });
});
