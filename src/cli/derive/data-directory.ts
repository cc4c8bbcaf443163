/**
 * Proposes the directory for `--keep`. A wrong one would leave the data unreplicated, so there is a proposal
 * only if all evidence leads to one directory. Otherwise the user chooses among the candidates.
 */
import { lstatSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isAccessible, unlessInaccessible } from '../../common/path-errors.js';
import { isWithin } from '../../keep/fs/paths.js';
import { isDirectory } from '../../keep/program/paths/keep-paths.js';
import type { Service } from './service.js';
import { listIn, type Unit } from './unit.js';

/** Trees for code, settings, logs and temporary state. */
const SYSTEM_TREE = /^\/(dev|proc|sys|run|boot|etc|usr(?!\/local\/)|var\/(log|cache))(\/|$)/;

/**
 * Open files that do not show where the data is. If they are in the chosen directory, they are still
 * replicated.
 */
const INCIDENTAL_FILE = /^\/(dev|proc|sys|run|var\/(log|cache))\/|\.(log|out|pid|lock)$/;

/** Directories that several programs share. A replica would set the files of the others aside. */
const SHARED =
  /^\/(home(\/[^/]+)?|root|tmp|opt|srv|mnt|media|var(\/(lib|lib\/misc|tmp|opt|local|spool|www))?|usr\/local\/(bin|etc|lib|share|var))?$/;

/** PostgreSQL's has eight short lines. */
const MAX_PID_FILE_BYTES = 1_024;

export interface Candidate {
  readonly path: string;
  readonly evidence: string;
}

export interface DataDirectory {
  readonly chosen: Candidate | undefined;
  readonly candidates: readonly Candidate[];
}

/** Returns the paths that the unit declares as writable. */
export function writablePaths(unit: Unit | undefined): string[] {
  const paths = listIn(unit?.properties, 'ReadWritePaths').map((path) => path.replace(/^[-+]+/, ''));
  return [...stateDirectories(unit), ...paths];
}

export function stateDirectories(unit: Unit | undefined): string[] {
  return listIn(unit?.properties, 'StateDirectory').map((name) => `/var/lib/${name}`);
}

/** Returns the command's arguments as absolute paths, whether they exist or not. */
function argumentPaths({ main, launch }: Service): string[] {
  const values = (launch.command ?? []).slice(1).map((word) => word.replace(/^[\w-]+=/, ''));
  return values.filter((value) => value !== '').map((value) => resolve(main.working_directory, value));
}

/** Returns the directories that the command names, and that could hold data. */
export function namedDirectories(service: Service): Candidate[] {
  return usable(argumentPaths(service), 'the command names it');
}

export function findDataDirectory(service: Service): DataDirectory {
  const { name, main, unit } = service;
  const declared = usable(writablePaths(unit), 'the unit declares it as writable');
  const named = namedDirectories(service);
  const data_files = main.written_files.filter((file) => !isIncidental(file));
  // An open file shows only a part of the data, so the enclosing directory of the service is preferred to its
  // own.
  const written = data_files.flatMap((file) => {
    const enclosing = [...declared, ...named].find(({ path }) => isWithin(file, path))?.path;
    const directory = enclosing ?? /^\/var\/lib\/[^/]+(?=\/)/.exec(file)?.[0] ?? dirname(file);
    return usable([directory], `${file} is open for writing`);
  });
  const proven = outermost([...written, ...declared]);
  const [only] = proven.length === 1 ? proven : [];
  if (only !== undefined && data_files.every((file) => isWithin(file, only.path))) {
    return { chosen: only, candidates: proven };
  }
  const named_files = argumentPaths(service).filter((path) => isAccessible(path) && !isDirectory(path));
  const hints = [
    ...named,
    ...usable(named_files.map(dirname), 'the command names a file in it'),
    ...usable([main.working_directory], 'it is the working directory'),
    ...usable([`/var/lib/${name}`], 'it has the name of the service'),
  ];
  return { chosen: undefined, candidates: distinct([...proven, ...hints]) };
}

/** Whether a resolved path can be the data directory of one program. */
export function isDedicated(directory: string): boolean {
  return !SYSTEM_TREE.test(directory) && !SHARED.test(directory);
}

/** Whether a file is a log, a cache or runtime state. */
export function isIncidental(file: string): boolean {
  return INCIDENTAL_FILE.test(file);
}

function usable(paths: readonly string[], evidence: string): Candidate[] {
  return paths
    .filter(isDirectory)
    .map((path) => realpathSync(path))
    .filter(isDedicated)
    .map((path) => ({ path, evidence }));
}

function distinct(candidates: readonly Candidate[]): Candidate[] {
  return candidates.filter((one) => candidates.find(({ path }) => path === one.path) === one);
}

function outermost(candidates: readonly Candidate[]): Candidate[] {
  const all = distinct(candidates);
  return all.filter((one) => !all.some((other) => other !== one && isWithin(one.path, other.path)));
}

/**
 * Returns the files at the top of `directory` that record `pid`. They are the only ones that are safe to
 * ignore.
 */
export function pidFilesIn(directory: string, pid: number): string[] {
  const hasPid = (path: string): boolean => {
    const stats = lstatSync(path);
    if (!stats.isFile() || stats.size > MAX_PID_FILE_BYTES) return false;
    return readFileSync(path, 'utf8').split('\n')[0] === String(pid);
  };
  return readdirSync(directory).filter(
    (name) => /^[\w.-]+\.pid$/.test(name) && unlessInaccessible(() => hasPid(join(directory, name)), false),
  );
}
