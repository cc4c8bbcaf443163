import { expect } from 'chai';
import { join } from 'node:path';
import { EVERY, itSlow } from '../../support/depth.js';
import { expectInTable } from '../../support/build-mutant.js';
import { runToEnd } from '../../support/process.js';
import { PROJECT } from '../../support/project.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releaseDirectory } from '../../support/releases.js';
import { itUnless } from '../../support/skipping.js';
import { FAULT_SCENARIOS } from './fault-scenarios.js';
import {
  FILE_SYSTEMS,
  fileSystemForMutants,
  tracksJournals,
  whyUnavailable,
  type FileSystem,
} from './file-systems.js';
import { JOURNAL_MUTANTS } from './journal-mutants.js';
import type { JournalScenarioName } from './journal-scenarios.js';
import { CAPTURE_MUTANTS } from './mutants.js';
import type { ScenarioName } from './scenarios.js';

const TIMEOUT_MS = 600_000;
const SEEDS_PER_FILE_SYSTEM = 3;

/** The scenarios in which the capture depends on its self-test of the file system. */
const MAPPING_SCENARIOS: readonly ScenarioName[] = [
  'long_mapping',
  'read_then_store',
  'mprotect',
  'mapping_ends_during_probe',
];

const MAIN_JOURNAL_SCENARIOS: readonly JournalScenarioName[] = [
  'journal_freelist',
  'journal_absent',
  'journal_reused',
  'journal_abandoned',
  'journal_mapping_ends_before_pause',
  'journal_restored_with_database',
  'journal_mapping_between_commits',
  'journal_cut_at_each_write',
  'journal_verified',
  'journal_slow_commit_on_zfs',
  'journal_synced_on_zfs',
  'short_wal_commits',
  'short_wal_open_in_restore',
  'short_wal_reset',
];

const FAULTS_OF_0_4_0: Readonly<Partial<Record<ScenarioName, string>>> = {
  frame_completed_during_cut: 'app.db has',
  overwrite_while_growing: 'wrong bytes from offset 0',
  link_and_unlink: 'has 8192 bytes instead of 8292',
  ancestor_renamed_during_cut: 'is missing',
  short_mapping: 'wrong bytes from offset 0',
};

const FAULTS_OF_0_5_0 = [
  'commit+ENOMEM',
  'contents+short',
  'direct_write_without_watch',
  'direct_write_takes_watch',
];

/** A separate process is needed, because it wraps `node:fs` and the capture takes its children for the program. */
async function expectExit(code: number, args: readonly string[]): Promise<string> {
  const command = [process.execPath, join(PROJECT, 'dist/test/runner/seeded.js'), 'capture', ...args];
  const result = await runToEnd(command, { timeout_ms: TIMEOUT_MS });
  expect(
    result.code,
    `npm run seeded -- capture --single-seeds ${args.join(' ')}\n${result.stdout}${result.stderr}`,
  ).to.equal(code);
  return result.stdout;
}

async function expectViolation(scenario: string, args: readonly string[]): Promise<void> {
  expect(await expectExit(1, ['--scenarios', scenario, ...args])).to.include(
    `VIOLATION scenario ${scenario}`,
  );
}

const skip_reasons = new Map(FILE_SYSTEMS.map((file_system) => [file_system, whyUnavailable(file_system)]));
const mutant_file_system = fileSystemForMutants(skip_reasons.get('ext4') === undefined);
const journal_file_system = tracksJournals() ? undefined : 'ext4';

/** Defines a test with the arguments that select a file system, or a skipped one with the reason. */
function itOn(
  file_system: FileSystem | undefined,
  title: string,
  body: (args: string[]) => Promise<unknown>,
): void {
  if (file_system === undefined) return void it(title, () => body([]));
  const skip_reason = skip_reasons.get(file_system);
  itUnless(skip_reason)(`${title} on ${file_system}`, () => body(['--file-system', file_system]));
}

