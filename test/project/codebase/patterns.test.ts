import { expect } from 'chai';
import { firstGroup, substitute } from '../../support/patterns.js';

describe('the patterns with which tests adapt text', () => {
  it('replace a string once and a global expression everywhere, with literal text', () => {
    expect(substitute('a a b b', ['a', '$&'], [/b/g, 'c'])).to.equal('$& a c c');
    expect(firstGroup(/size (\d+)/, 'size 12, size 13')).to.equal('12');
  });

  it('fail if they match nothing', () => {
    expect(() => substitute('a', ['a', 'b'], ['a', 'c'])).to.throw('the pattern a matches nothing');
    expect(() => substitute('a', [/b/g, 'c'])).to.throw('the pattern /b/g matches nothing');
    expect(() => firstGroup(/size (\d+)/, 'size')).to.throw('matches nothing');
  });
});
