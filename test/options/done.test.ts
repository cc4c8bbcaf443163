import { expect } from 'chai';
import { acceptsDone, acceptsMemberChange } from '../../src/options/options.js';

describe('authorization of Done', () => {
  const local = { is_local: true };
  const remote_client = { is_local: false };

  it('accepts it from the local machine regardless of the flag', () => {
    expect(acceptsDone(local, {})).to.equal(true);
    expect(acceptsDone(local, { allow_remote_done: false })).to.equal(true);
    expect(acceptsDone(local, { allow_remote_done: true })).to.equal(true);
  });

  it('accepts it from another machine only with the flag', () => {
    expect(acceptsDone(remote_client, {})).to.equal(false);
    expect(acceptsDone(remote_client, { allow_remote_done: false })).to.equal(false);
    expect(acceptsDone(remote_client, { allow_remote_done: true })).to.equal(true);
  });

  it('with a cluster key, accepts it and member changes only from an operator, on any machine', () => {
    for (const from of [local, remote_client]) {
      expect(acceptsDone({ ...from, role: 'operate' }, {})).to.equal(true);
      expect(acceptsDone({ ...from, role: 'write' }, { allow_remote_done: true })).to.equal(false);
      const caller = { ...from, remote: '10.0.0.9:5000' };
      expect(acceptsMemberChange({ ...caller, role: 'operate' }, [], {})).to.equal(true);
      expect(acceptsMemberChange({ ...caller, role: 'write' }, ['10.0.0.9'], {})).to.equal(false);
    }
  });
});
