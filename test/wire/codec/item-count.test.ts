import { expect } from 'chai';
import { hasMoreItems } from '../../../src/wire/codec/item-count.js';

describe('wire: the number of items in a message', () => {
  it('counts fields and array elements at every depth', () => {
    const text = '{"a":1,"b":[1,2,{"c":3}]}';
    expect([hasMoreItems(text, 5), hasMoreItems(text, 6)]).to.eql([true, false]);
  });

  it('ignores the contents of strings, also of an unterminated one', () => {
    expect(hasMoreItems(JSON.stringify({ value: '",{['.repeat(100) }), 1)).to.equal(false);
    expect(hasMoreItems('{"value":",,,,', 1)).to.equal(false);
  });
});
