import { statSync, type BigIntStats } from 'node:fs';
import { open, readdir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, extname, join, relative, resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isAccessible } from '../common/path-errors.js';
import { readFully } from '../common/file-io.js';

/**
 * A larger directory is not a single program: it would be slow to read, and would change for unrelated
 * reasons.
 */
const MAX_FILES = 2000;
const MAX_BYTES = 64n * 1024n * 1024n;

/** The longest time for which the scan blocks the event loop. */
const SLICE_MS = 1;

/** The most directory entries that a scan examines. */
const MAX_NAMES = 20_000;

/** The interpreters and file extensions of languages whose programs are run from files. */
const LANGUAGES: readonly { readonly run_by: RegExp; readonly endings: readonly string[] }[] = [
  { run_by: /^(?:python|pypy)[\d.]*$/, endings: ['py', 'pyw', 'pyz'] },
  {
    run_by: /^(?:node|nodejs|deno|bun|tsx|ts-node)$/,
    endings: ['js', 'mjs', 'cjs', 'jsx', 'ts', 'mts', 'cts', 'tsx'],
  },
  {
    run_by: /^(?:java|kotlin|scala|groovy|clojure|clj)$/,
    endings: ['jar', 'class', 'war', 'java', 'kt', 'kts', 'scala', 'groovy', 'clj'],
  },
  { run_by: /^(?:dotnet|mono)$/, endings: ['dll', 'exe', 'cs', 'fs', 'fsx', 'vb'] },
  { run_by: /^j?ruby[\d.]*$/, endings: ['rb'] },
  { run_by: /^perl[\d.]*$/, endings: ['pl', 'pm'] },
  { run_by: /^php[\d.]*$/, endings: ['php', 'phar'] },
  { run_by: /^lua(?:jit)?[\d.]*$/, endings: ['lua'] },
  { run_by: /^(?:erl|escript|elixir|iex|mix)$/, endings: ['erl', 'beam', 'ex', 'exs'] },
  { run_by: /^Rscript$/, endings: ['R', 'r'] },
  { run_by: /^julia$/, endings: ['jl'] },
  { run_by: /^go$/, endings: ['go'] },
  { run_by: /^(?:cargo|rustc)$/, endings: ['rs'] },
];

const ENDINGS: ReadonlySet<string> = new Set(LANGUAGES.flatMap(({ endings }) => endings));

export const SHELL = /^(?:ba|da|k|z|a|fi)?sh$/;

/** A shell script may run programs in any language. */
const SHELL_ENDINGS = new Set(['sh', 'bash', 'zsh', 'ksh', 'fish']);

/** Files that are written at run time or differ between machines, and so do not identify the program. */
const NO_PROGRAM = /\.(?:db3?|sqlite3?|wal|log|out|pid|sock|lock|tmp|pyc|pem|key|crt|client)$/i;

/** These names identify a virtual environment or a node's data directory. */
const FOREIGN_DIRECTORY_MARKERS = new Set(['pyvenv.cfg', 'conda-meta', 'identity.json']);

const SKIPPED_DIRECTORIES = new Set(['node_modules', '__pycache__']);

/** Magic numbers of executables and databases. */
const HEADS = {
  binary: ['\x7fELF', '\xcf\xfa\xed\xfe', '\xca\xfe\xba\xbe'],
  data: ['SQLite format 3\0'],
};

export interface ProgramFile {
  /** Relative to the program's directory. */
  readonly name: string;
  readonly path: string;
  readonly stats: BigIntStats;
}

/** The files behind a command argument that can affect the application's responses. */
export interface ArgumentFiles {
  /** The path with symbolic links resolved. */
  readonly path: string;
  /**
   * The argument as it enters the version digest. Empty for a directory, whose name may differ between
   * machines.
   */
  readonly word: string;
  readonly files: readonly ProgramFile[];
  /** True if an interpreter runs it; otherwise it may be a configuration file. */
  readonly is_program: boolean;
  /** Whether the scan exceeded a limit, so that `files` is incomplete. */
  readonly is_truncated: boolean;
}

/** Whether `name` is an interpreter such as `python3`. */
export function isInterpreter(name: string): boolean {
  return LANGUAGES.some(({ run_by }) => run_by.test(name));
}

/** Returns the script that an interpreter command names, if it is known not to exist. */
export function missingProgram(
  [interpreter = '', file = '']: readonly string[],
  cwd?: string,
): string | undefined {
  const language = LANGUAGES.find(({ run_by }) => run_by.test(basename(interpreter)));
  const is_program = language?.endings.includes(extname(file).slice(1)) === true;
  return is_program && !isAccessible(cwd === undefined ? file : resolve(cwd, file)) ? file : undefined;
}

/**
 * Collects the files at `path` for a command that runs in `cwd`. Returns undefined if they do not identify a
 * program.
 */
export async function filesOfArgument(path: string, cwd: string): Promise<ArgumentFiles | undefined> {
  try {
    const there = await realpath(path);
    const stats = await stat(there, { bigint: true });
    if (stats.isDirectory()) return await directoryAt(there, await realpath(cwd));
    return stats.isFile() ? await fileAt(path, { name: basename(path), path: there, stats }) : undefined;
  } catch {
    // The application's user may be able to read files that this process cannot. Such a program needs
    // `--app-version`.
    return undefined;
  }
}

