/** `npm run test:capture`: starts worker.ts, in a mount namespace if a file system is named, and removes its files. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { PROJECT } from '../../support/project.js';
import { parseSeedRange } from '../../support/seed-range.js';
import { FAULT_SCENARIOS } from './fault-scenarios.js';
import { FILE_SYSTEMS, mounted, type FileSystem } from './file-systems.js';
import { JOURNAL_SCENARIOS, JOURNAL_SWEEPS, PATCHED_SCENARIOS } from './journal-scenarios.js';
import { PATCHES } from './mutants.js';
import { PAIRS } from './pairs.js';
import { FILE_KINDS, SQLITE_KINDS } from './plan.js';
import { SCENARIOS } from './scenarios.js';

export interface Options {
  readonly seeds?: readonly [number, number];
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

/** Returns a parser for a list of names. `groups` has the names, under the words that select several. */
function listOf(groups: Record<string, readonly string[]>): (text: string) => readonly string[] {
  const names = Object.values(groups).flat();
  return (text) => {
    const list = text.split(',').flatMap((word) => groups[word] ?? word);
    if (list.every((name) => names.includes(name))) return list;
    throw new InvalidArgumentError(`Expected some of ${[...Object.keys(groups), ...names].join(', ')}.`);
  };
}

const options = new Command('npm run test:capture --')
  .description('Check the store of --keep DIR at every response while a program changes its files.')
  .option(
    '--seeds <A-B>',
    'seed or inclusive range of seeds (default: 1-1000 without --scenarios)',
    parseSeedRange,
  )
  .option(
    '--scenarios <names>',
    'comma-separated deterministic scenarios, "named", "journals", "journal-sweeps", "pairs" or "faults"',
    listOf({
      named: Object.keys(SCENARIOS),
      journals: Object.keys(JOURNAL_SCENARIOS),
      'journal-sweeps': Object.keys(JOURNAL_SWEEPS),
      patched: Object.keys(PATCHED_SCENARIOS),
      pairs: Object.keys(PAIRS),
      faults: Object.keys(FAULT_SCENARIOS),
    }),
  )
  .option(
    '--kinds <names>',
    'comma-separated kinds of change for the seeds, "files" or "sqlite"',
    listOf({ files: FILE_KINDS, sqlite: SQLITE_KINDS }),
  )
  .addOption(
    new Option('--file-system <type>', 'file system to mount (default: that of TMPDIR)').choices(
      FILE_SYSTEMS,
    ),
  )
  .addOption(
    new Option('--release <version>', 'release to test instead of this build').choices(['0.4.0', '0.5.0']),
  )
  .addOption(
    new Option('--mistake <name>', 'source patch to apply')
      .choices(Object.keys(PATCHES))
      .conflicts('release'),
  )
  .option('--stride <n>', 'fail only every nth system call of a fault scenario', Number)
  .option('--responses <n>', 'run each seed until it has checked n responses, instead of for a time', Number)
  .option('--bail', 'stop at the first failure')
  .option('--trace <file>', 'write the journal and the system calls of the last failure to a file', (path) =>
    resolve(path),
  )
  .parse()
  .opts<Options>();

const directory = realpathSync(mkdtempSync(join(tmpdir(), 'paxosd-capture-')));
const args = [join(PROJECT, 'dist/test/keep/capture/worker.js'), directory, JSON.stringify(options)];
if (options.fileSystem === undefined) mkdirSync(join(directory, 'volume'));
const command: [string, string[]] =
  options.fileSystem === undefined
    ? [process.execPath, args]
    : mounted(options.fileSystem, directory, [process.execPath, ...args]);
const worker = spawn(...command, { stdio: 'inherit' });
// The program's processes exit with their parents.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => worker.kill('SIGKILL'));
try {
  await once(worker, 'close');
  process.exitCode = worker.exitCode ?? 1;
} finally {
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}
