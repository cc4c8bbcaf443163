import { expect } from 'chai';
import { acceptsDone, acceptsMemberChange } from '../../../src/cluster/common/options.js';

describe('server: who may say Done', () => {
  const near = { is_local: true };
  const far = { is_local: false };

  it('is obeyed from this machine, whatever the flag says', () => {
    expect(acceptsDone(near, {})).to.equal(true);
    expect(acceptsDone(near, { allow_remote_done: false })).to.equal(true);
    expect(acceptsDone(near, { allow_remote_done: true })).to.equal(true);
  });

  it('is obeyed from elsewhere only if that is allowed', () => {
    expect(acceptsDone(far, {})).to.equal(false);
    expect(acceptsDone(far, { allow_remote_done: false })).to.equal(false);
    expect(acceptsDone(far, { allow_remote_done: true })).to.equal(true);
  });

  it('is obeyed with a key if he is an operator, wherever he is', () => {
    for (const from of [near, far]) {
      expect(acceptsDone({ ...from, role: 'operate' }, {})).to.equal(true);
      expect(acceptsDone({ ...from, role: 'write' }, { allow_remote_done: true })).to.equal(false);
      const asker = { ...from, remote: '10.0.0.9:5000' };
      expect(acceptsMemberChange({ ...asker, role: 'operate' }, [], {})).to.equal(true);
      expect(acceptsMemberChange({ ...asker, role: 'write' }, ['10.0.0.9'], {})).to.equal(false);
    }
  });
});
