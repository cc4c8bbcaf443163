import { expect } from 'chai';
import { obeysDone, obeysMembers } from '../../../src/server/common/options.js';

describe('server: who may say Done', () => {
  const near = { is_local: true };
  const far = { is_local: false };

  it('is obeyed from this machine, whatever the flag says', () => {
    expect(obeysDone(near, {})).to.equal(true);
    expect(obeysDone(near, { allow_remote_done: false })).to.equal(true);
    expect(obeysDone(near, { allow_remote_done: true })).to.equal(true);
  });

  it('is obeyed from elsewhere only if that is allowed', () => {
    expect(obeysDone(far, {})).to.equal(false);
    expect(obeysDone(far, { allow_remote_done: false })).to.equal(false);
    expect(obeysDone(far, { allow_remote_done: true })).to.equal(true);
  });

  it('is obeyed with a key if he is an operator, wherever he is', () => {
    for (const from of [near, far]) {
      expect(obeysDone({ ...from, role: 'operate' }, {})).to.equal(true);
      expect(obeysDone({ ...from, role: 'write' }, { allow_remote_done: true })).to.equal(false);
      const asker = { ...from, remote: '10.0.0.9:5000' };
      expect(obeysMembers({ ...asker, role: 'operate' }, [], {})).to.equal(true);
      expect(obeysMembers({ ...asker, role: 'write' }, ['10.0.0.9'], {})).to.equal(false);
    }
  });
});
