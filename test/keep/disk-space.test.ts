import { expect } from 'chai';
import { DiskSpace } from '../../src/keep/program/disk-space.js';

const MIB = 2 ** 20;

describe('keep, the free space for a database', () => {
  it('is reported as exhausted before the disk is full, and as available only well above that threshold', async () => {
    const codes: string[] = [];
    let free_bytes = 100 * MIB;
    const space = new DiskSpace(
      'data.db',
      (_level, code) => codes.push(code),
      () => Promise.resolve(free_bytes),
    );
    const states: boolean[] = [];
    for (const mib of [100, 20, 7, 20, 0, 65, 20]) {
      free_bytes = mib * MIB;
      await space.poll();
      states.push(space.is_full);
    }
    expect(states).to.deep.equal([false, false, true, true, true, false, false]);
    expect(codes).to.deep.equal(['keep-full', 'keep-room']);
  });

  it('is assumed to be available if it cannot be measured', async () => {
    const space = new DiskSpace(
      'data.db',
      () => undefined,
      () => Promise.reject(new Error('ENOSYS')),
    );
    await space.poll();
    expect(space.is_full).to.equal(false);
  });
});
