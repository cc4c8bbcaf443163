import { expect } from 'chai';
import { itSlow } from '../support/depth.js';
import { runToEnd } from '../support/process.js';

const TIMEOUT_MS = 600_000;

async function simulateSeeds(...flags: readonly string[]): Promise<string> {
  const command = [process.execPath, 'dist/test/runner/seeded.js', 'simulator', ...flags];
  const { code, stdout, stderr } = await runToEnd(command, { timeout_ms: TIMEOUT_MS });
  expect(code, stdout + stderr).to.equal(0);
  return stdout;
}

describe('npm run seeded -- simulator', function () {
  this.timeout(TIMEOUT_MS);

  it('finds no violation of an invariant in a few seeds', async () => {
    expect(await simulateSeeds('--seeds', '5')).to.match(/^seeds 1 to 5 at commit .*: 0 failed$/m);
  });

  itSlow('reaches every hard case with its default seeds', async () => {
    expect(await simulateSeeds()).to.match(/^ +[1-9]\d* {2}died while a snapshot was made$/m);
  });
});
