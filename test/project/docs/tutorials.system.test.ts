import { copyFile, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { expect } from 'chai';
import { BUILD_TIMEOUT_MS, GO, RUST } from '../clients/native.js';
import { itSlow, some } from '../../support/depth.js';
import { freePorts } from '../../support/cluster-ports.js';
import { registryEnvironment } from '../../support/environment.js';
import { describeWithMinio, Minio, S3_ENV } from '../../support/minio.js';
import { packedFile } from '../../support/packed.js';
import { runToEnd } from '../../support/process.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { readText, section } from './markdown.js';
import { PageReader, type Substitutions } from './page-reader.js';

/** Executes the tutorials: creates their files, runs their commands and compares the output. */

interface Page {
  /** A language in the application tutorial, or a part of the program tutorial. */
  readonly name: string;
  /** The program that the tutorial requires. */
  readonly tool: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The npm version to use. The first tutorial always runs, so it gets the newest. */
  readonly npm: 10 | 11 | 12;
}

const PAGES: readonly Page[] = [
  { name: 'TypeScript', tool: 'npm', npm: 12 },
  { name: 'Failover', tool: 'python3', npm: 11 },
  { name: 'Shell', tool: 'bash', npm: 11 },
  { name: 'Python', tool: 'python3', npm: 10 },
  { name: 'Go', tool: 'go', env: GO.env, npm: 12 },
  { name: 'Rust', tool: 'cargo', env: RUST.env, npm: 11 },
  // The result must not depend on a UTF-8 locale.
  { name: 'Java', tool: 'javac', env: { LC_ALL: 'C' }, npm: 10 },
];

const PROGRAM_TUTORIAL = readText('docs/guides/tutorial.md');
const APP_TUTORIAL = readText('docs/guides/app-tutorial.md');

/** The text that a reader follows after choosing one part or language, and the commands that it exports. */
function routeOf(name: string): { text: string; exported: NodeJS.ProcessEnv } {
  if (PROGRAM_TUTORIAL.includes(`\n## ${name}\n`)) {
    const parts = ['Installation', name].map((title) => section(PROGRAM_TUTORIAL, `## ${title}`));
    return { text: parts.join('\n'), exported: {} };
  }
  const languages = section(APP_TUTORIAL, '## 2. Write the application and the client');
  const own = section(languages, `### ${name}`);
  const [, APP, BUY] = /^export APP='(.+)' BUY='(.+)'$/m.exec(own) ?? [];
  return { text: APP_TUTORIAL.replace(languages, () => own), exported: { APP, BUY } };
}

/** Covers installation, compilation and the run. */
const PAGE_TIMEOUT_MS = 2 * BUILD_TIMEOUT_MS;

const NPM_ENV = { npm_config_prefer_offline: 'true', npm_config_loglevel: 'error' };

describe('the tutorials', function () {
  this.timeout(PAGE_TIMEOUT_MS);
  const directory = useTempDirectory();
  let reader: PageReader | undefined;
  /** Contains the npm wrappers. */
  const shared = useTempDirectory('suite');

  beforeEach(async () => {
    const packed = await packedFile(shared());
    await copyFile(packed, join(directory(), basename(packed)));
  });
  afterEach(async () => {
    await reader?.stop();
  });

  /** Executes a page, substituting only the ports. */
  async function read(page: string, env: NodeJS.ProcessEnv = {}, more: Substitutions = []): Promise<void> {
    const [base = 0, second, third, http, , , front = 0, , , program] = await freePorts(10);
    reader = new PageReader(page, {
      directory: directory(),
      env: { ...NPM_ENV, ...registryEnvironment(), ...env },
      timeout_ms: BUILD_TIMEOUT_MS,
      substitutions: [
        ['--base-port 7001', `--base-port ${base} --http-base-port ${http}`],
        ['7001,7002,7003', [base, second, third].join(',')],
        ...more,
        ['--listen 127.0.0.1:7001', `--listen 127.0.0.1:${base}`],
        ['notes.py 8000', `notes.py ${program}`],
        ['8090=8000', `${front}=${program}`],
        ['--hosts 127.0.0.1:8000', `--hosts 127.0.0.1:${program}`],
        ...[0, 1, 2].map((node) => [`127.0.0.1:${8090 + node}`, `127.0.0.1:${front + node}`] as const),
      ],
    });
    await reader.readAll();
  }

  for (const { name, tool, env = {}, npm } of some(1, PAGES)) {
    itUnless(lacksPrograms(tool))(`${name}, with npm ${npm}`, async () => {
      // Reuse the Rust build output of other tests.
      const target = env['CARGO_TARGET_DIR'];
      if (target !== undefined) await symlink(target, join(directory(), 'target'));
      const PATH = `${await npmOf(npm, shared())}:${process.env['PATH'] ?? ''}`;
      const { text, exported } = routeOf(name);
      await read(text, { ...env, ...exported, PATH });
    });
  }

  describeWithMinio('with a bucket', () => {
    itSlow('Backup and point-in-time restore', async () => {
      const minio = await Minio.start();
      const page = routeOf('Backup and point-in-time restore').text;
      await read(page, S3_ENV, [['s3://acme/notes', `'${minio.url('notes')}'`]]).finally(() => minio.stop());
    });
  });

  it('can also install paxosd from a Git URL', async () => {
    await makeRepository(shared());
    const PATH = `${await npmOf(12, shared())}:${process.env['PATH'] ?? ''}`;
    const install = `npm install --prefix . --allow-git=root git+file://${shared()}/package`;
    await read(['```sh', install, 'node_modules/.bin/paxosd --version', '```', ''].join('\n'), { PATH });
  });

  it('fail when the output differs', async () => {
    const block = (...lines: string[]): string => ['```console', ...lines, '```', ''].join('\n');
    await read('<!-- yours: 5 -->\n' + block('$ seq 7 9', '5', '…', '9', '$ echo 5', '5'));
    const wrong = [
      block('$ seq 3', '1', '2'),
      block('$ seq 3', '1', '3'),
      block('$ seq 3', '1', '2', '3', '4'),
      block('$ seq 3', '4', '…'),
      block('$ echo no >&2'),
      '```sh\necho no && false\n```\n',
    ];
    for (const page of wrong) {
      const error = await read(page).catch((reason: unknown) => reason);
      expect(error, page).to.be.an('error');
    }
  });
});

/**
 * Creates a git repository `package` with the already built package. Its scripts are removed, because npm
 * would otherwise spend minutes rebuilding it.
 */
async function makeRepository(directory: string): Promise<void> {
  await succeed(['tar', '-C', directory, '-xzf', await packedFile(directory)]);
  const manifest = join(directory, 'package', 'package.json');
  await writeFile(manifest, JSON.stringify({ ...JSON.parse(await readFile(manifest, 'utf8')), scripts: {} }));
  const git = 'git -c core.compression=0 -c user.name=test -c user.email=test@localhost';
  const commit = `cd "$0" && ${git} init --quiet && ${git} add --all --force && ${git} commit --quiet --message all`;
  await succeed(['sh', '-c', commit, join(directory, 'package')]);
}

/** Creates a directory for PATH with an `npm` of the given version. */
async function npmOf(version: number, directory: string): Promise<string> {
  const commands = join(directory, `npm-${version}`);
  await mkdir(commands, { recursive: true });
  await writeFile(join(commands, 'npm'), `#!/bin/sh\nexec npx --yes npm@${version} "$@"\n`, { mode: 0o755 });
  return commands;
}

async function succeed(args: readonly string[]): Promise<void> {
  const { code, stderr } = await runToEnd(args, { timeout_ms: BUILD_TIMEOUT_MS });
  if (code !== 0) throw new Error(`${args.join(' ')}: ${stderr}`);
}
