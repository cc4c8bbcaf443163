/**
 * The records that a node stores about its replicated directory `DIR`, in `DIR.paxosd` or `DIR/.paxosd`.
 *
 * After a restart or a demotion, the checkout rolls the directory back to the store (D8). It should not have
 * to compare every file, and it must not destroy a file that the user has put there. Two records make that
 * possible:
 *
 * - `known` lists the files that were equal to replicated contents, each with its stamp (size, mtime and
 *   ctime). A file whose stamp and replicated version are unchanged is reused without a comparison.
 * - `marker` lists the periods in which the node maintained the directory (directory-marker.ts).
 *
 * Invariants:
 *
 * - A missing record is safe: more files are compared or set aside.
 * - `known` is flushed under a temporary name and then renamed, so a crash leaves the old or the new one.
 * - A file is flushed before `known` lists it, and `known` is deleted durably before the program starts.
 *   After a power failure, a stamp could otherwise be on disk without its contents, or contents without their
 *   stamp.
 */
import { accessSync, constants, mkdirSync, renameSync, rmSync, statSync, type BigIntStats } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { hasCode, isDiskError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { linesOf, piecesOf } from '../common/lines.js';
import { isMountPoint } from '../sqlite/paths.js';
import { flushFile, flushFiles, flushFileSync } from '../store/flush.js';
import { identityOf, isGone, raw } from './paths.js';
import type { LocalFile, Tree } from './tree.js';
import { INNER_STATE, outerStatePath } from '../common/reserved-names.js';
import { DIRECTORY_MARKER } from './directory-marker.js';

/** The file in the state directory that a node locks while it runs. */
export const NODE_LOCK = 'node.lock';
/**
 * See `sharing-lock.ts`. `NODE_LOCK` cannot serve for this, because its existence shows `freshnessOf`
 * that a replica may have used the files.
 */
export const SHARING_LOCK = 'sharing.lock';

export function possibleStatePaths(directory: string): [inner: string, outer: string] {
  return [join(directory, INNER_STATE), outerStatePath(directory)];
}

/**
 * Returns the directory for a node's files that must be on the same file system as `directory`. It is next to
 * it if possible, because some programs require an empty directory or publish everything in it.
 */
export function statePathOf(directory: string): string {
  const [inner, outer] = possibleStatePaths(directory);
  try {
    if (hasInnerState(inner) || isMountPoint(directory)) return inner;
    if (statSync(dirname(directory)).dev !== statSync(directory).dev) return inner;
    if (!pathExists(outer)) accessSync(dirname(directory), constants.W_OK);
    return outer;
  } catch (error) {
    // A transient error must not select another directory than the one that has the locks and the markers.
    if (isGone(error) || ['EACCES', 'EPERM', 'EROFS'].some((code) => hasCode(error, code))) return inner;
    throw error;
  }
}

/**
 * The replicated mode of the directory may deny access. The checkout repairs that from the outer state
 * directory.
 */
function hasInnerState(inner: string): boolean {
  try {
    return pathExists(inner);
  } catch (error) {
    if (hasCode(error, 'EACCES')) return false;
    throw error;
  }
}

/**
 * The files that were equal to replicated contents. Maps an identity to the stamp and `LocalFile.content`,
 * in one string to save memory. `knownFileOf` separates them.
 */
export type KnownFiles = Map<string, string>;

/** Returns the stamp that a file had when it was equal to the replicated `content`. */
export function knownFileOf(
  known: KnownFiles,
  stats: BigIntStats,
): { readonly stamp: string; readonly content: string | undefined } | undefined {
  const [stamp, content] = known.get(identityOf(stats))?.split(' ') ?? [];
  return stamp === undefined ? undefined : { stamp, content };
}

export function addKnownFiles(known: KnownFiles, tree: Tree, isProven: (file: LocalFile) => boolean): void {
  for (const file of tree.files) {
    if (file.content !== undefined && isProven(file)) {
      known.set(file.identity, `${file.stamp} ${file.content}`);
    }
  }
}

/** Adds the saved files that are not in `known`. */
export function loadKnownFiles(known: KnownFiles, state_path: string): void {
  try {
    for (const line of linesOf(join(state_path, 'known'))) {
      const space = line.indexOf(' ');
      if (!known.has(line.slice(0, space))) known.set(line.slice(0, space), line.slice(space + 1));
    }
  } catch (error) {
    // The remaining files are compared, and the next save replaces the unreadable list.
    if (!isDiskError(error)) throw error;
  }
}

/**
 * Deletes the saved files durably, before the program starts. A write can reach the disk without its
 * timestamps, as with `fdatasync`, so after a power failure no stamp would prove that the program has left a
 * file unchanged.
 */
export function revokeKnownFiles(state_path: string): void {
  for (const name of ['known.new', 'known']) rmSync(join(state_path, name), { force: true });
  flushFileSync(state_path);
}

/** Empties a state directory of what another cluster, or a later state of this one, has recorded. */
export function resetState(state_path: string): void {
  mkdirSync(state_path, { recursive: true, mode: 0o700 });
  for (const name of ['known', DIRECTORY_MARKER]) rmSync(join(state_path, name), { force: true });
}

/**
 * Saves the known files, so that a restart compares only the others. Those changed after `flushed_ms` are
 * flushed first, because after a power failure a file can have its stamp without its contents.
 * `isRevoked`: whether a promotion has overtaken this call.
 */
export async function saveKnownFiles(
  state_path: string,
  tree: Tree,
  isProven: (file: LocalFile) => boolean,
  flushed_ms: number,
  isRevoked: () => boolean,
): Promise<void> {
  const unflushed: LocalFile[] = [];
  function* lines(): Generator<string> {
    for (const file of tree.files) {
      if (file.content === undefined || !isProven(file)) continue;
      const ctime_ms = Number(file.stamp.slice(file.stamp.lastIndexOf('/') + 1)) / 1e6;
      if (file.type === 'file' && ctime_ms >= flushed_ms) unflushed.push(file);
      yield `${file.identity} ${file.stamp} ${file.content}`;
    }
  }
  const draft = join(state_path, 'known.new');
  await rm(draft, { force: true });
  await writeFile(draft, piecesOf(lines()), { flag: 'wx', mode: 0o600 });
  // Opening every file would overflow the inotify queue.
  await flushFiles(state_path, unflushed, (file) => raw(tree.pathOf(file) ?? ''), true);
  await flushFile(draft);
  if (!isRevoked()) renameSync(draft, join(state_path, 'known'));
}
