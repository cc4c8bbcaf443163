/**
 * Checks the path of `--keep DIR` against this node's earlier runs.
 *
 * The log has no path: the node writes the replicated files to whichever directory `--keep` names. If the user
 * changes `--keep data/` to `--keep ./`, for example, `data/app.db` therefore appears as `app.db`, where the
 * program does not look for it. After `cp -a data new` and `--keep new/`, a program that still opens `data`
 * acknowledges writes that are not replicated.
 *
 * A deployment that changes the command or the working directory together with the path needs no confirmation.
 * Nor does a directory that was moved. A program that still has the old path may create it again, so the record
 * retains that path for the search for unreplicated files.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isAccessible, isPathError, unlessInaccessible } from '../../../common/path-errors.js';
import { isWithin } from '../../fs/paths.js';
import { tryResolveLinks } from '../../sqlite/paths.js';

/** In the replica's directory. */
const RECORD = 'directory.json';

interface Setup {
  /** The absolute path of `--keep DIR`, with its links unresolved. */
  readonly path: string;
  readonly run: string;
  readonly working_directory: string;
  /** The path from which the directory was last moved. */
  readonly former_path?: string | undefined;
}

/** Whether the replica in this directory has ever reached a log with a directory. */
export function hasDirectoryRecord(replica_dir: string): boolean {
  return isAccessible(join(replica_dir, RECORD));
}

export class DirectoryRecord {
  readonly #replica_dir: string;
  readonly #setup: Setup;
  #is_written = false;

  constructor(replica_dir: string, path: string, run: string) {
    this.#replica_dir = replica_dir;
    this.#setup = { path, run, working_directory: process.cwd() };
  }

  get #recorded(): Setup | undefined {
    try {
      return JSON.parse(readFileSync(join(this.#replica_dir, RECORD), 'utf8')) as Setup;
    } catch (error) {
      // A crash can leave the record incomplete.
      if (error instanceof SyntaxError || isPathError(error)) return undefined;
      throw error;
    }
  }

  /** Returns why the node must not start with this path, or undefined. */
  get fault(): string | undefined {
    const before = this.#recorded;
    if (before === undefined) return undefined;
    const { path, run, working_directory } = this.#setup;
    const old_path = tryResolveLinks(before.path);
    const new_path = tryResolveLinks(path);
    if (old_path === new_path || isEmpty(old_path)) return undefined;
    const is_nested = isWithin(old_path, new_path) || isWithin(new_path, old_path);
    if (!is_nested && (before.run !== run || before.working_directory !== working_directory)) {
      return undefined;
    }
    return (
      `--keep names ${path}, but this node has replicated ${before.path}, which still has files. ` +
      `The replicated files would be placed directly in ${path}. ` +
      'Correct the flag, or add --keep-renamed if the program now looks for them there'
    );
  }

  get former_path(): string | undefined {
    const before = this.#recorded;
    if (before === undefined || before.path === this.#setup.path) return before?.former_path;
    return isEmpty(before.path) ? before.path : undefined;
  }

  /** Call once the log has the directory, so that a mistake at the first start can still be corrected. */
  write(): void {
    if (this.#is_written) return;
    this.#is_written = true;
    try {
      const text = JSON.stringify({ ...this.#setup, former_path: this.former_path });
      if (JSON.stringify(this.#recorded) === text) return;
      mkdirSync(this.#replica_dir, { recursive: true });
      writeFileSync(join(this.#replica_dir, RECORD), text, { mode: 0o600 });
    } catch {
      // The disk is full or failing, which `VolumeMonitor` reports. The next start records the path.
    }
  }
}

/** A missing directory is empty too. */
function isEmpty(path: string): boolean {
  return unlessInaccessible(() => readdirSync(path), []).length === 0;
}
