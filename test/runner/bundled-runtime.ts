/** Installs the Node.js that the packages bundle, so that the system tests run on the runtime that users get. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isOnPath, PROJECT } from '../support/process.js';

/** The conda-forge packages of the runtime, with their checksums. */
const PINS = join(PROJECT, `packaging/runtime-${process.arch}.txt`);

/** In the checkout, because some tests run the runtime as another user, who cannot enter the home directory. */
const CACHE = join(PROJECT, 'data/runtimes');

const INSTALL_TIMEOUT_MS = 8 * 60_000;

/** The path of the runtime's `node`, alone in its directory, or what this machine lacks to install it. */
export type Runtime = { readonly node: string } | { readonly missing: string };

/** Installs the runtime unless it is cached. A failed installation throws. */
export function bundledRuntime(): Runtime {
  if (!existsSync(PINS)) return { missing: `a pinned runtime for ${process.arch}` };
  const digest = createHash('sha256').update(readFileSync(PINS)).digest('hex');
  const prefix = join(CACHE, digest.slice(0, 12));
  // The runtime's own `bin` also has `openssl` and other programs, which must not hide the machine's on PATH.
  const node = join(prefix, 'path/node');
  if (existsSync(node)) return { node };
  if (!isOnPath('micromamba')) return { missing: 'micromamba' };

  // The link is created last, so a prefix without it is left from an interrupted installation.
  rmSync(prefix, { recursive: true, force: true });
  const source = ['--no-deps', '--override-channels', '--channel', 'conda-forge', '--file', PINS];
  execFileSync('micromamba', ['create', '--quiet', '--yes', '--prefix', prefix, ...source], {
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: INSTALL_TIMEOUT_MS,
  });
  mkdirSync(dirname(node));
  symlinkSync('../bin/node', node);
  return { node };
}
