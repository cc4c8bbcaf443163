import { createHash } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { dirname, extname, join, relative } from 'node:path';
import { readWholeFile, readWholeText } from '../common/file-io.js';
import { isAccessible } from '../common/path-errors.js';

/** How the programs of one language declare and install their dependencies. */
interface Ecosystem {
  readonly extensions: RegExp;
  readonly lock_files: RegExp;
  /** Lists the packages installed for a project directory, each with its version. */
  readonly installed?: (directory: string, names: readonly string[]) => Promise<string[]>;
}

const ECOSYSTEMS: readonly Ecosystem[] = [
  {
    extensions: /^\.py[wz]?$/,
    lock_files: /^(?:requirements.*\.txt|(?:Pipfile|poetry|uv|pdm)\.lock|pylock\.toml)$/,
    installed: async (directory, names) =>
      (await Promise.all(names.map((name) => pythonPackages(join(directory, name))))).flat(),
  },
  {
    extensions: /^\.[mc]?[jt]sx?$/,
    lock_files:
      /^(?:(?:package-lock|npm-shrinkwrap)\.json|pnpm-lock\.yaml|(?:yarn|deno|bun)\.lock|bun\.lockb)$/,
    installed: npmPackages,
  },
  { extensions: /^\.go$/, lock_files: /^go\.(?:mod|sum)$/ },
  { extensions: /^\.rs$/, lock_files: /^Cargo\.lock$/ },
  { extensions: /^\.rb$/, lock_files: /^Gemfile\.lock$/ },
  { extensions: /^\.php$/, lock_files: /^composer\.lock$/ },
  { extensions: /^\.exs?$/, lock_files: /^mix\.lock$/ },
];

/** Installed with a virtual environment, in versions that depend on the machine. */
const PYTHON_INSTALLERS = /^(?:pip|setuptools|wheel|pkg_resources)-/;

export interface DependencyScope {
  /** The names of the program's files, which determine its languages. */
  readonly files: readonly string[];
  /** The directories that contain the program. */
  readonly directories: readonly string[];
  /** The working directory. A program below it may have its lock file in any directory up to this one. */
  readonly cwd: string;
  /** The executables that the command runs, with symbolic links unresolved. */
  readonly executables: readonly string[];
  /** Receives the path of each lock file that the digest includes. */
  readonly onLockFile?: (path: string) => void;
}

/**
 * Returns a digest of a program's lock files and of the versions of its installed packages; empty if it has
 * neither. It does not depend on paths, so it is equal on machines with the same dependencies.
 */
export async function dependencyDigest({
  files,
  directories,
  cwd,
  executables,
  onLockFile,
}: DependencyScope): Promise<string> {
  const used = ECOSYSTEMS.filter(({ extensions }) => files.some((name) => extensions.test(extname(name))));
  const found = new Set<string>();
  for (const directory of new Set(directories.flatMap((one) => withParents(one, cwd)))) {
    const names = await namesIn(directory);
    for (const { lock_files, installed } of used) {
      for (const name of names.filter((one) => lock_files.test(one))) {
        onLockFile?.(join(directory, name));
        found.add(`${name} ${digestOf(await readWholeFile(join(directory, name)).catch(() => ''))}`);
      }
      for (const name of (await installed?.(directory, names)) ?? []) found.add(name);
    }
  }
  for (const executable of executables) {
    for (const name of await pythonPackages(dirname(dirname(executable)))) found.add(name);
  }
  return found.size === 0 ? '' : digestOf(JSON.stringify([...found].sort()));
}

function withParents(directory: string, cwd: string): string[] {
  const is_below = directory !== cwd && !relative(cwd, directory).startsWith('..');
  return is_below ? [directory, ...withParents(dirname(directory), cwd)] : [directory];
}

/** Lists the packages of a virtual environment; none if `directory` is something else. */
async function pythonPackages(directory: string): Promise<string[]> {
  if (!isAccessible(join(directory, 'pyvenv.cfg'))) return [];
  const lib = join(directory, 'lib');
  const names = await Promise.all(
    (await namesIn(lib)).map((one) => namesIn(join(lib, one, 'site-packages'))),
  );
  return names.flat().filter((name) => /\.(?:dist|egg)-info$/.test(name) && !PYTHON_INSTALLERS.test(name));
}

/** Reads npm's record of `node_modules`. Development and optional packages differ between machines. */
async function npmPackages(directory: string): Promise<string[]> {
  type Package = Partial<Record<'dev' | 'optional' | 'devOptional', boolean>> & { version?: string };
  try {
    const text = await readWholeText(join(directory, 'node_modules', '.package-lock.json'));
    const { packages } = JSON.parse(text) as { packages: Record<string, Package> };
    return Object.entries(packages).flatMap(([path, { version = '', dev, optional, devOptional }]) =>
      [dev, optional, devOptional].includes(true) ? [] : `${path}@${version}`,
    );
  } catch {
    // There is no record, or npm is writing it. The files are scanned again when the application connects.
    return [];
  }
}

function namesIn(directory: string): Promise<string[]> {
  return readdir(directory).catch(() => []);
}

function digestOf(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}
