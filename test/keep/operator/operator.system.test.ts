import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases } from '../../support/releases.js';
import { runSeed, type SeedOptions, type SeedResult } from './run-seed.js';

/** Far more than a passing seed needs. A failing seed may wait for a transition to time out. */
const TIMEOUT_MS = 400_000;

type Plan = Omit<SeedOptions, 'signal'>;

/** The steps are listed, so that a new kind of step changes neither the coverage nor the duration. */
const SHORT_PLAN: Plan = { seed: 1, steps: ['add-files', 'open-shells', 'lose-majority'] };

const DIRECTORY_PLAN: Plan = {
  seed: 1,
  steps: [
    'lose-majority',
    'open-shells',
    'open-upload',
    'change-owner',
    'commit-during-checkout',
    'switch-over',
    'run-cron-jobs',
    'use-shells',
  ],
};

const SLOW_PLANS: Readonly<Record<string, Plan>> = {
  'changed ignore patterns and a stopped cluster': {
    seed: 2,
    steps: ['add-files', 'change-patterns', 'overwrite-file', 'stop-everything', 'change-patterns'],
  },
  'shells and jobs': {
    seed: 4,
    steps: ['open-shells', 'open-shells', 'run-cron-jobs', 'switch-over', 'restart-replica', 'use-shells'],
  },
};

/** Faults of release 0.6.0, each with the violation that the test must report. */
const RELEASE_FAULTS: Readonly<Record<string, Plan & { readonly violation: RegExp }>> = {
  'the commits that a forgotten shell deletes': {
    seed: 1,
    steps: ['add-files', 'open-shells'],
    violation: /FAILED: lost-write/,
  },
  'the deletion of files that were moved into a paused primary': {
    seed: 1,
    steps: ['lose-majority'],
    violation: /FAILED: destroyed-file/,
  },
};

/** Returns a function that runs a plan. Its processes are killed if the test times out. */
function usePlans(): (plan: Plan) => Promise<SeedResult> {
  let cleanup: AbortController;
  needsPython();
  beforeEach(() => (cleanup = new AbortController()));
  afterEach(() => cleanup.abort());
  return (plan) => runSeed({ ...plan, signal: cleanup.signal });
}

describe('careless operator', function () {
  this.timeout(TIMEOUT_MS);
  const run = usePlans();

  it('loses no data to a forgotten shell, or to files that are moved into a paused primary', async () => {
    const { passed, report } = await run(SHORT_PLAN);
    expect(passed, report).to.equal(true);
  });

  itSlow('loses no data to shells, cron jobs and files that are moved in', async () => {
    const { passed, report } = await run(DIRECTORY_PLAN);
    expect(passed, report).to.equal(true);
  });

  for (const [title, plan] of Object.entries(SLOW_PLANS)) {
    itSlow(`loses no data to ${title}`, async () => {
      const { passed, report } = await run(plan);
      expect(passed, report).to.equal(true);
    });
  }
});

describeWithReleases('careless operator on release 0.6.0', function () {
  this.timeout(TIMEOUT_MS);
  const run = usePlans();

  for (const [title, { violation, ...plan }] of Object.entries(RELEASE_FAULTS)) {
    itSlow(`detects ${title}`, async () => {
      const { report } = await run({ ...plan, release: '0.6.0', removes_files: true });
      expect(report).to.match(violation);
    });
  }
});
