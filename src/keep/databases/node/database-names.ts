/**
 * Checks the `--keep` arguments against this node's earlier runs and against the other members. The log
 * identifies databases by position only, so a different order would swap them. Directories may differ between
 * machines and between runs, so only the shortest distinct ends of the paths are compared. Names are recorded
 * only once they are known to be right, so a mistake at the first start can still be corrected.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { describeError } from '../../../common/errors.js';
import { isAccessible, isPathError } from '../../../common/path-errors.js';
import { EPOCH_FILE } from '../../replica/replica.js';

/** In the replica's directory: the `--keep` arguments that were last known to be right. */
const RECORD = 'order.json';

const DIGEST_LENGTH = 6;

export class DatabaseNames {
  readonly #replica_dir: string;
  readonly #names: readonly string[];
  #is_confirmed: boolean;
  /** A short digest of each name, separated by commas, for the other members. */
  readonly digests: string;

  constructor(replica_dir: string, names: readonly string[]) {
    this.#replica_dir = replica_dir;
    this.#names = names;
    const digest = (name: string): string =>
      createHash('sha256').update(name).digest('hex').slice(0, DIGEST_LENGTH);
    this.digests = shortNames(names).map(digest).join();
    this.#is_confirmed = shortNames(this.#recorded ?? []).join() === shortNames(names).join();
  }

  get #recorded(): string[] | undefined {
    const path = join(this.#replica_dir, RECORD);
    try {
      const names: unknown = JSON.parse(readFileSync(path, 'utf8'));
      return Array.isArray(names) ? names.map(String) : undefined;
    } catch (error) {
      // A crash can leave the record incomplete. The names are then checked against the other members.
      if (error instanceof SyntaxError || isPathError(error)) return undefined;
      throw new Error(
        `cannot check the order of the --keep flags against ${path}: ${describeError(error)}. Check the disk`,
        { cause: error },
      );
    }
  }

  /** Returns why the node must not start with these names, or undefined. */
  get fault(): string | undefined {
    const recorded = this.#recorded;
    // An empty record means that `--keep` named only a directory. While that directory is missing, its path
    // is taken for a database, which is no reason to refuse the start.
    if (recorded === undefined || recorded.length === 0 || this.#is_confirmed) return undefined;
    return (
      `--keep names ${this.#names.join(', ')}, but this node has replicated ${recorded.join(', ')}, in that order. ` +
      'Correct the flags, or add --keep-renamed if the program now uses the new names'
    );
  }

  /**
   * Records the names, once the program has opened these files or the primary is seen to use the same names.
   */
  confirm(): void {
    if (this.#is_confirmed) return;
    this.#is_confirmed = true;
    try {
      mkdirSync(this.#replica_dir, { recursive: true });
      writeFileSync(join(this.#replica_dir, RECORD), JSON.stringify(this.#names), { mode: 0o600 });
    } catch {
      // The disk is full, which `VolumeMonitor` reports. The next start records the names.
    }
  }

  /**
   * Whether another member's `digests` are these names in another order, and this node's order is
   * unconfirmed.
   */
  conflictsWith(digests: string | undefined): boolean {
    const sorted = (text = ''): string => text.split(',').sort().join();
    return !this.#is_confirmed && digests !== this.digests && sorted(digests) === sorted(this.digests);
  }
}

/** Whether the node with this replica directory has replicated a program. */
export function hasReplicated(replica_dir: string): boolean {
  return [RECORD, EPOCH_FILE].some((name) => isAccessible(join(replica_dir, name)));
}

/** Returns the file names, with as many parent directories as are needed to distinguish them. */
function shortNames(names: readonly string[]): string[] {
  const paths = names.map((name) => resolve(name).split('/'));
  const longest = Math.max(0, ...paths.map(({ length }) => length));
  for (let depth = 1; depth <= longest; depth++) {
    const short = paths.map((path) => path.slice(-depth).join('/'));
    if (new Set(short).size === short.length) return short;
  }
  return names.map((name) => basename(name));
}
