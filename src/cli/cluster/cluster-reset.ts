/**
 * `paxosd cluster --reset`.
 *
 * Invariant: it deletes only the data directories of this cluster's stopped nodes, and nothing if one of them has a
 * file that no node creates.
 */
import { readdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { printable } from '../../common/logging.js';
import { OptionError } from '../../index.js';
import { lockDirectory, type Lock } from '../../journal/lock.js';
import { identityPath } from '../../journal/segment.js';
import { isNodeEntry } from '../../keep/program/paths/own-directory.js';
import { existingMembers, type NodePlan } from './cluster-layout.js';

/** Resolves to the deleted directories. */
export async function deleteDirectories(dataDir: string, plans: readonly NodePlan[]): Promise<string[]> {
  const directories = (await existingMembers(dataDir, plans)).map(({ directory }) => directory);
  const locks: Lock[] = [];
  try {
    for (const directory of directories) {
      locks.push(await lockDirectory(directory));
      await requireOnlyNodeEntries(directory);
    }
    for (const directory of directories) await deleteDirectory(directory);
    return directories;
  } finally {
    for (const lock of locks) await lock.release();
  }
}

async function requireOnlyNodeEntries(directory: string): Promise<void> {
  const foreign = (await readdir(directory)).find((name) => !isNodeEntry(name));
  if (foreign === undefined) return;
  throw new OptionError(
    `--reset: ${printable(join(directory, foreign), Infinity)} was not created by the node, so nothing was deleted. ` +
      'Move it out of the data directory',
  );
}

/** The identity goes last, so that a second attempt recognizes a directory after an interruption. */
async function deleteDirectory(directory: string): Promise<void> {
  const identity = basename(identityPath(directory));
  for (const name of await readdir(directory)) {
    if (name !== identity) await rm(join(directory, name), { recursive: true, force: true });
  }
  await rm(directory, { recursive: true });
}
