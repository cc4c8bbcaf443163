import { expect } from 'chai';
import { readText, section, tableRows } from './markdown.js';

const readme = readText('README.md');

describe('README.md', () => {
  it('repeats figures of the performance page', () => {
    const page = readText('docs/design/performance.md');
    // The README omits the ranges and the CPU column.
    const measured = tableRows(section(page, '### Comparison with other systems')).map((row) =>
      row.slice(0, -1).map((cell) => cell.replace(/ \(.*\)$/, '')),
    );
    const quoted = tableRows(readme).filter(([load = '']) => /^(write|read), /.test(load));
    expect(quoted).to.have.length(3);
    expect(measured).to.include.deep.members(quoted);
  });
});
