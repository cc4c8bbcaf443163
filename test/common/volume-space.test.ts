import { expect } from 'chai';
import { join } from 'node:path';
import { useSandbox } from '../cli/support.js';
import { mounted, whyUnavailable } from '../keep/capture/file-systems.js';
import { runToEnd } from '../support/process.js';
import { PROJECT } from '../support/project.js';

const RESERVE_BYTES = 10 * 2 ** 20;

/** Fills the volume for other users, prints the free space, and then writes into the reserve. */
const SCRIPT = `
  import { execFileSync } from 'node:child_process';
  import { statfsSync, writeFileSync } from 'node:fs';
  const [, module, volume] = process.argv;
  const { bavail, bsize } = statfsSync(volume);
  execFileSync('fallocate', ['--length', String(bavail * bsize), volume + '/filler']);
  const { free_bytes } = await (await import(module)).volumeSpace(volume);
  console.log(JSON.stringify([statfsSync(volume).bavail, free_bytes]));
  writeFileSync(volume + '/data', Buffer.alloc(${RESERVE_BYTES}), { flush: true });`;

describe('the free space of a volume', () => {
  const { path } = useSandbox();
  const title = 'includes the blocks that ext4 reserves, if the process runs as root';
  const skip_reason = whyUnavailable('ext4');
  if (skip_reason !== undefined) return void it.skip(`${title} (${skip_reason})`);

  it(title, async () => {
    const module = join(PROJECT, 'dist/src/common/volume-space.js');
    const node = [process.execPath, '--input-type=module', '--eval', SCRIPT, module, path('volume')];
    const { code, stdout, stderr } = await runToEnd(mounted('ext4', path('.'), node).flat());
    expect(code, stderr).to.equal(0);
    const [available_blocks, free_bytes] = JSON.parse(stdout) as number[];
    expect(available_blocks).to.equal(0);
    expect(free_bytes).to.be.at.least(RESERVE_BYTES);
  });
});
