import { expect } from 'chai';
import { readText, section, tables } from './markdown.js';

const readme = readText('README.md');

describe('README.md', () => {
  it('repeats figures of the performance page', () => {
    const page = readText('docs/design/performance.md');
    const [[headings = [], , ...rows] = []] = tables(section(page, '### Comparison with other systems'));
    const [[quoted_headings = [], , ...quoted] = []] = tables(section(readme, '## Performance'));
    // The README omits the intervals, and some rows and columns.
    const columns = quoted_headings.map((heading) =>
      headings.findIndex((other) => other.toLowerCase() === heading.toLowerCase()),
    );
    const measured = rows.map((row) => columns.map((column) => row[column]?.replace(/ ± .*/, '')));
    expect(quoted).to.have.length.above(2);
    expect(measured).to.include.deep.members(quoted);
  });
});
