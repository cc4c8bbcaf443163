import { expect } from 'chai';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deep, EVERY, itSlow } from '../../support/depth.js';
import { SeededRandom } from '../../support/random.js';
import { describeWithReleases } from '../../support/releases.js';
import { report, runSeed, type SeedOptions } from './run-seed.js';
import { STEPS, writeAndUpload } from './steps.js';
import { loadSubject, type Subject } from './subject.js';
import { closeAllFiles } from './synchronous-io.js';
import { HOUR_MS, World } from './world.js';

/** A run is deterministic, and needs about a minute of CPU time for 100 seeds. */
const TIMEOUT_MS = 1_800_000;
const SHORT_SEEDS = EVERY ? 2 : 1;
const SEEDS_PER_TEST = 100;
const SEEDS = deep(1000, 5000);

/** The most seeds that a search for a known fault may need. */
const SEARCH_SEEDS = 30;

/** The faults of release 0.4.0, each with the steps that lead to it. */
const FAULTS_OF_0_4_0 = [
  { title: 'the upload of all data after a restore', steps: ['count-puts'], property: 'one-put' },
  { title: 'restored clusters that never expire', steps: ['outlive-retention'], property: 'retention' },
  { title: 'a restore without the key', steps: ['restart'], property: 'usable' },
  { title: 'a restore of an older state', steps: ['restore-if-empty'], property: 'latest' },
  { title: 'a restore of the wrong time', steps: ['step-clock'], property: 'point-in-time' },
  { title: 'a new cluster that replaces the backup', steps: ['new-cluster'], property: 'no-replacement' },
  {
    title: 'a second cluster beside a running one',
    steps: ['add-member', 'lose-one-disk'],
    property: 'no-second-cluster',
  },
];

const DETECTED_MUTANTS = [
  { mutant: 'segment_before_attachment', steps: ['raise-format', 'restart'], property: 'restorable' },
  {
    mutant: 'attachment_expires_before_segment',
    steps: ['raise-format', 'compact', 'idle'],
    property: 'attachments',
  },
  { mutant: 'attachment_never_expires', steps: ['raise-format', 'outlive-retention'], property: 'retention' },
  { mutant: 'gap_without_proof', steps: ['roll-back-disk'], property: 'no-replacement' },
  { mutant: 'segment_without_log_hash', steps: ['outage'], property: 'restorable' },
  { mutant: 'members_never_asked', steps: ['add-member', 'install-snapshot'], property: 'unbroken' },
] as const;

/** Empties the bucket of a running node between two hourly listings. Returns the restored writes, or the error. */
async function restoreAfterEmptying(subject: Subject): Promise<string[] | string> {
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-backup-model-'));
  try {
    const world = new World(subject, new SeededRandom(1), () => undefined, directory);
    const machine = world.newMachine(0);
    await world.initialise(machine);
    await world.adopt('first', [machine]);
    await world.start();
    await writeAndUpload(world);
    await world.run(HOUR_MS / 30);
    world.bucket.objects.clear();
    await writeAndUpload(world);
    await world.run(HOUR_MS / 30);
    await world.stop(world.nodes, 'SIGKILL');
    const result = await world.restore(world.newMachine(0), []);
    return result instanceof Error ? result.message : result.writes.map(({ value }) => value);
  } finally {
    closeAllFiles();
    rmSync(directory, { recursive: true, force: true });
  }
}

describe('the continuous backup against a simulated store', function () {
  this.timeout(TIMEOUT_MS);
  let subject: Subject;
  before(async () => (subject = await loadSubject()));

  /** Returns the names of the steps that ran. */
  async function expectPass(first: number, last: number, options: SeedOptions = {}): Promise<Set<string>> {
    const steps = new Set<string>();
    for (let seed = first; seed <= last; seed++) {
      const result = await runSeed(subject, seed, options);
      const flags = `--seed ${seed}${options.upgrade ? ' --upgrade-from 0.4.0' : ''}`;
      if (result.failure !== undefined) {
        expect.fail(
          `${report(seed, result)}\nReplay: npm run seeded -- backup --single-seeds ${flags} --trace`,
        );
      }
      for (const step of result.steps) steps.add(step);
    }
    return steps;
  }

  it(`passes seeds 1-${SHORT_SEEDS}`, () => expectPass(1, SHORT_SEEDS));

  it('passes seed 1654, in which a late upload and a wrong clock offer an older timeline for a time', () =>
    expectPass(1654, 1654, { without: 'install-snapshot' }));

  it('passes seed 242, which restores the last write before a clock went back', () =>
    expectPass(242, 242, { without: 'install-snapshot' }));

  it('produces the same trace when a seed is replayed', async () => {
    expect(await runSeed(subject, 1)).to.eql(await runSeed(subject, 1));
  });

  for (let first = 1; first < SEEDS; first += SEEDS_PER_TEST) {
    const last = first + SEEDS_PER_TEST - 1;
    itSlow(`passes seeds ${first}-${last}, which include every step`, async () => {
      expect([...(await expectPass(first, last))]).to.have.members(STEPS.map(({ name }) => name));
    });
  }

  for (const { mutant, steps, property } of DETECTED_MUTANTS) {
    itSlow(`detects the mutant ${mutant}`, async () => {
      const mutated = await loadSubject(undefined, mutant);
      for (let seed = 1; seed <= SEARCH_SEEDS; seed++) {
        if ((await runSeed(mutated, seed, { steps })).failure?.property === property) return;
      }
      expect.fail(`none of ${SEARCH_SEEDS} seeds violates ${property}`);
    });
  }

  it('uploads all data again within two minutes of a write to a bucket that was emptied', async () => {
    expect(await restoreAfterEmptying(subject)).to.deep.equal(['w1', 'w2']);
  });

  itSlow('needs the periodic check to notice an emptied bucket', async () => {
    const mutated = await loadSubject(undefined, 'timeline_never_confirmed');
    expect(await restoreAfterEmptying(mutated)).to.include('cannot restore');
  });

  describeWithReleases('with release 0.4.0', () => {
    let loading: Promise<Subject> | undefined;
    const release = (): Promise<Subject> => (loading ??= loadSubject('0.4.0'));

    itSlow(`passes seeds 1-${SEEDS_PER_TEST} after an upgrade`, async () => {
      await expectPass(1, SEEDS_PER_TEST, { upgrade: await release() });
    });

    for (const { title, steps, property } of FAULTS_OF_0_4_0) {
      itSlow(`detects ${title}`, async () => {
        for (let seed = 1; seed <= SEARCH_SEEDS; seed++) {
          if ((await runSeed(await release(), seed, { steps })).failure?.property === property) return;
        }
        expect.fail(`none of ${SEARCH_SEEDS} seeds violates ${property}`);
      });
    }
  });
});
