import { expect } from 'chai';
import { callKey } from '../../../src/app/calls/call-key.js';

describe('the key of a call', () => {
  it('is prefixed with the cluster in whose log the call was requested', () => {
    expect(callKey({ key: '7.aa' }, 'c')).to.equal('c.7.aa');
    const before = [
      { cluster: 'a', entry: 5 },
      { cluster: 'b', entry: 9 },
    ];
    const keys = [4, 5, 8, 9, 100].map((entry) => callKey({ key: `${entry}.aa` }, 'c', before));
    expect(keys).to.eql(['a.4.aa', 'b.5.aa', 'b.8.aa', 'c.9.aa', 'c.100.aa']);
  });
});
