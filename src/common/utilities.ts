/**
 * Locates the system utilities that paxosd runs. A container image may have none, so `/paxosd/paxosd` brings
 * its own, in the directory of the wrapper that starts its runtime (packaging/system). They are never added
 * to PATH, which belongs to the user's program.
 */
import { accessSync, constants, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, resolve } from 'node:path';
import { unlessInaccessible } from './path-errors.js';

const BUNDLED_DIRECTORY = '/paxosd/lib/paxosd/system/bin';

export const SELF_CONTAINED_COMMAND = '/paxosd/paxosd';

/** Whether this process or an ancestor was started as `SELF_CONTAINED_COMMAND`. */
export const IS_SELF_CONTAINED = process.execPath === `${BUNDLED_DIRECTORY}/node`;

/** The shell and the PATH for paxosd's own scripts. */
export const SHELL = IS_SELF_CONTAINED ? `${BUNDLED_DIRECTORY}/sh` : '/bin/sh';
export const SHELL_PATH = IS_SELF_CONTAINED ? BUNDLED_DIRECTORY : '/usr/bin:/bin';

/**
 * Returns the file to execute for a utility. PATH may lack the system's directories, as in a unit that names
 * only a Python virtual environment.
 */
export function utility(
  name: 'env' | 'id' | 'mkfifo' | 'nsenter' | 'script' | 'stty' | 'sync' | 'unshare',
  search_path: string = process.env['PATH'] ?? SHELL_PATH,
): string {
  if (IS_SELF_CONTAINED) return `${BUNDLED_DIRECTORY}/${name}`;
  const directories = [search_path, SHELL_PATH].flatMap((path) => path.split(delimiter));
  return directories.map((directory) => resolve('/', directory, name)).find(isExecutableFile) ?? name;
}

function isExecutableFile(path: string): boolean {
  return unlessInaccessible(() => {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  }, false);
}

/** An image may have no `/tmp`, or a read-only one, but every container engine mounts `/dev/shm`. */
export function temporaryDirectory(): string {
  if (!IS_SELF_CONTAINED || tmpdir() !== '/tmp') return tmpdir();
  try {
    accessSync('/tmp', constants.W_OK);
    return '/tmp';
  } catch {
    return '/dev/shm';
  }
}
