/**
 * Derives the version of an application from its command, unless `--app-version` names it.
 *
 * The nodes must recognize a changed program, so that it starts as a standby. The version is therefore a hash
 * of the command's words, the files that they refer to, and the dependencies. Launchers such as `sudo` and
 * `sh -c` are looked through, and the directories of absolute paths are left out, so that the same program
 * has the same version on every machine.
 *
 * This is a heuristic. If it finds no program file, or too many files, `note` advises `--app-version`. A
 * change that it misses is found only when a response differs (`ResponseCheck`).
 */
import { createHash } from 'node:crypto';
import { open, realpath, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, resolve } from 'node:path';
import { readFully } from '../../../common/file-io.js';
import { printable } from '../../../common/logging.js';
import { findProgram, type CommandOptions } from '../../../process/app-command.js';
import { dependencyDigest } from '../../../process/dependencies.js';
import {
  isInterpreter,
  filesOfArgument,
  SHELL,
  type ArgumentFiles,
  type ProgramFile,
} from '../../../process/program-files.js';
import { splitWords } from '../../../process/shell-words.js';

/** Short enough to type and compare, and long enough to distinguish the versions that one cluster runs. */
const DIGITS = 8;

/**
 * Only the start and the end of a larger file are read, half of this each. Archives keep their index there.
 */
const MAX_READ_BYTES = 64 * 1024 * 1024;

/** Hashing one chunk blocks the event loop for less than a millisecond. */
const CHUNK_BYTES = 256 * 1024;

/**
 * The coarsest resolution of file timestamps. A file modified more recently may change again without a new
 * timestamp.
 */
const SETTLED_MS = 2_000;

/** Wrappers that run the command that follows them, and shell builtins. */
const LAUNCHERS = new Set(
  (
    'sudo doas runuser setpriv su gosu su-exec env exec command nice ionice chrt taskset numactl prlimit timeout time ' +
    'stdbuf setsid nohup chroot systemd-run tini dumb-init catatonit s6-setuidgid chpst unshare bwrap cd ulimit umask ' +
    'export set'
  ).split(' '),
);

/** Tools that build or locate the program by their own rules. */
const BUILDERS = new Set(
  'npx npm pnpm yarn uv uvx poetry pipenv pdm conda bundle make just docker podman'.split(' '),
);

/** Versions of the bundled applications. Change one whenever any of its responses changes. */
export const OWN_VERSIONS = { kvapp: 'kvapp-1', printapp: 'printapp-1' };

/** The identity of the program that a command runs. */
export interface AppVersion {
  readonly version: string;
  /** The digest of its dependencies, and its version without them. Absent for a bundled application. */
  readonly dependencies?: { readonly digest: string; readonly version_without: string };
  /** The most recently changed of its files and lock files, which probably caused a new version. */
  readonly latest_file?: { readonly name: string; readonly changed_ms: number } | undefined;
  /** A warning and its remedy, if the version may miss changes to the program. */
  readonly note?: string;
}

interface Digest {
  readonly stamp: string;
  readonly digest: string;
}

/**
 * Derives the version of the program that a command runs. The same command and files give the same version on
 * every machine. Digests of unchanged files are cached.
 */
export class AppVersions {
  readonly #options: CommandOptions;
  readonly #cwd: string;
  #known: ReadonlyMap<string, Digest> = new Map();

  /** `cwd` is the command's working directory. */
  constructor(options: CommandOptions, cwd = process.cwd()) {
    this.#options = options;
    this.#cwd = cwd;
  }

