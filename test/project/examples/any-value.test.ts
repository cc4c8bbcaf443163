/** Sends unusual values to every application of the pages, the examples and the SDKs, also across a snapshot. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { appSuite } from '../../../tools/conform/apps/suite.js';
import { run } from '../../../tools/conform/run.js';
import { PROJECT } from '../../support/project.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { LONG_TIMEOUT_MS } from '../../tools/conform/support.js';
import { buildJavaExample } from '../clients/java.js';
import { LANGUAGES, PYTHON } from '../clients/languages.js';
import { BUILD_TIMEOUT_MS, buildExample, GO, RUST } from '../clients/native.js';
import { codeBlocks, markdownFiles, readText } from '../docs/markdown.js';

/** Matches a complete application, with or without an SDK. */
const APPLICATION = /run_app[( ]|runApp\(|Run(Timed)?App\(|Application\.\w+\(|PAXOS_ADDR/;

/** Each application of a page accepts at least one of these. */
const PAGE_SAMPLES = ['deposit ann 5', 'withdraw ann 3', 'ann 5', '7A ann', 'pay 17'];

interface Fence {
  readonly programs: readonly string[];
  /** Writes or compiles the source in an empty directory, and returns its command. */
  readonly build: (source: string, directory: string) => readonly string[];
  readonly is_compiled?: boolean;
}

function interpreted(interpreter: string, file: string, ...others: readonly string[]): Fence {
  const build = (source: string, directory: string): string[] => {
    writeFileSync(join(directory, file), source);
    return [interpreter, file];
  };
  return { programs: [interpreter, ...others], build };
}

const FENCES: Readonly<Record<string, Fence>> = {
  python: interpreted('python3', 'app.py'),
  perl: interpreted('perl', 'app.pl', 'json_pp'),
  js: interpreted('node', 'app.mjs'),
  bash: interpreted('bash', 'app.sh'),
  go: { programs: ['go'], build: (source, into) => [buildExample(GO, source, into)], is_compiled: true },
  rust: {
    programs: ['cargo'],
    build: (source, into) => [buildExample(RUST, source, into)],
    is_compiled: true,
  },
  java: { programs: ['javac'], build: buildJavaExample, is_compiled: true },
};

const PAGE_APPLICATIONS = markdownFiles().flatMap((page) => {
  const text = readText(page).replaceAll('```rust,no_run', '```rust');
  return Object.entries(FENCES).flatMap(([language, fence]) =>
    codeBlocks(text, language)
      .filter((source) => APPLICATION.test(source))
      .map((source, i) => ({ title: `${page}, ${language} application ${i + 1}`, source, fence })),
  );
});

const json = (...requests: readonly object[]): string[] => requests.map((request) => JSON.stringify(request));

const ADAPTER = ['node', `${PROJECT}examples/http/adapter.js`, '--state', '/'];

const EXAMPLES = {
  jobs: {
    command: ['python3', `${PROJECT}examples/jobs/app.py`],
    samples: json(
      { op: 'put', job: 'a', limit: 2, at_ms: 1 },
      { op: 'take', worker: 'ann', lease_ms: 5 },
      { op: 'fail', id: 1, attempt: 1, reason: 'b' },
      { op: 'look' },
    ),
  },
  lock: {
    command: ['node', `${PROJECT}examples/lock/app.js`],
    samples: json(
      { op: 'acquire', lock: 'a', owner: 'ann', lease_ms: 5 },
      { op: 'look', lock: 'a', token: 1 },
    ),
  },
  http: {
    command: [...ADAPTER, 'node', `${PROJECT}examples/http/likes.js`],
    samples: json(
      { method: 'POST', path: '/tea', headers: { 'idempotency-key': 'k' }, body: 'b', encoding: 'utf8' },
      { method: 'POST', path: '/tea' },
      { method: 'GET', path: '/tea' },
      { method: 'PUT', path: '/', body: 'null' },
      { method: 'POST', path: '/tea', headers: { 'idempotency-key': 'k' }, body: { toString: 1, length: 1 } },
    ),
  },
};

describe('every published application survives any value', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const directory = useTempDirectory();

  /** Each check has its own working directory, because an application may keep a database there. */
  async function expectSurvives(
    build: (directory: string) => readonly string[],
    values: readonly string[],
  ): Promise<void> {
    for (const check of ['any-value', 'snapshot-any-value']) {
      const cwd = join(directory(), check);
      mkdirSync(join(cwd, 'node_modules'), { recursive: true });
      symlinkSync(PROJECT, join(cwd, 'node_modules/paxosd'));
      symlinkSync(`${PROJECT}clients`, join(cwd, 'clients'));
      const environment = [
        'env',
        '-C',
        cwd,
        `PYTHONPATH=${PROJECT}clients/python`,
        'PYTHONDONTWRITEBYTECODE=1',
      ];
      const suite = appSuite({
        command: [...environment, ...build(cwd)],
        values,
        timeout_ms: LONG_TIMEOUT_MS,
      });
      const [{ outcome, why, transcript } = { transcript: [] }] = await run(suite, {
        only: [check],
        jobs: 1,
      });
      if (why?.includes('did not declare `saves`') === true) return;
      expect(outcome, `${check}: ${why}\n${transcript.slice(-12).join('\n')}`).to.equal('kept');
    }
  }

  it('finds the applications of each language in the pages', () => {
    const found = new Set(PAGE_APPLICATIONS.map(({ fence }) => fence));
    expect([...found]).to.have.members(Object.values(FENCES));
  });

  for (const { title, source, fence } of PAGE_APPLICATIONS) {
    const declare = fence.is_compiled === true ? itSlowUnless : itUnless;
    const programs = source.includes('jq ') ? [...fence.programs, 'jq'] : fence.programs;
    declare(lacksPrograms(...programs))(title, () =>
      expectSurvives((cwd) => fence.build(source, cwd), PAGE_SAMPLES),
    );
  }

  for (const [name, { command, samples }] of Object.entries(EXAMPLES)) {
    itUnless(lacksPrograms(command[0]!))(`examples/${name}`, () => expectSurvives(() => command, samples));
  }

  for (const language of LANGUAGES) {
    for (const program of ['kvapp', 'printapp'] as const) {
      const declare = language === PYTHON ? itUnless : itSlowUnless;
      declare(language.missing)(`${program} in ${language.name}`, () => {
        // The paths in the commands are relative to the project.
        const command = ['env', '-C', PROJECT, ...language.command(program)];
        return expectSurvives(
          () => command,
          json({ op: 'put', key: 'k', value: 'v' }, { op: 'get', key: 'k' }),
        );
      });
    }
  }
});
