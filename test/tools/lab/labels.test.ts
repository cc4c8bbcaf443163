import { expect } from 'chai';
import { withoutFieldNames } from '../../../tools/lab/labels.js';

describe('laboratory: labels of recorded values', () => {
  it('omit the field names of JSON, even if it is truncated', () => {
    expect(withoutFieldNames('{"op":"put","n":[1,{"a":true}]}')).to.equal('put 1 true');
    expect(withoutFieldNames('{"op":"put","key":"a","value":"lo…')).to.equal('put a lo…');
  });

  it('show any other value as it is', () => {
    const values = ['INSERT INTO orders VALUES (1)', '', '{}', '[]'];
    expect(values.map(withoutFieldNames)).to.deep.equal(values);
  });
});
