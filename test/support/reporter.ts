import { relative } from 'node:path';
import Mocha from 'mocha';
import { PROJECT } from './project.js';

const { EVENT_TEST_END, EVENT_TEST_FAIL, EVENT_RUN_END } = Mocha.Runner.constants;

/** The length of the lists of the slowest files and tests. */
const SLOWEST = 25;

/**
 * The reporter of `npm test`. It prints a line per directory with a dot per finished file, then the time spent in
 * each directory and in the slowest files and tests, and last Mocha's summary, which `.ci/run` parses.
 */
export default class DirectoryReporter extends Mocha.reporters.Base {
  readonly #started_ms = performance.now();
  /** The finished tests by file, relative to `test`. */
  readonly #files = new Map<string, Mocha.Test[]>();
  readonly #directories = new Set<string>();

  constructor(runner: Mocha.Runner, options: Mocha.MochaOptions) {
    super(runner, options);
    runner.on(EVENT_TEST_END, (test) => this.#onTestEnd(test));
    runner.on(EVENT_TEST_FAIL, (test) => print(`\n       FAILED: ${test.fullTitle()}\n       `));
    runner.once(EVENT_RUN_END, () => {
      this.#printTimes('Time by directory', directoryOf, Infinity);
      this.#printTimes('Slowest files', (file) => file, SLOWEST);
      this.#printTimes('Slowest tests', (file, test) => `${file}: ${test.title}`, SLOWEST);
      print('\n');
      this.epilogue();
    });
  }

  #onTestEnd(test: Mocha.Test): void {
    const file = relative(`${PROJECT}dist/test`, test.file ?? '').replace(/\.test\.js$/, '');
    const tests = this.#files.get(file);
    if (tests !== undefined) return void tests.push(test);
    this.#files.set(file, [test]);
    const directory = directoryOf(file);
    if (!this.#directories.has(directory)) {
      print(`\n${clock(performance.now() - this.#started_ms)} ${directory} `);
    }
    this.#directories.add(directory);
    print('.');
  }

  #printTimes(title: string, groupOf: (file: string, test: Mocha.Test) => string, limit: number): void {
    const totals = new Map<string, number>();
    for (const [file, tests] of this.#files) {
      for (const test of tests) {
        const group = groupOf(file, test);
        totals.set(group, (totals.get(group) ?? 0) + (test.duration ?? 0));
      }
    }
    const slowest = [...totals].sort(([, a], [, b]) => b - a).slice(0, limit);
    print(`\n\n  ${title}:`);
    for (const [group, ms] of slowest) print(`\n${clock(ms)} ${group}`);
  }
}

function directoryOf(file: string): string {
  return file.split('/')[0] ?? '';
}

/** Formats a duration as minutes and seconds, aligned to the right. */
function clock(ms: number): string {
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`.padStart(6);
}

function print(text: string): void {
  process.stdout.write(text);
}
