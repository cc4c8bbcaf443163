import { expect } from 'chai';
import { DiskSpace } from '../../src/keep/program/disk-space.js';

const MIB = 2 ** 20;

describe('keep, the room for a database', () => {
  it('is gone before the disk is full, and there again when there is plenty', async () => {
    const told: string[] = [];
    let free_bytes = 100 * MIB;
    const room = new DiskSpace(
      'data.db',
      (_level, code) => told.push(code),
      () => Promise.resolve(free_bytes),
    );
    const states: boolean[] = [];
    for (const mib of [100, 20, 7, 20, 0, 65, 20]) {
      free_bytes = mib * MIB;
      await room.poll();
      states.push(room.is_full);
    }
    expect(states).to.deep.equal([false, false, true, true, true, false, false]);
    expect(told).to.deep.equal(['keep-full', 'keep-room']);
  });

  it('is taken for there where the system can’t say', async () => {
    const room = new DiskSpace(
      'data.db',
      () => undefined,
      () => Promise.reject(new Error('ENOSYS')),
    );
    await room.poll();
    expect(room.is_full).to.equal(false);
  });
});
