import { expect } from 'chai';
import { readText, section, tableRows } from '../../project/docs/markdown.js';
import { PROJECT } from '../../support/project.js';
import { COVERAGE, IN_PROSE, OTHER_HEADINGS, type Evidence } from './coverage.js';
import { CLUSTER_ROWS } from './rows/all.js';
import { FILE_ROWS } from './rows/files.js';

const ROW_NAMES = [...CLUSTER_ROWS, ...FILE_ROWS].map(({ name }) => name);

function readPage(name: string): string {
  return readText(`${PROJECT}docs/reference/${name}`);
}

function exists(evidence: Evidence): boolean {
  if (typeof evidence === 'string') return ROW_NAMES.includes(evidence);
  const [file, title] = evidence;
  return readText(`${PROJECT}test/${file}`).includes(title);
}

describe('limits: the coverage of the manual', () => {
  it('includes every section of limits.md', () => {
    const known = [...Object.keys(COVERAGE['limits.md'] ?? {}), ...OTHER_HEADINGS];
    expect(readPage('limits.md').match(/^##+ .*/gm)).to.have.members(known);
  });

  for (const [page, sections] of Object.entries(COVERAGE)) {
    for (const [heading, coverage] of Object.entries(sections)) {
      it(`has an entry for each limit in ${page}, "${heading}"`, () => {
        const limits = tableRows(section(readPage(page), heading)).map(([item]) => item);
        expect(limits, 'add the limit to test/system/limits/coverage.ts').to.have.members(
          Object.keys(coverage),
        );
      });
    }
  }

  it('names an existing row or test for each limit', () => {
    const all = [...Object.values(COVERAGE).flatMap((sections) => Object.values(sections)), IN_PROSE];
    for (const [limit, tests] of all.flatMap((coverage) => Object.entries(coverage))) {
      expect(tests, limit).to.not.have.length(0);
      expect(
        tests.filter((evidence) => !exists(evidence)),
        limit,
      ).to.eql([]);
    }
  });
});
