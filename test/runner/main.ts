/**
 * The test commands of package.json: `main.js COMMAND [PATH...] [MOCHA OPTIONS]`. Each command has its default files
 * and its depth. Paths replace the default files. See CONTRIBUTING.md, "Running the tests".
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { OMITTED_VARIABLE } from '../support/depth.js';
import { PROJECT } from '../support/project.js';
import { needsBuild } from './needs-build.js';
import { allTestFiles, compiledPath, filesOfPart, selectFiles, sourcePath, summarize } from './parts.js';

const MOCHA = join(PROJECT, 'node_modules/mocha/bin/mocha.js');

/** Tests wait for timers and disks, so one worker more than two cores keeps both busy. */
const PARALLEL = ['--parallel', '--jobs', '3'];

/** With one job, Mocha's parallel mode loads the files with `require`, which fails on a top-level `await`. */
const NEEDS_SERIAL = /--dry-run|--no-parallel|(--jobs|-j)[ =][01]\b/;

/** A line per directory. Mocha's default, a line per test, suits a selection. */
const BY_DIRECTORY = ['--reporter', './dist/test/support/reporter.js'];

/** As `.mocharc.json`, which names the compiled set-up. */
const FROM_SOURCE = ['--no-config', '--require', './test/support/environment.ts', '--timeout', '60000'];

interface Selection {
  /** The test files that the paths name, or undefined without paths. */
  readonly files: readonly string[] | undefined;
  readonly paths: readonly string[];
  readonly mocha_options: readonly string[];
}

interface Result {
  readonly code: number;
  /** The number of slow tests that the files declare, and that only the deeper run has. */
  readonly slow_count: number;
}

/** Runs the tests and returns the exit code. */
type TestCommand = (selection: Selection) => Promise<number>;

const COMMANDS: Readonly<Record<string, TestCommand>> = {
  test: runChecksAndQuickTests,
  unit: runQuickTests,
  system: runSystemTests,
  faults: runEveryTest,
};

async function runChecksAndQuickTests(selection: Selection): Promise<number> {
  const { files, mocha_options } = selection;
  const sources = files?.map(sourcePath) ?? [];
  if (sources.length === 1 && !sources.some(needsBuild)) {
    return run(process.execPath, ['--import', 'tsx', MOCHA, ...FROM_SOURCE, ...mocha_options, ...sources]);
  }
  // The check of the types includes the build.
  for (const script of files === undefined ? ['types', 'lint'] : ['build']) {
    const code = await run('npm', ['run', '--silent', script]);
    if (code !== 0) return code;
  }
  return runQuickTests(selection);
}

async function runQuickTests(selection: Selection): Promise<number> {
  const { code, slow_count } = await runInParallel(selection, filesOfPart('quick'));
  printOmitted(selection, slow_count, [
    'npm run test:system',
    'tests that are slower, or need other programs, root, the Git history or a registry:',
    ...wrap(summarize(filesOfPart('system')).join(', ')),
  ]);
  return code;
}

async function runSystemTests(selection: Selection): Promise<number> {
  const { code, slow_count } = await runInParallel(selection, filesOfPart('system'));
  printOmitted(selection, slow_count, ['npm test', 'the types, the lint and the quick tests']);
  return code;
}

/** One file at a time, because many slow tests load both cores or measure time. */
function runEveryTest({ files = allTestFiles(), mocha_options }: Selection): Promise<number> {
  const FAULTS = mocha_options.includes('--deep') ? 'deep' : (process.env['FAULTS'] ?? 'every');
  const options = ['--timeout', '120000', ...mocha_options.filter((option) => option !== '--deep')];
  return run(process.execPath, [MOCHA, ...options, ...files.map(compiledPath)], { FAULTS });
}

async function runInParallel(selection: Selection, defaults: readonly string[]): Promise<Result> {
  const { files = defaults, mocha_options } = selection;
  const has_reporter = mocha_options.some((option) => /^(-R|--reporter(=.*)?)$/.test(option));
  const options = [
    ...(files.length > 1 && !NEEDS_SERIAL.test(mocha_options.join(' ')) ? PARALLEL : []),
    ...(selection.files === undefined && !has_reporter ? BY_DIRECTORY : []),
    ...mocha_options,
  ];
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-omitted-'));
  try {
    const omitted = join(directory, 'titles');
    writeFileSync(omitted, '');
    const words = [MOCHA, ...options, ...files.map(compiledPath)];
    const code = await run(process.execPath, words, { [OMITTED_VARIABLE]: omitted });
    return { code, slow_count: readFileSync(omitted, 'utf8').split('\n').length - 1 };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Names the tests that a run has left out. `other_part` is the command of the other part, and its description. */
function printOmitted({ paths }: Selection, slow_count: number, other_part: readonly string[]): void {
  const slow = ['npm run test:faults', ...(paths.length > 0 ? ['--', ...paths] : [])].join(' ');
  const omitted = paths.length === 0 ? [other_part] : [];
  if (process.env['FAULTS'] === undefined) {
    const tests = slow_count === 1 ? 'test' : 'tests';
    omitted.push([slow, `${slow_count} slow ${tests} of these files, and the others with more cases`]);
  }
  if (omitted.length === 0) return;
  print('  Not run:');
  for (const [command, ...description] of omitted) {
    print(`    ${command}`);
    for (const line of description) print(`      ${line}`);
  }
  print('');
}

async function run(program: string, words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<number> {
  const child = spawn(program, words, { cwd: PROJECT, env: { ...process.env, ...env }, stdio: 'inherit' });
  const terminate = (): void => void child.kill('SIGTERM');
  process.once('SIGTERM', terminate);
  const [code] = (await once(child, 'exit')) as [number | null];
  process.off('SIGTERM', terminate);
  return code ?? 1;
}

/** Breaks a list after its commas, so that the lines fit a terminal. */
function wrap(list: string): string[] {
  return (list.match(/\S.{0,90}(,|$)/g) ?? []).map((line) => `  ${line}`);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** The words before the first option are paths, relative to the directory in which npm was started. */
function parseSelection(words: readonly string[]): Selection {
  const first_option = words.findIndex((word) => word.startsWith('-'));
  const paths = first_option === -1 ? words : words.slice(0, first_option);
  const cwd = process.env['INIT_CWD'] ?? process.cwd();
  const in_project = paths.map((path) => relative(PROJECT, resolve(cwd, path)));
  return {
    files: paths.length > 0 ? selectFiles(in_project) : undefined,
    paths,
    mocha_options: words.slice(paths.length),
  };
}

async function main([name = '', ...words]: readonly string[]): Promise<number> {
  const command = COMMANDS[name];
  if (command === undefined) throw new Error(`expected one of ${Object.keys(COMMANDS).join(', ')}`);
  return command(parseSelection(words));
}

process.exitCode = await main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`cannot run the tests: ${error instanceof Error ? error.message : String(error)}\n`);
  return 1;
});
