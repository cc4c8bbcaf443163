import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { joinWords } from '../../../src/process/shell-words.js';
import { fetched } from '../../keep/programs/known/support.js';
import { CONFINE, STAY_OFFLINE } from '../../keep/programs/known/wordpress.js';
import { freePorts } from '../../support/cluster-ports.js';
import { itSlow } from '../../support/depth.js';
import { paxosd } from '../../support/process.js';
import { lacks, skipIf } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { readText, section } from './markdown.js';
import { PageReader, type Substitutions } from './page-reader.js';

/** Executes each recipe with the program that `test/keep/programs/known/get.sh` has installed. */

const PAGE = readText('docs/guides/recipes.md');
const INTRODUCTION = PAGE.slice(0, PAGE.indexOf('\n## '));

const INSTALLED_FILES = {
  Gitea: fetched('gitea/bin/gitea'),
  PocketBase: fetched('pocketbase'),
  Django: fetched('django/bin/gunicorn'),
  'WordPress with MariaDB': '/usr/share/wordpress/index.php',
};

const TIMEOUT_MS = 600_000;

/** Adapts the page to a busy machine, on which the tests may run as root. */
async function substitutions(): Promise<Substitutions> {
  const [base, , , http, , , front = 0, , , program] = await freePorts(10);
  return [
    ['8090=3000', `${front}=${program}`],
    ['127.0.0.1:3000', `127.0.0.1:${program}`],
    ['HTTP_PORT = 3000', `HTTP_PORT = ${program}`],
    ['127.0.0.1:8090', `127.0.0.1:${front}`],
    ['127.0.0.1:8091', `127.0.0.1:${front + 1}`],
    ['--base-port 7001', `--base-port ${base} --http-base-port ${http} --leader-timeout-ms 5000`],
    ['[server]', 'I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true\n[server]'],
    ['run: bash wordpress.sh', `run: ${CONFINE} bash wordpress.sh`],
    STAY_OFFLINE,
  ];
}

describe('the recipes', function () {
  this.timeout(TIMEOUT_MS);
  const temporary = useTempDirectory();
  let reader: PageReader | undefined;

  afterEach(async () => {
    await reader?.stop();
  });

  for (const [name, file] of Object.entries(INSTALLED_FILES)) {
    itSlow(`replicate ${name} across a failover`, async function () {
      skipIf(this, lacks(`${name} in KEPT_PROGRAMS`, existsSync(file)));
      const HOME = temporary();
      const directory = join(HOME, 'recipe');
      await mkdir(directory);
      await writeFile(join(HOME, 'paxosd'), `#!/bin/sh\nexec ${joinWords(paxosd())} "$@"\n`, { mode: 0o755 });
      reader = new PageReader(INTRODUCTION + section(PAGE, `## ${name}`), {
        directory,
        env: { HOME, PATH: [HOME, dirname(file), process.env['PATH']].join(':') },
        timeout_ms: TIMEOUT_MS,
        substitutions: await substitutions(),
      });
      await reader.readAll();
    });
  }
});
