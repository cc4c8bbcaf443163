/**
 * Finds a stray: a database that the program writes in place of a replicated one, as happens with a wrong
 * `--keep` path or working directory. The bounded search covers the program's open files, its working
 * directory, and the directories of `--keep` and of the paths in `--run`.
 *
 * `DatabaseMonitor` withholds responses for a stray, so a cache or a backup should not count as one. The file
 * must have been written since the program started. If the replicated database exists, the stray must have
 * most of its tables. If it is missing or has none, the stray must have been written since clients were first
 * admitted.
 */
import { closeSync, openSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { describeError, hasCode } from '../../../common/errors.js';
import { isPathError, unlessInaccessible } from '../../../common/path-errors.js';
import { readFullySync } from '../../../common/file-io.js';
import { isWithin } from '../../fs/paths.js';
import { MAGIC } from '../../sqlite/database-file.js';
import { isUsedByOtherNode } from '../../program/locks/marker.js';
import {
  lastWriteOf,
  statOf,
  visibleOpenFiles,
  withoutParentsOf,
  workingDirectoryOf,
} from '../../program/paths/outside-files.js';
import { resolveLinks, tryResolveLinks } from '../../sqlite/paths.js';

/** Bounds on the search, which blocks the event loop. */
const MAX_FILES_PER_DIRECTORY = 500;
const SCHEMA_BYTES = 256 * 1024;

/** The schema's page follows the header. This is its start without a free block or a cell. */
const DATABASE_HEADER_BYTES = 100;
const EMPTY_LEAF_PAGE = '\x0d\0\0\0\0';

/** File timestamps come from a coarser clock than `Date.now`. */
const CLOCK_TICK_MS = 20;

/**
 * Once the program has opened one of its databases, the list of other databases is refreshed at this
 * interval.
 */
const SEARCH_MS = 1_000;

/** These look like regular files, but reading them can fail or block. */
const KERNEL_FILE = /^\/(proc|sys)\//;

/** Tables that a framework creates in every database. */
const BOOKKEEPING = /^sqlite_|migrat|schema|version|metadata/i;

export interface StrayDatabasesOptions {
  /** Returns the resolved `--keep` paths. */
  readonly paths: () => readonly string[];
  /** The `--keep` paths with their links unresolved. */
  readonly files: readonly string[];
  /** The `--keep-ignore` paths. */
  readonly ignored: readonly string[];
  readonly run: string;
  /** Returns the program's processes, the oldest first. */
  readonly pids: () => readonly number[];
}

/** A database that the program writes, and the replicated one that it has not opened. */
export interface Stray {
  readonly path: string;
  readonly instead_of: string;
}

export class StrayDatabases {
  readonly #options: StrayDatabasesOptions;
  /**
   * Unix times of the first start and the first client since all databases were last open. They outlive an
   * epoch.
   */
  #started_ms: number | undefined;
  #served_ms: number | undefined;
  #others: readonly string[] = [];
  /** The files that the program had open at the last search. */
  #open: readonly string[] = [];
  #searched_ms = -Infinity;
  #commands = 0;
  /**
   * The strays found in place of a missing database. Responses are being withheld for them, so they still
   * count during and after a later command.
   */
  readonly #found = new Set<string>();
  /** All strays so far. The search would miss one in another directory once the program has closed it. */
  readonly #seen = new Set<string>();
  /**
   * The databases that other nodes on this machine have used. They are remembered because a node that crashes
   * leaves writes that its marker file does not cover, which would then look like writes of this program.
   */
  readonly #other_databases = new Set<string>();

  constructor(options: StrayDatabasesOptions) {
    this.#options = options;
  }

  started(): void {
    this.#started_ms ??= Date.now() - CLOCK_TICK_MS;
  }

  /**
   * Files that are written while a command runs, such as a backup, count only if the program has them open.
   */
  commandStarted(): void {
    this.#commands++;
  }

  /** Moves the start time past the command's writes, so that they are not attributed to the program. */
  commandExited(): void {
    this.#commands--;
    this.#started_ms = Date.now() + 1;
  }

  /** Clients are admitted from now on. */
  served(): void {
    this.#served_ms ??= Date.now() - CLOCK_TICK_MS;
    this.#searched_ms = -Infinity;
  }

  /** The program has opened all of its replicated databases. */
  reset(): void {
    this.#started_ms = undefined;
    this.#served_ms = undefined;
    this.#found.clear();
    this.#seen.clear();
    this.#other_databases.clear();
  }

  /** `unopened` are the resolved paths that the program has not opened. `is_all`: it has opened none. */
  find(unopened: readonly string[], is_all: boolean): Stray | undefined {
    if (this.#started_ms === undefined) return undefined;
    if (is_all || performance.now() - this.#searched_ms >= SEARCH_MS) this.#search(this.#started_ms);
    for (const path of this.#others) {
      const written_ms = lastWriteOf(path);
      const is_of_command = this.#commands > 0 && !this.#open.includes(path);
      if ((is_of_command || written_ms < this.#started_ms) && !this.#found.has(path)) continue;
      const instead_of = unopened.find((database) => this.#replaces(path, written_ms, database));
      if (instead_of === undefined) continue;
      this.#seen.add(path);
      if (isMissing(instead_of)) this.#found.add(path);
      return { path, instead_of };
    }
    return undefined;
  }

  #replaces(path: string, written_ms: number, database: string): boolean {
    const is_written_by_clients = written_ms >= (this.#served_ms ?? Infinity);
    if (isMissing(database)) return is_written_by_clients;
    // A backup that a start script has made.
    if (basename(path).startsWith(`${basename(database)}.`)) return false;
    const tables = tablesIn(database);
    if (tables.size === 0 && hasEmptySchema(database)) return is_written_by_clients;
    const others = tablesIn(path);
    return 2 * [...tables].filter((table) => others.has(table)).length > tables.size;
  }

  #search(started_ms: number): void {
    const { paths, files, ignored, run, pids } = this.#options;
    // A wrong path is most often next to the right one.
    const excluded = withoutParentsOf(files, ignored).map(tryResolveLinks);
    const processes = pids();
    const own = paths();
    this.#open = visibleOpenFiles(processes).filter((path) => path.startsWith('/'));
    const databases = [
      ...new Set([...this.#open, ...this.#seen, ...candidates(own, run, processes[0])]),
    ].filter(
      (path) =>
        !KERNEL_FILE.test(path) &&
        statOf(path)?.isFile() === true &&
        !excluded.some((one) => isWithin(resolveLinks(path), one)) &&
        isDatabase(path, started_ms) &&
        !own.includes(resolveLinks(path)),
    );
    for (const path of databases) {
      if (isUsedByOtherNode(resolveLinks(path), started_ms, own)) this.#other_databases.add(path);
    }
    this.#others = databases.filter((path) => !this.#other_databases.has(path));
    this.#searched_ms = performance.now();
  }
}

/**
 * Throws if a file that was written since `started_ms` cannot be read, because it may be the program's
 * database. An older one, such as a damaged database that was set aside, must not stop the program.
 */
function isDatabase(path: string, started_ms: number): boolean {
  try {
    return headOf(path, MAGIC.length) === MAGIC;
  } catch (error) {
    if (lastWriteOf(path) < started_ms) return false;
    throw error;
  }
}

function candidates(databases: readonly string[], run: string, pid: number | undefined): string[] {
  const cwd = workingDirectoryOf(pid);
  const named = run.split(/[\s='":?]+/).map((word) => resolve(cwd, word));
  const directories = new Set([
    cwd,
    ...databases.map((path) => dirname(path)),
    ...named
      .filter((path) => statOf(path) !== undefined)
      .map((path) => (statOf(path)?.isFile() === true ? dirname(path) : path)),
  ]);
  return [...named, ...[...directories].flatMap(filesIn)];
}

function filesIn(directory: string): string[] {
  const names = unlessInaccessible(() => readdirSync(directory), []);
  return names.slice(0, MAX_FILES_PER_DIRECTORY).map((name) => join(directory, name));
}

/**
 * Returns the table names near the start of a database and its WAL, where SQLite stores the schema as text.
 */
function tablesIn(path: string): Set<string> {
  const text = headOf(path, SCHEMA_BYTES) + headOf(`${path}-wal`, SCHEMA_BYTES);
  const names = [...text.matchAll(/CREATE TABLE ["'`[]?(\w+)/g)].map(([, name = '']) => name);
  return new Set(names.filter((name) => !BOOKKEEPING.test(name)));
}

/** `tablesIn` also finds nothing in an encrypted database, or in one whose schema has outgrown its first page. */
function hasEmptySchema(path: string): boolean {
  const head = headOf(path, DATABASE_HEADER_BYTES + EMPTY_LEAF_PAGE.length);
  return head.startsWith(MAGIC) && head.endsWith(EMPTY_LEAF_PAGE);
}

function headOf(path: string, bytes: number): string {
  let fd: number | undefined;
  try {
    fd = openSync(path, 'r');
    const head = Buffer.alloc(bytes);
    return head.toString('latin1', 0, readFullySync(fd, head, 0));
  } catch (error) {
    // A `--keep` path that did not exist at the start may turn out to be a directory.
    if (isPathError(error) || hasCode(error, 'EISDIR')) return '';
    throw new Error(`cannot check whether the program writes to ${path}: ${describeError(error)}`, {
      cause: error,
    });
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function isMissing(database: string): boolean {
  return (statOf(database)?.size ?? 0) === 0;
}
