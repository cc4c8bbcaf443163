/**
 * Writes the directory of a replica to a path, for `paxosd restore`. The files are written and flushed under
 * a temporary name, and then moved into place. No existing file is replaced, and after an error the partial
 * output is removed, so that it cannot be taken for a complete restore.
 */
import { mkdirSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { hasCode } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { removePartialOutput } from '../../common/partial-output.js';
import { KeepError } from '../common/errors.js';
import { runSliced } from '../common/work.js';
import { chmodDirectory } from '../checkout/directory-attributes.js';
import { setOwner, writeTree, type ExtractOptions } from '../checkout/extract.js';
import { Owners } from '../fs/owners.js';
import { list, lstat, raw, shown, toBytePath } from '../fs/paths.js';
import { flushEach, flushFile, flushFileSystem } from '../store/flush.js';
import { ROOT } from '../store/inode-table.js';
import type { Replica } from './replica.js';

/**
 * Writes the replicated directory to `target`, where nothing appears before all files are complete. An
 * existing `target` may be a mount point, so it is filled instead of replaced. `staging` is a new path on the
 * same file system. The replica must not change meanwhile.
 */
export async function exportReplica(
  replica: Replica,
  target: string,
  staging: string,
  options?: ExtractOptions,
): Promise<void> {
  replica.finish();
  if (replica.log_contents !== 'directory') {
    throw new KeepError('missing', 'the cluster has not replicated a directory');
  }
  const from = toBytePath(staging);
  const to = toBytePath(target);
  mkdirSync(staging, { recursive: true, mode: 0o700 });
  const published: string[] = [];
  const owners = new Owners(
    replica.store.table,
    pathExists(target) ? toBytePath(realpathSync(target)) : undefined,
  );
  try {
    const modes = await runSliced(writeTree(replica.store, from, owners, options));
    const is_written = await flushFileSystem(staging);
    // A file whose mode denies reading can be flushed only with its file system.
    await flushEach([...flushablePaths(from)], raw, is_written ? 'EACCES' : undefined);
    const is_new = !pathExists(target);
    if (is_new) {
      renameSync(staging, target);
      published.push(to);
    } else moveEntries(from, to, published);
    for (const [path, mode] of modes) {
      if (is_new || path !== '') chmodDirectory(to + path, mode);
      else setTopMode(to, mode);
    }
    setOwner(toBytePath(realpathSync(target)), ROOT, owners);
    if (!(await flushFileSystem(target))) await flushFile(target);
    if (is_new) await flushFile(dirname(target));
    rmSync(staging, { recursive: true, force: true });
  } catch (error) {
    throw removePartialOutput([staging, ...published.map(raw)], error);
  }
}

/** Adds each new byte path to `published`. */
function moveEntries(from: string, to: string, published: string[]): void {
  const names = list(from);
  const taken = names.find((name) => lstat(`${to}/${name}`) !== undefined);
  if (taken !== undefined) {
    throw new KeepError('exists', `cannot restore: ${shown(`${to}/${taken}`)} exists. Move it away`);
  }
  for (const name of names) {
    renameSync(raw(`${from}/${name}`), raw(`${to}/${name}`));
    published.push(`${to}/${name}`);
  }
}

/**
 * The caller may still have to delete its temporary files there, and the top of a volume often belongs to
 * root.
 */
function setTopMode(top: string, mode: number): void {
  try {
    chmodDirectory(top, mode | 0o700);
  } catch (error) {
    if (!hasCode(error, 'EPERM')) throw error;
  }
}

function* flushablePaths(directory: string): Generator<string> {
  for (const name of list(directory)) {
    const path = `${directory}/${name}`;
    const stats = lstat(path);
    if (stats?.isDirectory() === true) yield* flushablePaths(path);
    else if (stats?.isFile() === true) yield path;
  }
  yield directory;
}
