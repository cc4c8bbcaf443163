import { expect } from 'chai';
import { isTransient } from '../../../../src/keep/program/paths/outside-files.js';

describe('keep, the files that describe only one run of a program', () => {
  it('include lock files without an extension, as those of s6', () => {
    const transient = ['/srv/s6/supervise/lock', '/srv/cache/LOCK', '/srv/app.lock'];
    const others = ['/srv/block', '/srv/lock/state'];
    expect([...transient, ...others].filter(isTransient)).to.deep.equal(transient);
  });
});
