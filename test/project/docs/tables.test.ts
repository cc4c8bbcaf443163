import { expect } from 'chai';
import { markdownFiles, readText, tables } from './markdown.js';

/** The rows that have more or fewer cells than their header. */
function damagedRows(text: string): string[] {
  return tables(text).flatMap(([header = [], ...rows]) =>
    rows.filter((row) => row.length !== header.length).map((row) => row.join(' | ')),
  );
}

describe('documentation, the tables', () => {
  it('have as many cells in every row as in the header', () => {
    const damaged = markdownFiles().flatMap((file) =>
      damagedRows(readText(file)).map((row) => `${file}: ${row}`),
    );
    expect(damaged).to.deep.equal([]);
  });

  it('are checked by a rule that detects a row of another table', () => {
    expect(damagedRows('| a | b |\n| --- | --- |\n| 1 | 2 \\| 3 |\n| 4 | 5 | 6 |\n')).to.deep.equal([
      '4 | 5 | 6',
    ]);
  });
});
