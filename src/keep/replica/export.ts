import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { KeepError } from '../common/errors.js';
import { runSliced } from '../common/work.js';
import { writeTree } from '../files/extract.js';
import { toBytePath } from '../files/paths.js';
import { flushFile, flushFileSystem } from '../store/flush.js';
import type { Replica } from './replica.js';

/**
 * Writes the replicated directory to `target`, which must not exist or be empty, and which gets its name only
 * when it is complete. The replica must not change meanwhile. Returns the total size of the files.
 */
export async function exportReplica(replica: Replica, target: string): Promise<number> {
  replica.finish();
  if (!replica.epochs.has_tree) throw new KeepError('missing', 'the cluster has not replicated a directory');
  if (existsSync(target) && readdirSync(target).length > 0)
    throw new KeepError('exists', `${target} is not empty. Name a new directory`);
  const temporary = `${target}.partial-${process.pid}`;
  mkdirSync(temporary, { recursive: true, mode: 0o700 });
  try {
    await runSliced(writeTree(replica.store, toBytePath(temporary)));
    await flushFileSystem(temporary);
    renameSync(temporary, target);
    await flushFile(join(target, '..'));
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
  return replica.store.bytes;
}