describe('the capture of a directory, checked at every response', function () {
  this.timeout(TIMEOUT_MS);
  needsPython();

  it('passes the named scenarios and two seeds', () =>
    expectExit(0, ['--scenarios', 'named', '--seeds', '1-2']));

  for (const [index, file_system] of FILE_SYSTEMS.entries()) {
    const first = (index + 1) * SEEDS_PER_FILE_SYSTEM;
    const seeds = `${first}-${EVERY ? first + SEEDS_PER_FILE_SYSTEM - 1 : first}`;
    itOn(file_system, `passes the mapping scenarios and seeds ${seeds}`, (args) =>
      expectExit(0, ['--scenarios', MAPPING_SCENARIOS.join(','), '--seeds', seeds, ...args]),
    );
  }

  it('releases only correct responses while system calls fail', () =>
    expectExit(0, ['--scenarios', 'commit+ENOMEM,contents+short,names+EIO', '--stride', '5']));

  for (const scenario of Object.keys(FAULT_SCENARIOS)) {
    itSlow(`survives the failure of each system call in ${scenario}`, () =>
      expectExit(0, ['--scenarios', scenario]),
    );
  }

  itSlow('passes every pair of a state and a step', () => expectExit(0, ['--scenarios', 'pairs']));
  itSlow('passes seeds 101-200', () => expectExit(0, ['--seeds', '101-200']));

  for (const [name, { scenario, file_system = mutant_file_system }] of Object.entries(CAPTURE_MUTANTS)) {
    if (scenario !== undefined) {
      itOn(file_system, `detects ${name}`, (args) => expectViolation(scenario, ['--mistake', name, ...args]));
    } else {
      itSlow(`loses nothing with ${name}, which another check covers`, () =>
        expectExit(0, ['--mistake', name, '--scenarios', 'frame_completed_during_cut,wal_reset_during_cut']),
      );
    }
  }

  describe('with short-lived SQLite journals', () => {
    itOn(journal_file_system, 'passes the main scenarios', (args) =>
      expectExit(0, ['--scenarios', MAIN_JOURNAL_SCENARIOS.join(','), ...args]),
    );
    if (!EVERY) return;
    itOn(journal_file_system, 'passes the scenario of each rule', (args) =>
      expectExit(0, ['--scenarios', 'journals', ...args]),
    );
    itOn(journal_file_system, 'passes with a change or a fault at each system call', (args) =>
      expectExit(0, ['--scenarios', 'journal-sweeps', ...args]),
    );
    itOn(journal_file_system, 'compares the lock-byte page', (args) =>
      expectExit(0, ['--scenarios', 'journal_lock_page', '--mistake', 'lock_byte_moved', ...args]),
    );
    itOn('tmpfs', 'finds a mapped write that sets no timestamp', (args) =>
      expectExit(0, ['--scenarios', 'journal_mapping_read_first', ...args]),
    );
    for (const [name, { scenario, file_system = journal_file_system }] of Object.entries(JOURNAL_MUTANTS)) {
      itOn(file_system, `detects ${name}`, (args) => expectViolation(scenario, ['--mistake', name, ...args]));
    }
  });

  it('has its mutants listed in the manual', () =>
    expectInTable(Object.keys({ ...CAPTURE_MUTANTS, ...JOURNAL_MUTANTS })));

  describeWithReleases('with release 0.4.0', () => {
    itSlow('detects the known losses', async () => {
      await releaseDirectory('0.4.0');
      for (const [scenario, symptom] of Object.entries(FAULTS_OF_0_4_0)) {
        const output = await expectExit(1, ['--release', '0.4.0', '--scenarios', scenario]);
        expect(output).to.match(new RegExp(`^VIOLATION scenario ${scenario}:.*\n.*${symptom}`, 'm'));
      }
    });
  });

  describeWithReleases('with release 0.5.0', () => {
    itSlow('detects the known losses', async () => {
      await releaseDirectory('0.5.0');
      for (const scenario of FAULTS_OF_0_5_0) await expectViolation(scenario, ['--release', '0.5.0']);
    });
  });
});
