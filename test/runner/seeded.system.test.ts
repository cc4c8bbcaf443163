import { expect } from 'chai';
import { runToEnd } from '../support/process.js';
import { SeedRun } from './seeded-test.js';

function seeded(...args: readonly string[]): ReturnType<typeof runToEnd> {
  return runToEnd([process.execPath, 'dist/test/runner/seeded.js', ...args]);
}

describe('npm run seeded', function () {
  this.timeout(60_000);

  it('lists the tests, and rejects an unknown one', async () => {
    const { code, stderr } = await seeded('constructor');
    expect(code).to.equal(1);
    expect(stderr).to.match(/^there is no seeded test "constructor".*\n {2}simulator .*\n {2}soak-keep /s);
  });

  for (const [flags, heading] of Object.entries({
    '--seeds 2': 'seeds 1 to 2',
    '--seeds 3-4': 'seeds 3 to 4',
    '--seeds 2 --first 5': 'seeds 5 to 6',
    '--single-seeds --seeds 7': 'seed 7',
  })) {
    it(`runs ${heading} with ${flags}`, async () => {
      const { code, stdout } = await seeded('replication', ...flags.split(' '));
      expect(code, stdout).to.equal(0);
      expect(stdout).to.match(new RegExp(`^${heading} at commit \\w+: 0 failed$`, 'm'));
    });
  }

  it('collects the failures, or stops at the first', async () => {
    for (const [bail, failures] of [
      [false, ['seed 2: even', 'seed 4: even']],
      [true, ['seed 2: even']],
    ] as const) {
      const seeds = new SeedRun({ range: [1, 4], bail, trace: false });
      await seeds.each((seed) => (seed % 2 === 0 ? 'even' : undefined));
      expect(seeds.failures).to.deep.equal(failures);
    }
  });
});
