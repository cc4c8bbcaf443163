/** The applications of the pages and the examples, with requests that they accept. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../support/project.js';
import { buildJavaExample } from '../clients/java.js';
import { buildExample, GO, RUST } from '../clients/native.js';
import { codeBlocks, markdownFiles, readText } from '../docs/markdown.js';

/** Matches a complete application, with or without an SDK. */
const APPLICATION = /run_app[( ]|runApp\(|Run(Timed)?App\(|Application\.\w+\(|SqliteApp\(|PAXOS_ADDR/;

/** Each application of a page accepts at least one of these. */
export const PAGE_SAMPLES = ['deposit ann 5', 'withdraw ann 3', 'ann 5', '7A ann', 'pay 17'];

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

export const FENCES: Readonly<Record<string, Fence>> = {
  python: interpreted('python3', 'app.py'),
  perl: interpreted('perl', 'app.pl', 'json_pp'),
  js: interpreted('node', 'app.mjs'),
  ts: interpreted('node', 'app.mts'),
  bash: interpreted('bash', 'app.sh'),
  go: { programs: ['go'], build: (source, into) => [buildExample(GO, source, into)], is_compiled: true },
  rust: {
    programs: ['cargo'],
    build: (source, into) => [buildExample(RUST, source, into)],
    is_compiled: true,
  },
  java: { programs: ['javac'], build: buildJavaExample, is_compiled: true },
};

export const PAGE_APPLICATIONS = markdownFiles().flatMap((page) => {
  const text = readText(page).replaceAll('```rust,no_run', '```rust');
  return Object.entries(FENCES).flatMap(([language, fence]) =>
    codeBlocks(text, language)
      .filter((source) => APPLICATION.test(source))
      .map((source, i) => ({ title: `${page}, ${language} application ${i + 1}`, source, fence })),
  );
});

export const json = (...requests: readonly object[]): string[] =>
  requests.map((request) => JSON.stringify(request));

const ADAPTER = ['node', `${PROJECT}examples/http/adapter.js`, '--state', '/'];

export const EXAMPLES = {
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

/** Creates a working directory in which the SDKs are found, and returns the prefix of a command that runs there. */
export function createWorkingDirectory(cwd: string): [string, ...string[]] {
  mkdirSync(join(cwd, 'node_modules'), { recursive: true });
  symlinkSync(PROJECT, join(cwd, 'node_modules/paxosd'));
  symlinkSync(`${PROJECT}clients`, join(cwd, 'clients'));
  return ['env', '-C', cwd, `PYTHONPATH=${PROJECT}clients/python`, 'PYTHONDONTWRITEBYTECODE=1'];
}
