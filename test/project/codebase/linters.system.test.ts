import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect } from 'chai';

import { EVERY } from '../../support/depth.js';
import { itWith } from '../../support/it-with.js';
import { filesBelow, ROOT } from './source-files.js';

/** Linters for Python and shell. test/project/clients/native.system.test.ts runs those for Go and Rust. */

const TIMEOUT_MS = 180_000;
const CACHE = `${ROOT}/node_modules/.cache`;

/** The shellcheck rules that need the sourced library: an unread source, and unused or unassigned variables. */
const LIBRARY_CHECKS = 'SC1091,SC2034,SC2154';

/** Directories that contain only generated files. Hidden directories are skipped as well. */
const GENERATED = new Set(['node_modules', 'dist', 'data']);

function allFiles(...endings: string[]): string[] {
  return readdirSync(ROOT, { withFileTypes: true })
    .filter((item) => item.isDirectory() && !item.name.startsWith('.') && !GENERATED.has(item.name))
    .flatMap(({ name }) => filesBelow(name, ...endings))
    .filter((file) => !file.startsWith('clients/python/build/'));
}

function lint(tool: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  const options = { cwd: ROOT, env: { ...process.env, ...env }, timeout: TIMEOUT_MS };
  const { status, stdout, stderr, error } = spawnSync(tool, args, { ...options, encoding: 'utf8' });
  expect(status, error?.message ?? stdout + stderr).to.equal(0);
}

describe('linters', function () {
  this.timeout(TIMEOUT_MS);

  itWith('ruff')('ruff accepts all Python files', () => {
    const files = allFiles('.py', '.pyi');
    expect(files).to.include.members(['clients/python/kvapp.py', 'test/system/faults/support/wire.py']);
    lint('ruff', ['check', '--no-cache', ...files]);
  });

  itWith('mypy')('mypy --strict accepts all Python files outside the tests', () => {
    const mypy = ['--strict', `--cache-dir=${CACHE}/mypy`];
    const sources = allFiles('.py').filter((file) => !file.startsWith('test/'));
    const library = sources.filter((file) => file.startsWith('clients/python/'));
    expect(library).to.include('clients/python/_paxosd/core.py');
    lint('mypy', [...mypy, ...library]);
    // Each directory is a separate program. It sees the library through its stubs, as users do.
    const programs = new Set(sources.filter((file) => !library.includes(file)).map(dirname));
    expect([...programs]).to.include('examples/jobs');
    for (const directory of programs) lint('mypy', [...mypy, directory], { MYPYPATH: 'clients/python' });
  });

  itWith('shellcheck')('shellcheck accepts all shell scripts', () => {
    // The modules of the shell client share variables, so they are checked through the scripts that source them.
    const scripts = allFiles('.sh').filter((file) => !file.startsWith('clients/shell/lib/'));
    expect(scripts).to.include('clients/shell/paxosd.sh');
    const follow = ['--external-sources', '--check-sourced', '--source-path=SCRIPTDIR'];
    // Each program of the shell client would analyze the library again, so only the deeper run checks them with it.
    const isProgram = (file: string): boolean => /^clients\/shell\/(?!paxosd\.sh$)/.test(file);
    lint('shellcheck', [...follow, '.ci/run', ...scripts.filter((file) => EVERY || !isProgram(file))]);
    if (!EVERY) lint('shellcheck', [`--exclude=${LIBRARY_CHECKS}`, ...scripts.filter(isProgram)]);
  });
});
