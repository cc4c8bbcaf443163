import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { codeSpans, readText, section, tableRows } from '../../project/docs/markdown.js';
import { declaredTests } from '../../support/declared-tests.js';
import { PROJECT } from '../../support/process.js';

/** The ranges of rows in test/system/faults/README.md that must be tested on real nodes. */
const REAL: readonly (readonly [from: number, to: number])[] = [
  [1, 14],
  [17, 18],
  [20, 20],
  [24, 32],
  [35, 41],
  [55, 77],
  [79, 86],
];

/** The directories whose tests use real processes, sockets and disks. */
const DIRECTORIES = ['system/faults', 'system/integration'];

/** A dry run loads every test file. */
const LISTING_TIMEOUT_MS = 60_000;

/** `rows 65 to 72, 77 and 79: …`, `row 5: …`. */
const TITLE = /^rows? (\d+(?:(?:, | and | to )\d+)*): /;

/** Returns the row numbers in a title. */
function rowsIn(title: string): number[] {
  const named = TITLE.exec(title)?.[1]?.split(/, | and /) ?? [];
  return named.flatMap((part) => {
    const [from = 0, to = from] = part.split(' to ').map(Number);
    return range(from, to);
  });
}

function range(from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

/** The files that have tests of each row, such as `system/faults/disks`. */
async function filesByRow(): Promise<Map<number, Set<string>>> {
  const specs = DIRECTORIES.map((directory) => `dist/test/${directory}/**/*.test.js`);
  const found = new Map<number, Set<string>>();
  for (const { title, file } of await declaredTests(specs)) {
    const [, directory = ''] = /test\/(system\/\w+)\//.exec(file) ?? [];
    for (const row of rowsIn(title)) {
      const files = found.get(row) ?? new Set();
      found.set(row, files.add(`${directory}/${basename(file, '.test.js')}`));
    }
  }
  return found;
}

/** The rows of test/system/faults/README.md, each with the files that it names, such as `system/faults/disks`. */
function documentedFiles(): [row: number, files: string[]][] {
  const rows = tableRows(section(readText('test/system/faults/README.md'), '## Faults'));
  return rows.map(([row = '', , files = '']) => [Number(row), codeSpans(files)]);
}

describe('faults: the rows of the fault table', function () {
  this.timeout(LISTING_TIMEOUT_MS);

  it('are parsed from the prefix of a test title', () => {
    expect(rowsIn('row 5: a title')).to.eql([5]);
    expect(rowsIn('rows 65 to 67, 70 and 79: more')).to.eql([65, 66, 67, 70, 79]);
    expect(rowsIn('nothing of row 5')).to.eql([]);
  });

  it('each have a test if they require real nodes, and test/system/faults/README.md lists its file', async () => {
    const found = await filesByRow();
    const wanted = REAL.flatMap(([from, to]) => range(from, to));
    expect(
      wanted.filter((row) => !found.has(row)),
      'rows without a test',
    ).to.eql([]);
    const documented = documentedFiles().map(
      ([row, files]) => [row, files.filter((file) => DIRECTORIES.includes(dirname(file))).sort()] as const,
    );
    const expected = [...found].map(([row, files]) => [row, [...files].sort()]);
    expect(documented.filter(([, files]) => files.length > 0)).to.eql(
      expected.sort(([a], [b]) => Number(a) - Number(b)),
    );
  });

  it('refer only to test files that exist', () => {
    const files = documentedFiles().flatMap(([, named]) => named);
    const missing = files.filter(
      (file) => !['.test.ts', '.txt'].some((ending) => existsSync(`${PROJECT}test/${file}${ending}`)),
    );
    expect(files).to.not.be.empty;
    expect(missing).to.eql([]);
  });
});
