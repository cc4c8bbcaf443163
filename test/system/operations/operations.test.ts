import { expect } from 'chai';
import { tmpdir } from 'node:os';
import { itSlow } from '../../support/depth.js';
import { whyNoMounts } from '../faults/support/small-disk.js';
import { MINIO } from '../../support/minio.js';
import type { Program } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { Deployment } from './harness/deployment.js';
import { launchSeed, type SeedOptions } from './launch.js';

/** Far more than a passing seed needs. A failing seed waits for a transition to time out. */
const TIMEOUT_MS = 240_000;

/**
 * Both modes, with and without a key. The steps of each seed are listed so that a new procedure changes neither its
 * coverage nor its duration. `npm run seeded -- operations --single-seeds` selects steps at random.
 */
const SEEDS: readonly Pick<SeedOptions, 'seed' | 'steps'>[] = [
  { seed: 1, steps: ['install', 'edit-on-replica', 'correct-mistake', 'copy'] },
  { seed: 2, steps: ['install', 'wrong-program-port', 'correct-mistake'] },
  { seed: 6, steps: ['install', 'restore'] },
  { seed: 2, steps: ['install-auto-init', 'auto-init-without-volumes'] },
  { seed: 3, steps: ['install-auto-init', 'replace', 'auto-init-without-volumes'] },
  { seed: 3, steps: ['install', 'replace', 'missing-service-flags'] },
  {
    seed: 2,
    steps: [
      'install-directory',
      'upload-large-files',
      'edit-on-replica',
      'correct-mistake',
      'replace',
      'restore',
    ],
  },
  { seed: 1, steps: ['install', 'edit-while-stopped', 'correct-mistake'] },
  { seed: 2, steps: ['install', 'enable-backup', 'restore-to-time', 'check-backup'] },
  { seed: 3, steps: ['install', 'enable-backup', 'restore-chain', 'store-disappears'] },
  { seed: 4, steps: ['install', 'enable-backup', 'restore-if-empty-chain', 'restore-if-empty-on-member'] },
  { seed: 3, steps: ['install', 'rollout', 'rollout-dependency', 'rollout-unloadable'] },
  { seed: 6, steps: ['install', 'rollout-crashing', 'rollout-rolled-back'] },
];

/** Two machines, in both modes. */
const WITNESS_SEEDS = [
  {
    seed: 2,
    steps: ['install-directory-witness', 'upload-large-files', 'restart-witness', 'replace-in-pair'],
  },
  { seed: 4, steps: ['install-witness', 'restart-pair', 'replace-in-pair'] },
  { seed: 3, steps: ['install-witness', 'upgrade-pair-application', 'restart-witness', 'grow-to-three'] },
];
const TIEBREAKER_SEEDS = [
  { seed: 1, steps: ['install-tiebreaker', 'restart-pair', 'grow-to-three'] },
  { seed: 6, steps: ['install-tiebreaker', 'upgrade-pair-application', 'replace-in-pair'] },
];
const PAIR_SEEDS = [...WITNESS_SEEDS, ...(MINIO === undefined ? [] : TIEBREAKER_SEEDS)];

const FULL_DISK_SEEDS = [
  { seed: 2, steps: ['install', 'full-replica-disks', 'correct-mistake'] },
  ...(MINIO === undefined ? [] : [{ seed: 1, steps: ['install-tiebreaker', 'full-disk-in-pair'] }]),
];
const MOUNT_SEEDS = whyNoMounts() === undefined ? FULL_DISK_SEEDS : [];

describe('operations: reported status matches behavior', function () {
  this.timeout(TIMEOUT_MS);
  needsPython();
  let cleanup: AbortController;
  beforeEach(() => (cleanup = new AbortController()));
  afterEach(() => cleanup.abort());

  for (const { seed, steps = [] } of [...SEEDS, ...PAIR_SEEDS, ...MOUNT_SEEDS]) {
    itSlow(`seed ${seed}: ${steps.join(', ')}`, async () => {
      const options = { seed, steps, length: steps.length, has_releases: false };
      const { passed, report } = await launchSeed(options, cleanup.signal);
      if (!passed) expect.fail(report);
    });
  }
});

describe('operations: the end of a run', () => {
  it('kills a process that an interrupted step starts during the cleanup', async () => {
    const deployment = new Deployment({
      directory: tmpdir(),
      mode: 'app',
      has_key: false,
      has_releases: false,
      can_mount: false,
      trace: () => undefined,
    });
    const started: Program[] = [];
    deployment.cleanups.push(() => {
      started.push(deployment.spawn(['sleep', '10']));
      return Promise.resolve();
    });
    await deployment.destroy();
    expect(started.map(({ running }) => running)).to.eql([false]);
  });
});
