import { expect } from 'chai';
import { formatPatterns, patternsToAdopt } from '../../../../src/keep/program/paths/pattern-change.js';

describe('keep, the ignore patterns that a primary adopts before a switchover', () => {
  const adopted = (...patterns: string[]): unknown => patternsToAdopt(formatPatterns(patterns), ['a/', 'b/']);

  it('are those of a successor that has removed some', () => {
    expect(adopted('b/')).to.deep.equal(['b/']);
    expect(adopted()).to.deep.equal([]);
  });

  it('are not those that it already has', () => {
    expect(adopted('b/', 'a/')).to.equal(undefined);
  });

  it('never include a new one, with which the last cut would omit writes', () => {
    expect(adopted('a/', 'b/', 'c/')).to.equal(undefined);
    expect(adopted('a/', '/b/')).to.equal(undefined);
  });

  it('are not taken from a missing or malformed report', () => {
    for (const text of [undefined, '', '{}', '[1]']) expect(patternsToAdopt(text, [])).to.equal(undefined);
  });
});
