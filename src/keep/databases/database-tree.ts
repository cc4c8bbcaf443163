/**
 * Presents the databases of `--keep FILE`, which may be in different directories, as one flat `Tree`, so that
 * the capture and `FileWriter` can treat them like a replicated directory.
 *
 * The root has only the names of store/database-layout.ts, and maps each to a local path: `0-wal` may be
 * `/srv/app.db-wal`. The state directory provides the root's identity, and the directories of the databases
 * provide its events. Events for other names in those directories are dropped.
 */
import type { BigIntStats } from 'node:fs';
import { basename, dirname } from 'node:path';
import { KeepError } from '../common/errors.js';
import { layoutPatterns, nameOf, SUFFIXES } from '../store/database-layout.js';
import { IgnoreRules } from '../fs/ignore.js';
import { IN } from '../fs/inotify.js';
import { lstat, shown, toBytePath } from '../fs/paths.js';
import { LocalFile, Tree } from '../fs/tree.js';

const USE_EVENTS = IN.modify | IN.close_write | IN.create;

export class DatabaseTree extends Tree {
  /** The byte path of each name. */
  readonly paths: ReadonlyMap<string, string>;
  /** The directories of the databases by their byte paths. They are watched, but are not part of the tree. */
  readonly directories = new Map<string, LocalFile>();
  /** For each watched directory, the name in the tree of each local name. */
  readonly #names = new Map<LocalFile, Map<string, string>>();
  /** The positions of the databases that a connection has opened or written. The caller clears it. */
  used = new Set<number>();

  /** `databases` have their links resolved, and their directories exist. */
  constructor(
    state_path: string,
    readonly databases: readonly string[],
  ) {
    super(toBytePath(state_path), new IgnoreRules(layoutPatterns(databases.length)));
    this.paths = new Map(
      databases.flatMap((path, i) =>
        SUFFIXES.map((suffix) => [nameOf(i, suffix), toBytePath(path) + suffix]),
      ),
    );
    try {
      this.#findDirectories();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  #findDirectories(): void {
    for (const [name, path] of this.paths) {
      const stats = lstat(dirname(path));
      if (stats?.isDirectory() !== true) {
        throw new KeepError('missing', `${shown(dirname(path))} is not a directory`);
      }
      const directory = this.directories.get(dirname(path)) ?? new LocalFile(0, stats);
      this.directories.set(dirname(path), directory);
      const names = this.#names.get(directory) ?? new Map<string, string>();
      this.#names.set(directory, names.set(basename(path), name));
    }
  }

  /**
   * The state directory is next to the first database, and stays there if the path of another one changes.
   */
  override get identity(): string {
    const places = this.databases
      .map(toBytePath)
      .map((path) => `${this.directories.get(dirname(path))?.identity}/${basename(path)}`);
    return [super.identity, ...places].join('\0');
  }

  override pathOf(file: LocalFile): string | undefined {
    return file === this.root ? this.path : this.paths.get(file.links[0]?.name ?? '');
  }

  /** Returns the path of a directory that is no longer the watched one. */
  findReplaced(): string | undefined {
    for (const [path, file] of this.directories) if (!file.is(lstat(path))) return path;
    return undefined;
  }

  /**
   * Marks all names. The watches are added first, so that any change after the examination causes an event
   * (D3).
   */
  list(): void {
    for (const [path, directory] of this.directories) this.watches.add(directory, path);
    for (const name of this.paths.keys()) this.markName(this.root, name);
    this.unlisted.delete(this.root);
  }

  /** Returns the status of the file with a name, or undefined if it is missing. */
  examine(name: string): BigIntStats | undefined {
    const path = this.paths.get(name) ?? '';
    const stats = lstat(path);
    if (stats === undefined || stats.isFile()) return stats;
    throw new KeepError(
      'foreign',
      `${shown(path)} is not a regular file. Make --keep name a SQLite database`,
    );
  }

  /** The databases may be on different file systems, whose inode numbers overlap. */
  protected override scopeOf({ dev }: BigIntStats): string {
    return `${dev}/`;
  }

  protected override note(file: LocalFile | undefined, mask: number, local_name: string): void {
    const names = file && this.#names.get(file);
    const name = names === undefined ? file?.links[0]?.name : names.get(local_name);
    // Every connection in WAL mode opens the WAL for writing. `paxosd copy` does that only with the main
    // file.
    const is_journal = name?.includes('-') === true;
    const use_events = is_journal ? USE_EVENTS : IN.modify;
    if (name !== undefined && (mask & use_events) !== 0) {
      this.used.add(Number.parseInt(name, 10));
    }
    if (names === undefined) return super.note(file, mask, local_name);
    if (local_name === '') this.unlisted.add(this.root);
    else if (name === undefined) return;
    else this.markName(this.root, name, true);
    this.onEvent('change');
  }
}