async function directoryAt(path: string, cwd: string): Promise<ArgumentFiles | undefined> {
  // An application may write arbitrary files into its working directory.
  const is_around = !relative(path, cwd).startsWith('..');
  const files = await filesIn(path, (name) =>
    is_around ? isProgram(name, ENDINGS) : !NO_PROGRAM.test(name),
  );
  if (files === undefined) return { path, word: '', files: [], is_program: false, is_truncated: true };
  // A directory without programs contains the application's data.
  if (!files.some(({ name }) => isProgram(name, ENDINGS))) return undefined;
  return { path, word: '', files, is_program: true, is_truncated: false };
}

async function fileAt(path: string, file: ProgramFile): Promise<ArgumentFiles | undefined> {
  if (NO_PROGRAM.test(file.name)) return undefined;
  const found = {
    path: file.path,
    word: basename(path),
    files: [file],
    is_program: false,
    is_truncated: false,
  };
  const endings = await kindOf(file);
  if (endings === 'binary' || endings === 'data') return undefined;
  if (endings === 'settings') return found;
  const directory = dirname(file.path);
  const files = await filesIn(directory, (name) => isProgram(name, endings));
  const others = (files ?? []).filter((other) => other.path !== file.path);
  return { ...found, files: [file, ...others], is_program: true, is_truncated: files === undefined };
}

function isProgram(name: string, endings: ReadonlySet<string>): boolean {
  return endings.has(extname(name).slice(1));
}

/**
 * Returns the extensions of the files that belong to this kind of program, or the kind of file if it is not a
 * script.
 */
async function kindOf({
  name,
  path,
}: ProgramFile): Promise<ReadonlySet<string> | 'binary' | 'data' | 'settings'> {
  const ending = extname(name).slice(1);
  if (SHELL_ENDINGS.has(ending)) return new Set([...SHELL_ENDINGS, ...ENDINGS]);
  const language = LANGUAGES.find(({ endings }) => endings.includes(ending));
  if (language !== undefined) return new Set(language.endings);
  const head = await headOf(path);
  if (!head.startsWith('#!')) {
    const begins = (text: string): boolean => head.startsWith(text);
    if (HEADS.binary.some(begins)) return 'binary';
    return HEADS.data.some(begins) ? 'data' : 'settings';
  }
  const words = (/.*/.exec(head)?.[0] ?? '')
    .slice(2)
    .trim()
    .split(/\s+/)
    .map((word) => basename(word));
  const runs = LANGUAGES.find(({ run_by }) => words.some((word) => run_by.test(word)));
  return runs === undefined ? new Set([...SHELL_ENDINGS, ...ENDINGS]) : new Set(runs.endings);
}

async function headOf(path: string): Promise<string> {
  const file = await open(path);
  try {
    const head = Buffer.alloc(128);
    const length = await readFully(file.fd, head, 0);
    return head.toString('latin1', 0, length);
  } finally {
    await file.close();
  }
}

/**
 * Lists the matching files below a directory in a deterministic order. Returns undefined if they exceed a
 * limit.
 */
async function filesIn(
  directory: string,
  isWanted: (name: string) => boolean,
): Promise<readonly ProgramFile[] | undefined> {
  const files: ProgramFile[] = [];
  // Symbolic links may form a cycle.
  const linked = new Set([inodeOf(await stat(directory, { bigint: true }))]);
  const directories = [''];
  let names = 0;
  let bytes = 0n;
  for (const below of directories) {
    const found = await readdir(join(directory, below), { withFileTypes: true }).catch(() => []);
    let since_ms = performance.now();
    if (below !== '' && found.some(({ name }) => FOREIGN_DIRECTORY_MARKERS.has(name))) continue;
    names += found.length;
    const visible = found.filter(({ name }) => !name.startsWith('.') && !SKIPPED_DIRECTORIES.has(name));
    const wanted = visible.filter((each) => !each.isDirectory() && isWanted(each.name));
    if (names > MAX_NAMES || files.length + wanted.length > MAX_FILES) return undefined;
    for (const each of visible.sort(byName)) {
      const name = join(below, each.name);
      if (each.isDirectory()) directories.push(name);
      if (!each.isSymbolicLink() && !(each.isFile() && isWanted(each.name))) continue;
      const path = join(directory, name);
      const stats = each.isFile() ? statNow(path) : await stat(path, { bigint: true }).catch(() => undefined);
      if (performance.now() - since_ms > SLICE_MS) {
        await setImmediate();
        since_ms = performance.now();
      }
      if (stats?.isDirectory() === true && !linked.has(inodeOf(stats))) {
        linked.add(inodeOf(stats));
        directories.push(name);
      }
      if (stats?.isFile() !== true || !isWanted(each.name)) continue;
      files.push({ name, path, stats });
      bytes += stats.size;
      if (bytes > MAX_BYTES) return undefined;
    }
  }
  return files.sort(byName);
}

function inodeOf({ dev, ino }: BigIntStats): string {
  return `${dev}:${ino}`;
}

/**
 * A synchronous stat. The directory was just listed, so the inode is cached and this is 20 times faster than
 * a promise, which matters while the node becomes leader.
 */
function statNow(path: string): BigIntStats | undefined {
  try {
    return statSync(path, { bigint: true });
  } catch {
    return undefined;
  }
}

/** Independent of the locale. */
function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1;
}
