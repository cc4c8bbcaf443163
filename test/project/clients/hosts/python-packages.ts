import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../../support/project.js';
import { lacks, type SkipReason } from '../../../support/skipping.js';
import { BUILD_TIMEOUT_MS } from '../native.js';

const VENV = `${PROJECT}node_modules/.cache/python-hosts`;

/** The directory of the environment's programs. */
export const PYTHON_BIN = join(VENV, 'bin');

const VERSIONS = {
  celery: '5.7.0',
  eventlet: '0.41.4',
  gevent: '26.9.0',
  gunicorn: '27.0.1',
  hypercorn: '0.18.0',
  packaging: '26.4',
  uvicorn: '0.59.0',
  uvloop: '0.24.0',
  uwsgi: '2.0.31',
  waitress: '3.1.0',
};

export type PythonPackage = keyof typeof VERSIONS;

/** Installs packages from PyPI into a virtual environment of the checkout. Returns the reason if it cannot. */
export function installPythonPackages(packages: readonly PythonPackage[]): SkipReason {
  if (!existsSync(join(PYTHON_BIN, 'pip'))) {
    if (spawnSync('python3', ['-c', 'import ensurepip']).status !== 0) return 'needs python3-venv';
    execFileSync('python3', ['-m', 'venv', '--clear', VENV]);
  }
  const pinned = packages.map((name) => `${name}==${VERSIONS[name]}`);
  const args = ['install', '--quiet', '--disable-pip-version-check', ...pinned];
  const { status } = spawnSync(join(PYTHON_BIN, 'pip'), args, { timeout: BUILD_TIMEOUT_MS });
  return lacks(`${pinned.join(' and ')} from PyPI`, status === 0);
}
