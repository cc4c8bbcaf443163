import { expect } from 'chai';
import { labelsFor } from '../../../tools/lab/labels.js';

const labelled = (...texts: string[]): string[] => texts.map(labelsFor(texts));

describe('laboratory: value labels', () => {
  it('uses only the words in which the values differ', () => {
    const put = (key: string, value: string): string => JSON.stringify({ op: 'put', key, value });
    expect(labelled(put('a', 'x y'), put('b', '1'), put('c', '2'))).to.deep.equal(['a x y', 'b 1', 'c 2']);
    expect(labelled(put('a', '1'), put('b', '2'), '{"op":"del","key":"c"}')).to.deep.equal([
      'a 1',
      'b 2',
      'del c',
    ]);
    expect(labelled('INSERT INTO orders VALUES (1)', 'INSERT INTO orders VALUES (2)')).to.deep.equal([
      '(1)',
      '(2)',
    ]);
  });

  it('uses the entire value if it is short or the only one', () => {
    expect(labelled('two cups', 'two plates', '')).to.deep.equal(['two cups', 'two plates', '']);
    expect(labelled('{"op":"put","n":[1,{"a":true}]}')).to.deep.equal(['put 1 true']);
    expect(labelled('{}', '[]')).to.deep.equal(['{}', '[]']);
  });

  it('labels truncated JSON values', () => {
    const long = (key: string): string => `{"op":"put","key":"${key}","value":"the beginning of a lo…`;
    expect(labelled(long('a'), long('b'))).to.deep.equal(['a', 'b']);
  });
});
