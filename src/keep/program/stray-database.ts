import { closeSync, existsSync, openSync, readdirSync, readSync, statSync, type Stats } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { linkTarget, openFilesOf, sessionProcesses } from '../common/processes.js';
import { MAGIC } from '../sqlite/database-file.js';
import { markerPath } from './marker.js';

/** Bounds on the search, which blocks the event loop. */
const MAX_FILES_PER_DIRECTORY = 500;
const SCHEMA_BYTES = 256 * 1024;

/** File timestamps come from a coarser clock than `Date.now`. */
const CLOCK_TICK_MS = 20;

export interface StraySearch {
  /** The resolved `--keep` paths, none of which the program has opened. */
  readonly databases: readonly string[];
  readonly run: string;
  /** The program's first process; undefined if it has exited. */
  readonly pid: number | undefined;
  /** Only writes after this Unix time count. */
  readonly since_ms: number;
}

/**
 * Finds a database that the program writes in place of the replicated ones, as happens with a wrong `--keep`
 * path or working directory. It searches the program's open files, its working directory, and the directories
 * of `--keep` and of the paths in `--run`.
 *
 * If the replicated databases have tables, the other one must have a table of the same name. This excludes
 * caches and the databases of other programs.
 */
export function findStrayDatabase(search: StraySearch): string | undefined {
  const { databases, since_ms } = search;
  const tables = new Set(databases.flatMap(tablesIn));
  const isWritten = (path: string): boolean =>
    [path, `${path}-wal`].some((file) => (statOf(file)?.mtimeMs ?? 0) >= since_ms - CLOCK_TICK_MS);
  const isBackup = (path: string): boolean =>
    databases.some((database) => existsSync(database) && basename(path).startsWith(`${basename(database)}.`));
  return [...candidates(search)].find(
    (path) =>
      statOf(path)?.isFile() === true &&
      isWritten(path) &&
      !existsSync(markerPath(path)) &&
      !isBackup(path) &&
      headOf(path, MAGIC.length) === MAGIC &&
      (tables.size === 0 || tablesIn(path).some((table) => tables.has(table))),
  );
}

function candidates({ databases, run, pid }: StraySearch): Set<string> {
  const cwd = (pid !== undefined && linkTarget(`/proc/${pid}/cwd`)) || process.cwd();
  const named = run.split(/[\s='":?]+/).map((word) => resolve(cwd, word));
  const directories = new Set([
    cwd,
    ...databases.map((path) => dirname(path)),
    ...named
      .filter((path) => existsSync(path))
      .map((path) => (statOf(path)?.isFile() === true ? dirname(path) : path)),
  ]);
  const open = [...(pid === undefined ? [] : sessionProcesses(pid))].flatMap((one) => openFilesOf(one) ?? []);
  return new Set([
    ...open.filter((path) => path.startsWith('/')),
    ...named,
    ...[...directories].flatMap(filesIn),
  ]);
}

function filesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
      .slice(0, MAX_FILES_PER_DIRECTORY)
      .map((name) => join(directory, name));
  } catch {
    return [];
  }
}

/**
 * Returns the table names near the start of a database and its WAL, where SQLite stores the schema as text.
 */
function tablesIn(path: string): string[] {
  const text = headOf(path, SCHEMA_BYTES) + headOf(`${path}-wal`, SCHEMA_BYTES);
  const names = [...text.matchAll(/CREATE TABLE ["'`[]?(\w+)/g)].map(([, name = '']) => name);
  return names.filter((name) => !name.startsWith('sqlite_'));
}

function headOf(path: string, bytes: number): string {
  let fd: number | undefined;
  try {
    fd = openSync(path, 'r');
    const head = Buffer.alloc(bytes);
    return head.toString('latin1', 0, readSync(fd, head, 0, bytes, 0));
  } catch {
    return '';
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

function statOf(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}
