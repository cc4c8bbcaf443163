import { expect } from 'chai';
import { appSuite } from '../../../tools/conform/apps/suite.js';
import { run } from '../../../tools/conform/run.js';
import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { LONG_TIMEOUT_MS } from './support.js';

const CHECKS = ['deterministic-state', 'state-after-load', 'commit-points', 'state-after-restart'];

/** No response to these depends on the state. */
const VALUES = ['open ann', 'open bob', 'close bob', 'open cy'];

describe('paxosd conform app, comparing states', () => {
  const directory = useTempDirectory();

  async function findings(traits: string, only: readonly string[], values = VALUES): Promise<string[]> {
    const app = [process.execPath, `${PROJECT}dist/test/support/database-app.js`, ...traits.split(' ')];
    const suite = appSuite({
      command: ['env', '-C', directory(), ...app],
      values,
      timeout_ms: LONG_TIMEOUT_MS,
    });
    const found = await run(suite, { only, jobs: 1 });
    return found.map(({ outcome, why }) => (why === undefined ? outcome : `${outcome}: ${why}`));
  }

  for (const traits of ['alarms private', 'json digest', 'own-commits']) {
    it(`passes a correct application: ${traits}`, async () => {
      expect(await findings(traits, CHECKS)).to.deep.equal(CHECKS.map(() => 'kept'));
    });
  }

  for (const [traits, check, where] of [
    ['clock', 'deterministic-state', 'table accounts in its next run'],
    ['alarms alarm-clock', 'deterministic-state', 'table accounts in its next run'],
    ['alarms alarm-clock', 'commit-points', 'table accounts in its next run'],
    ['lossy-load', 'state-after-load', 'table accounts after loading its snapshot'],
    ['initial-row private', 'state-after-restart', 'table accounts, table sqlite_sequence after a restart'],
    ['cursor', 'commit-points', 'table accounts with a commit after every value'],
    ['cursor json digest', 'commit-points', "the application's digest with a commit after every value"],
    [
      'sequence json digest',
      'state-after-restart',
      "the application's digest after a crash between two commits",
    ],
  ] as const) {
    it(`fails ${check} for the traits ${traits}`, async () => {
      const [finding] = await findings(traits, [check]);
      expect(finding).to.include(`broken: the saved state differs in ${where}`);
    });
  }

  it('does not compare unequal bytes, and advises a digest', async () => {
    for (const finding of await findings('json sequence', ['commit-points', 'state-after-restart'])) {
      expect(finding).to.match(/^untold: the states were not compared: .*`digest`/);
    }
  });

  it('does not take a digest that never changes as evidence of equal states', async () => {
    for (const finding of await findings('json constant-digest cursor', [
      'deterministic-state',
      'commit-points',
    ])) {
      expect(finding).to.match(/^untold: .*the digest is the same before and after/);
    }
  });

  it('names `load` if a run continues with the rows of the previous one', async () => {
    const [finding] = await findings('merging-load own-commits', ['deterministic'], ['count', 'open dee']);
    expect(finding).to.match(/^broken: .*`load` must replace/);
  });

  it('fails a read handler that misses uncommitted writes, and names that cause', async () => {
    expect(await findings('reads', ['reads'])).to.eql(['kept']);
    const [finding] = await findings('reads committed-reads private', ['reads']);
    expect(finding).to.match(/^broken: .*open transaction/);
  });

  it('does not take reads that never change as evidence that they see uncommitted writes', async () => {
    const [finding] = await findings('reads committed-reads', ['reads'], ['count', 'close ann']);
    expect(finding).to.match(/^untold: .*--value/);
  });

  it('compares the responses for different commit points, even if it cannot compare the states', async () => {
    const [finding] = await findings('json cursor', ['commit-points'], [...VALUES, 'count']);
    expect(finding).to.match(/^broken: .*"count".* with a commit after every value/);
  });
});
