import { relative } from 'node:path';
import Mocha from 'mocha';
import { directoryOf } from '../runner/parts.js';
import { PROJECT } from './project.js';
import { reasonIn } from './skipping.js';

const { EVENT_TEST_END, EVENT_TEST_FAIL, EVENT_TEST_PENDING, EVENT_RUN_END } = Mocha.Runner.constants;

/** The length of the lists of the slowest files and tests. */
const SLOWEST = 10;

/**
 * The reporter of `npm test` and `npm run test:system`. It prints a line per directory with a dot per finished file,
 * the slowest files and tests, the reasons for skipped tests, and last Mocha's summary, which `.ci/run` parses.
 */
export default class DirectoryReporter extends Mocha.reporters.Base {
  readonly #started_ms = performance.now();
  /** The finished tests by file, relative to `test`. */
  readonly #files = new Map<string, Mocha.Test[]>();
  readonly #directories = new Set<string>();
  /** The number of skipped tests by reason. */
  readonly #skipped = new Map<string, number>();

  constructor(runner: Mocha.Runner, options: Mocha.MochaOptions) {
    super(runner, options);
    runner.on(EVENT_TEST_END, (test) => this.#onTestEnd(test));
    runner.on(EVENT_TEST_FAIL, (test) => print(`\n       FAILED: ${test.fullTitle()}\n       `));
    runner.on(EVENT_TEST_PENDING, (test) => this.#onSkip(test));
    runner.once(EVENT_RUN_END, () => {
      this.#printTimes('Slowest files', (file) => file);
      this.#printTimes('Slowest tests', (file, test) => `${file}: ${test.title}`);
      this.#printSkipped();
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

  #onSkip(test: Mocha.Test): void {
    const reason = reasonIn(test.fullTitle()) ?? test.fullTitle();
    this.#skipped.set(reason, (this.#skipped.get(reason) ?? 0) + 1);
  }

  #printSkipped(): void {
    if (this.#skipped.size > 0) print('\n\n  Skipped tests:');
    for (const [reason, count] of this.#skipped) print(`\n${String(count).padStart(6)} ${reason}`);
  }

  #printTimes(title: string, groupOf: (file: string, test: Mocha.Test) => string): void {
    const totals = new Map<string, number>();
    for (const [file, tests] of this.#files) {
      for (const test of tests) {
        const group = groupOf(file, test);
        totals.set(group, (totals.get(group) ?? 0) + (test.duration ?? 0));
      }
    }
    const slowest = [...totals].sort(([, a], [, b]) => b - a).slice(0, SLOWEST);
    print(`\n\n  ${title}:`);
    for (const [group, ms] of slowest) print(`\n${clock(ms)} ${group}`);
  }
}

/** Formats a duration as minutes and seconds, aligned to the right. */
function clock(ms: number): string {
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`.padStart(6);
}

function print(text: string): void {
  process.stdout.write(text);
}
