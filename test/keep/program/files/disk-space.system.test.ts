import { expect } from 'chai';
import { join } from 'node:path';
import { DiskSpace } from '../../../../src/keep/program/files/disk-space.js';
import { useSandbox } from '../../../cli/support.js';
import { runToEnd } from '../../../support/process.js';
import { PROJECT } from '../../../support/project.js';
import { itUnless } from '../../../support/skipping.js';
import { mounted, whyUnavailable } from '../../capture/file-systems.js';

const MIB = 2 ** 20;

/** Fills the volume up to its reserved blocks, then allocates and prints the reported free space. */
const FILL_SCRIPT = `
  import { execFileSync } from 'node:child_process';
  import { statfsSync } from 'node:fs';
  const [, module, volume] = process.argv;
  const { bavail, bsize } = statfsSync(volume);
  execFileSync('fallocate', ['--length', String(bavail * bsize), volume + '/filler']);
  const free_bytes = await (await import(module)).freeBytes(volume + '/data.db');
  execFileSync('fallocate', ['--length', String(free_bytes + 1), volume + '/data.db']);
  console.log(String(free_bytes));`;

describe('keep, the free space for a database', () => {
  const { path } = useSandbox();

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

  it('is available again on a small volume once a quarter of it is free', async () => {
    let free_bytes = 7 * MIB;
    const space = new DiskSpace(
      'data.db',
      () => undefined,
      () => Promise.resolve(free_bytes),
      () => Promise.resolve(128 * MIB),
    );
    await space.poll();
    expect(space.problem).to.include('at least 32 MiB');
    free_bytes = 32 * MIB;
    await space.poll();
    expect(space.is_full).to.equal(false);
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

  const title = 'includes only those reserved blocks of ext4 that root can use';

  itUnless(whyUnavailable('ext4'))(title, async () => {
    const module = join(PROJECT, 'dist/src/keep/program/files/disk-space.js');
    const node = [process.execPath, '--input-type=module', '--eval', FILL_SCRIPT, module, path('volume')];
    const { code, stdout, stderr } = await runToEnd(mounted('ext4', path('.'), node).flat());
    expect(code, stderr).to.equal(0);
    expect(Number(stdout)).to.be.above(MIB);
  });
});
