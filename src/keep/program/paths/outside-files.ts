/**
 * Helpers that find the files which the program writes outside the replicated paths, mostly through `/proc`.
 * They serve heuristics such as `UnreplicatedFiles` and `StrayDatabases`. Processes and descriptors can
 * vanish at any time, so an inaccessible file is treated like a missing one, but a process whose descriptors
 * are hidden is reported. Never use them to decide that a replicated file is absent.
 */
import { lstatSync, readlinkSync, statSync, type Stats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { allProcesses, linkTarget, openFilesOf, readDescriptors } from '../../../process/processes.js';
import { isDatabase } from '../../fs/ignore.js';
import { isWithin, toBytePath } from '../../fs/paths.js';
import { tryResolveLinks } from '../../sqlite/paths.js';

/** Descriptors below this are the standard streams, which the program has inherited. */
const FIRST_OWN_DESCRIPTOR = 3;
const MAX_DESCRIPTORS = 2_000;

/** Files that describe one run of the program, and places that never have its data. */
const TRANSIENT = /^\/(dev|proc|run|sys|var\/(cache|log))\/|\.(lock|log|pid)$|\/(lock|LOCK)$| \(deleted\)$/;
const TEMPORARY = /^(\/var)?\/tmp\//;

/**
 * Directories in which many programs write: the top-level ones, which include root's home, the homes of
 * people, and system directories. The home of a service's user, such as `/srv/notes`, belongs to that
 * service.
 */
const SHARED_DIRECTORY =
  /^(\/[^/]*|(\/var)?\/home\/[^/]+|\/var\/(lib|local|opt|spool|tmp)|\/usr\/(local|share))$/;

const SQLITE_SUFFIX = /-(wal|shm|journal)$/;

/** SQLite is recognized by its header. These are the usual names for bbolt, LMDB and Redis. */
const DATABASE_NAME = /\.(db|mdb|rdb|aof)$/;

export function isTransient(path: string): boolean {
  return TRANSIENT.test(path);
}

/**
 * Returns the files that the processes have open for writing, with each SQLite database in place of its
 * journal. Of temporary files, only databases count. `hidden` are the processes that the node may not inspect.
 */
export async function filesOpenForWriting(
  pids: readonly number[],
): Promise<{ files: Set<string>; hidden: number[] }> {
  const files = new Set<string>();
  const hidden: number[] = [];
  let left = MAX_DESCRIPTORS;
  for (const pid of pids) {
    const paths = readDescriptors(pid, writablePath, left);
    if (paths === undefined) {
      hidden.push(pid);
      continue;
    }
    for (const path of paths.filter((one) => one !== undefined)) {
      const file = await writtenFile(path);
      if (file) files.add(file);
    }
    left -= paths.length;
    if (left === 0) break;
  }
  return { files, hidden };
}

/**
 * Whether a file receives the output of any process, as after `paxosd start > FILE` or `| tee FILE`. Other
 * descriptors prove nothing, because the program may write the same file.
 */
export function isRedirectedOutput(path: string): boolean {
  const file = tryResolveLinks(path);
  return allProcesses().some((pid) => outputsOf(pid).includes(file));
}

function outputsOf(pid: number): string[] {
  if (linkTarget(`/proc/${pid}/exe`).endsWith('/tee')) return openFilesOf(pid) ?? [];
  return [1, 2].map((fd) => linkTarget(`/proc/${pid}/fd/${fd}`));
}

/** Returns the path of a descriptor if it is open for writing, and may have the program's data. */
function writablePath(descriptor: string): string | undefined {
  // This comes first, so that a hidden process is noticed even if it has only the standard streams.
  const path = readlinkSync(descriptor);
  const is_own = Number(basename(descriptor)) >= FIRST_OWN_DESCRIPTOR;
  if (!is_own || !path.startsWith('/') || isTransient(path)) return undefined;
  // The mode of the link is the access mode of the descriptor.
  return (lstatSync(descriptor).mode & 0o200) === 0 ? undefined : path;
}

async function writtenFile(path: string): Promise<string | undefined> {
  try {
    if (!(await lstat(path)).isFile()) return undefined;
    const database = path.replace(SQLITE_SUFFIX, '');
    if (isDatabase(toBytePath(database))) return database;
    return TEMPORARY.test(path) ? undefined : path;
  } catch {
    // The file was deleted, or is inaccessible.
    return undefined;
  }
}

/**
 * Returns the directories in which a changed file is probably the program's. Normally that is its working
 * directory, if that contains the replicated `directory`. An empty `directory` may be mistyped in any
 * component, so then the working directory counts wherever it is, and so does the parent of `directory`.
 */
export function programDirectories(pid: number | undefined, directory: string, is_empty: boolean): string[] {
  if (pid === undefined) return [];
  const cwd = workingDirectoryOf(pid);
  const parent = dirname(directory);
  if (!isSharedDirectory(cwd) && isWithin(parent, cwd)) return [cwd];
  return is_empty ? [parent, cwd].filter((path) => !isSharedDirectory(path)) : [];
}

/** Returns the directories outside `directory` to which its top-level links lead, as `uploads` often does. */
export async function linkedDirectories(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return entries
    .filter((entry) => entry.isSymbolicLink())
    .map(({ name }) => tryResolveLinks(join(directory, name)))
    .filter((target) => !isWithin(target, directory) && !isSharedDirectory(target))
    .filter((target) => statOf(target)?.isDirectory() === true);
}

/** If the process hides it, assumes the node's, which the program normally inherits. */
export function workingDirectoryOf(pid: number | undefined): string {
  return (pid !== undefined && linkTarget(`/proc/${pid}/cwd`)) || process.cwd();
}

export function isSharedDirectory(path: string): boolean {
  return SHARED_DIRECTORY.test(path);
}

/** Returns the database that a file is or belongs to, or undefined. */
export function databaseOf(path: string): string | undefined {
  const database = path.replace(SQLITE_SUFFIX, '');
  if (statOf(database)?.isFile() !== true) return undefined;
  try {
    return DATABASE_NAME.test(database) || isDatabase(toBytePath(database)) ? database : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the `ignored` paths that contain none of the `replicated` paths and none of their link targets. */
export function withoutParentsOf(replicated: readonly string[], ignored: readonly string[]): string[] {
  const directories = replicated.flatMap((path) => [path, dirname(path)]).map(tryResolveLinks);
  return ignored.filter((one) => !directories.some((place) => isWithin(place, tryResolveLinks(one))));
}

/** Returns the Unix time of the last write to a file or its WAL. An empty WAL may be that of a reader. */
export function lastWriteOf(path: string): number {
  const wal = statOf(`${path}-wal`);
  return Math.max(statOf(path)?.mtimeMs ?? 0, wal !== undefined && wal.size > 0 ? wal.mtimeMs : 0);
}

export function isEmptyFile(path: string): boolean {
  return statOf(path)?.size === 0;
}

/** Returns undefined if the file is missing or inaccessible. */
export function statOf(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}