  async find(): Promise<AppVersion> {
    const words = wordsOf(this.#options.command);
    const own = await this.#own();
    const ours = own.get(await this.#programOf(words, () => true));
    if (ours !== undefined) return { version: ours };
    const named: ArgumentFiles[] = [];
    const shown: string[] = [];
    for (const word of words) shown.push(await this.#read(word, named));
    for (const { path } of named) {
      const version = own.get(path);
      if (version !== undefined) return { version };
    }
    const binary = named.some((each) => each.is_program)
      ? []
      : await this.#programOf(words, (name) => !isInterpreter(name) && !BUILDERS.has(name)).then(filesAt);
    const files = [...named.flatMap((each) => each.files), ...binary];
    const is_known = binary.length > 0 || named.some((each) => each.is_program);
    // A large directory next to a recognized program is assumed to hold data.
    const cut = named.find((each) => each.is_truncated && (each.is_program || !is_known));
    const note = cut === undefined ? (is_known ? undefined : NO_FILE) : tooMuch(cut);
    const version_without = await this.#sum(shown, files);
    const lock_files: string[] = [];
    const digest = await this.#dependencies(words, named, (path) => lock_files.push(path));
    const locks = await Promise.all(lock_files.map((path) => filesAt(path).catch(() => [])));
    const latest_file = latestOf([...files, ...locks.flat()]);
    const version =
      digest === ''
        ? version_without
        : createHash('sha256').update(`${version_without} ${digest}`).digest('hex').slice(0, DIGITS);
    return {
      version,
      dependencies: { digest, version_without },
      latest_file,
      ...(note !== undefined && { note }),
    };
  }

  async #dependencies(
    words: readonly string[],
    named: readonly ArgumentFiles[],
    onLockFile: (path: string) => void,
  ): Promise<string> {
    const programs = named.filter(({ is_program }) => is_program);
    const interpreters = words
      .filter((word) => isInterpreter(basename(word)))
      .map((word) => findProgram(word.includes('/') ? resolve(this.#cwd, word) : word, this.#options));
    return dependencyDigest({
      onLockFile,
      files: programs.flatMap(({ files }) => files.map(({ name }) => name)),
      directories: programs.map(({ path, word }) => (word === '' ? path : dirname(path))),
      cwd: await realpath(this.#cwd).catch(() => this.#cwd),
      executables: (await Promise.all(interpreters)).flatMap((found) =>
        typeof found === 'string' ? [] : found,
      ),
    });
  }

  /** Returns the versions of the bundled applications, by file path. */
  async #own(): Promise<ReadonlyMap<string | undefined, string>> {
    const { ownCommands, ownVersions = {} } = this.#options;
    const known = Object.entries(ownVersions).map(async ([name, version]) => {
      const file = ownCommands[name]?.at(-1) ?? '';
      return [await realpath(file).catch(() => file), version] as const;
    });
    return new Map(await Promise.all(known));
  }

  /**
   * Returns the file of the first word that is a program and not a launcher; undefined if there is none or
   * `isWanted` rejects it.
   */
  async #programOf(
    words: readonly string[],
    isWanted: (name: string) => boolean,
  ): Promise<string | undefined> {
    for (const word of words) {
      const name = basename(word);
      if (LAUNCHERS.has(name) || SHELL.test(name) || word.startsWith('-')) continue;
      const found = await findProgram(word.includes('/') ? resolve(this.#cwd, word) : word, this.#options);
      if (typeof found === 'string') continue;
      return isWanted(name) ? realpath(found.at(-1) ?? '').catch(() => undefined) : undefined;
    }
    return undefined;
  }

  /**
   * Adds the files that a word refers to to `named`. Returns the part of the word that contributes to the
   * version.
   */
  async #read(word: string, named: ArgumentFiles[]): Promise<string> {
    const path = word
      .replace(
        /\$(?:\{(\w+)\}|(\w+))/g,
        (_, braced: string | undefined, bare: string) => this.#options.env[braced ?? bare] ?? '',
      )
      .replace(/^~(?=\/)/, this.#options.env['HOME'] ?? '~')
      // A Java class path uses a trailing asterisk for all archives in a directory.
      .replace(/\/\*$/, '');
    const found = path === '' ? undefined : await filesOfArgument(resolve(this.#cwd, path), this.#cwd);
    if (found !== undefined) {
      named.push(found);
      return found.word;
    }
    // Handles `--rules=rules.json`, `PYTHONPATH=lib` and class paths.
    const [, before = '', sign = '', after = ''] = /^([^=:,]*)([=:,])(.*)$/s.exec(word) ?? [];
    if (sign !== '') return `${await this.#read(before, named)}${sign}${await this.#read(after, named)}`;
    return isAbsolute(word) && !word.startsWith('//') ? basename(word) : word;
  }

  async #sum(words: readonly string[], files: readonly ProgramFile[]): Promise<string> {
    const known = new Map<string, Digest>();
    const sum = createHash('sha256').update(JSON.stringify(words));
    for (const { name, path, stats } of files) {
      const { dev, ino, size, mtimeNs, ctimeNs } = stats;
      const stamp = [dev, ino, size, mtimeNs, ctimeNs].join(' ');
      const before = this.#known.get(path);
      const is_settled = Date.now() - Number(stats.ctimeMs) > SETTLED_MS;
      const digest = before?.stamp === stamp ? before.digest : await digestOf(path, Number(size));
      // The digest of an unreadable file is empty. The error may end without a change of the stamp.
      if (is_settled && digest !== '') known.set(path, { stamp, digest });
      sum.update(JSON.stringify([name, digest]));
    }
    this.#known = known;
    return sum.digest('hex').slice(0, DIGITS);
  }
}

const VERSION_ADVICE = 'set --app-version for each version of the program';

const NO_FILE = `--app does not refer to a program file, so a new version cannot be detected; ${VERSION_ADVICE}`;

function tooMuch({ path }: ArgumentFiles): string {
  return (
    `--app: too many files near ${printable(path)} to scan for ` +
    `changes; ${VERSION_ADVICE}, or move it to its own directory`
  );
}

/** Splits a command into words, including the script passed to a shell with `-c`. */
function wordsOf(command: string): string[] {
  const words = splitWords(command);
  return words.flatMap((word, i) => {
    const is_line =
      /^-[a-z]*c$/.test(words[i - 1] ?? '') && words.slice(0, i).some((one) => SHELL.test(basename(one)));
    return is_line ? wordsOfLine(word) : [word];
  });
}

function wordsOfLine(line: string): string[] {
  try {
    return splitWords(line).flatMap((word) => word.split(/([;&|()<>]+)/).filter((part) => part !== ''));
  } catch {
    // The shell reports the syntax error.
    return [line];
  }
}

function latestOf(files: readonly ProgramFile[]): AppVersion['latest_file'] {
  const changes = files.map(({ name, stats }) => ({ name, changed_ms: Number(stats.ctimeMs) }));
  return changes.sort((a, b) => b.changed_ms - a.changed_ms)[0];
}

async function filesAt(path: string | undefined): Promise<readonly ProgramFile[]> {
  return path === undefined
    ? []
    : [{ name: basename(path), path, stats: await stat(path, { bigint: true }) }];
}

/** Returns a digest of the file's contents. For an unreadable file it is empty, so only the name counts. */
async function digestOf(path: string, size: number): Promise<string> {
  const half = MAX_READ_BYTES / 2;
  const parts =
    size <= MAX_READ_BYTES
      ? [[0, size]]
      : [
          [0, half],
          [size - half, size],
        ];
  const file = await open(path).catch(() => undefined);
  if (file === undefined) return '';
  const sum = createHash('sha256').update(String(size));
  try {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size));
    for (const [from = 0, to = 0] of parts) {
      for (let at = from; at < to;) {
        const length = await readFully(file.fd, chunk.subarray(0, to - at), at);
        // The file has shrunk. The next scan computes a different version.
        if (length === 0) break;
        sum.update(chunk.subarray(0, length));
        at += length;
      }
    }
    return sum.digest('base64');
  } catch {
    return '';
  } finally {
    await file.close();
  }
}
