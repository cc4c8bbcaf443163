/**
 * Handles the entries of a replica's directory that the checkout can neither move aside nor delete, such as
 * another user's directory, an immutable file or a mount point. A directory is renamed in place to an ignored
 * name, if possible. Otherwise an entry whose name the store lacks may stay, with a warning. In all other
 * cases an `UnmovableError` fails the pass, and the node is ineligible until the entry is repaired.
 *
 * An entry that stays is replicated after a promotion. It must therefore be readable, and must not be a file
 * that the cluster has deleted or renamed.
 */
import { closeSync, renameSync, type BigIntStats } from 'node:fs';
import { dirname } from 'node:path';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { identityOf, lstat, openFile, raw, shown } from '../fs/paths.js';
import type { Link, LocalFile, Tree } from '../fs/tree.js';
import { OR_IGNORE } from '../common/errors.js';
import { unmovableName } from '../common/reserved-names.js';

/** The errors that concern one entry, and not the volume. */
const ENTRY_ERRORS = new Set(['EACCES', 'EPERM', 'EBUSY', 'EXDEV', 'ENAMETOOLONG']);

export function isEntryError(error: unknown): error is Error {
  return error instanceof UnmovableError || (error instanceof Error && ENTRY_ERRORS.has(errorCode(error)));
}

function remedyFor(error: Error): string {
  const code = errorCode(error);
  if (code === 'ENAMETOOLONG') return 'Shorten the path on the primary, or the path of --keep on this node';
  return code === 'EBUSY' || code === 'EXDEV'
    ? `Unmount it, ${OR_IGNORE}`
    : "As root, give it to the node's user and run chattr -i -a on it, or move it elsewhere";
}

/** An entry keeps the directory from equalling the store. The message is the same at every attempt. */
export class UnmovableError extends Error {
  constructor(path: string, cause: Error) {
    super(`cannot change ${shown(path)} (${errorCode(cause)}). ${remedyFor(cause)}`, { cause });
  }
}

export class Unmovable {
  readonly #tree: Tree;
  readonly #log: Log;
  /** The entries that were left in place, by identity. */
  readonly #left = new Map<string, Link>();
  /** The identities of the entries that hold an earlier state of the store. */
  readonly #outdated = new Set<string>();

  constructor(tree: Tree, log: Log) {
    this.#tree = tree;
    this.#log = log;
  }

  /**
   * Gives a directory a name that is always ignored. Moving it to another parent needs write access to the
   * directory itself, but this does not. Returns false if it fails too.
   */
  rename(path: string, shown_path = path): boolean {
    const parent = dirname(path);
    const tree = this.#tree;
    if (tree.ignore.protects(shown_path.slice(tree.path.length + 1))) return false;
    try {
      let number = 1;
      while (lstat(`${parent}/${unmovableName(number)}`) !== undefined) number++;
      renameSync(raw(path), raw(`${parent}/${unmovableName(number)}`));
      const text =
        `renamed ${shown(shown_path)} to ${unmovableName(number)}, which is not replicated: ` +
        'the node has no permission to change or move it. Review it, and remove it as root';
      this.#log('warn', 'keep-unmovable', text);
      return true;
    } catch (error) {
      if (isEntryError(error)) return false;
      throw error;
    }
  }

  noteOutdated(stats: BigIntStats): void {
    this.#outdated.add(identityOf(stats));
  }

  /**
   * Leaves an entry whose name the store lacks. After a promotion the program could write to it, so it must
   * then be replicated. Throws if that would block the capture, or undo a change that the cluster has made.
   */
  leave(link: Link, path: string, stats: BigIntStats, cause: Error): void {
    const identity = identityOf(stats);
    if (this.#outdated.has(identity) || stats.dev !== this.#tree.device || !isReadable(path, stats)) {
      throw new UnmovableError(path, cause);
    }
    const text =
      `cannot move ${shown(path)} aside (${errorCode(cause)}). The cluster does not have it, ` +
      `and it is replicated if this node becomes the primary. ${remedyFor(cause)}`;
    if (!this.#left.has(identity)) this.#log('warn', 'keep-unmovable', text);
    this.#left.set(identity, link);
  }

  /** Marks the names that were left, for another attempt or for the capture. */
  markAll(): void {
    for (const { directory, name } of this.#left.values()) {
      if (this.#tree.has(directory)) this.#tree.markName(directory, name, true);
    }
  }

  /** Returns the nearest directory at or above `file` whose own path is accessible. */
  nearestReachable(file: LocalFile): { file: LocalFile; path: string; stats: BigIntStats } | undefined {
    for (let next: LocalFile | undefined = file; next !== undefined; next = next.links[0]?.directory) {
      try {
        const found = this.#tree.locate(next);
        return found && { file: next, ...found };
      } catch (error) {
        if (!isEntryError(error)) throw error;
      }
    }
    return undefined;
  }
}

function isReadable(path: string, stats: BigIntStats): boolean {
  try {
    const fd = stats.isSymbolicLink() ? undefined : openFile(path);
    if (fd !== undefined) closeSync(fd);
    return true;
  } catch {
    return false;
  }
}
