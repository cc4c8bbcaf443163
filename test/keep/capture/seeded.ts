/** Starts worker.ts, in a mount namespace if a file system is named, and removes its files. */
import { InvalidArgumentError, Option } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import {
  NO_SEEDS,
  positiveOption,
  type SeededTest,
  type SeedRun,
  type SeedRange,
} from '../../runner/seeded-test.js';
import { PROJECT } from '../../support/project.js';
import { FAULT_SCENARIOS } from './fault-scenarios.js';
import { FILE_SYSTEMS, mounted, type FileSystem } from './file-systems.js';
import { JOURNAL_SCENARIOS, JOURNAL_SWEEPS, PATCHED_SCENARIOS } from './journal-scenarios.js';
import { PATCHES } from './mutants.js';
import { PAIRS } from './pairs.js';
import { FILE_KINDS, SQLITE_KINDS } from './plan.js';
import { SCENARIOS } from './scenarios.js';

interface Options {
  readonly scenarios?: readonly string[];
  readonly kinds?: readonly string[];
  readonly fileSystem?: FileSystem;
  readonly release?: '0.4.0' | '0.5.0';
  readonly stride?: number;
  readonly responses?: number;
  readonly mistake?: string;
  readonly bail?: boolean;
  readonly trace?: string;
}

/** The argument of worker.ts. */
export interface Job extends Options {
  readonly range: SeedRange;
}

/** Returns a parser for a list of names. `groups` has the names, under the words that select several. */
function listOf(groups: Record<string, readonly string[]>): (text: string) => readonly string[] {
  const names = Object.values(groups).flat();
  return (text) => {
    const list = text.split(',').flatMap((word) => groups[word] ?? word);
    if (list.every((name) => names.includes(name))) return list;
    throw new InvalidArgumentError(`Expected some of ${[...Object.keys(groups), ...names].join(', ')}.`);
  };
}

async function run(options: Options, seeds: SeedRun): Promise<void> {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'paxosd-capture-')));
  const job: Job = { ...options, range: seeds.range };
  const args = [join(PROJECT, 'dist/test/keep/capture/worker.js'), directory, JSON.stringify(job)];
  if (options.fileSystem === undefined) mkdirSync(join(directory, 'volume'));
  const command: [string, string[]] =
    options.fileSystem === undefined
      ? [process.execPath, args]
      : mounted(options.fileSystem, directory, [process.execPath, ...args]);
  const worker = spawn(...command, { stdio: 'inherit' });
  // The program's processes exit with their parents.
  seeds.catchSignals().addEventListener('abort', () => worker.kill('SIGKILL'));
  try {
    await once(worker, 'close');
    if (worker.exitCode !== 0) {
      seeds.failures.push(`the worker, with ${worker.signalCode ?? `exit code ${worker.exitCode}`}`);
    }
  } finally {
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

export const test: SeededTest<Options> = {
  options: [
    new Option(
      '--scenarios <names>',
      'comma-separated deterministic scenarios, "named", "journals", "journal-sweeps", "pairs" or "faults"',
    ).argParser(
      listOf({
        named: Object.keys(SCENARIOS),
        journals: Object.keys(JOURNAL_SCENARIOS),
        'journal-sweeps': Object.keys(JOURNAL_SWEEPS),
        patched: Object.keys(PATCHED_SCENARIOS),
        pairs: Object.keys(PAIRS),
        faults: Object.keys(FAULT_SCENARIOS),
      }),
    ),
    new Option(
      '--kinds <names>',
      'comma-separated kinds of change for the seeds, "files" or "sqlite"',
    ).argParser(listOf({ files: FILE_KINDS, sqlite: SQLITE_KINDS })),
    new Option('--file-system <type>', 'file system to mount (default: that of TMPDIR)').choices(
      FILE_SYSTEMS,
    ),
    new Option('--release <version>', 'release to test instead of this build').choices(['0.4.0', '0.5.0']),
    new Option('--mistake <name>', 'source patch to apply')
      .choices(Object.keys(PATCHES))
      .conflicts('release'),
    positiveOption('--stride <n>', 'fail only every nth system call of a fault scenario'),
    positiveOption(
      '--responses <n>',
      'run each seed until it has checked n responses, instead of for a time',
    ),
    new Option('--trace [file]', 'write the journal and the system calls of the last failure to a file')
      .argParser((path) => resolve(path))
      .preset(join(tmpdir(), 'paxosd-capture-trace.txt')),
  ],
  defaultSeeds: ({ scenarios }) => (scenarios === undefined ? [1, 1000] : NO_SEEDS),
  run,
};
