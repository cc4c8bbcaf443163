import { createHash } from 'node:crypto';
import { open, realpath, stat } from 'node:fs/promises';
import { basename, isAbsolute, resolve } from 'node:path';
import { printable } from '../../../common/logging.js';
import { findProgram, type CommandOptions } from '../../../process/app-command.js';
import {
  isInterpreter,
  namedBy,
  SHELL,
  type Named,
  type ProgramFile,
} from '../../../process/program-files.js';
import { splitWords } from '../../../process/shell-words.js';

/** Few enough to be typed and compared by people, and enough for the versions that one cluster ever sees. */
const DIGITS = 8;

/** Of a longer file only its beginning and its end are read, half of it each: archives list there what they hold. */
const MAX_READ_BYTES = 64 * 1024 * 1024;

/** Read at a time: the checksum of so much keeps the node busy for less than a millisecond. */
const CHUNK_BYTES = 256 * 1024;

/** The system's clock for files is no finer than this: what was changed within it may change again unnoticed. */
const SETTLED_MS = 2_000;

/** Words that run the program behind them, or that a shell understands itself. */
const LAUNCHERS = new Set(
  (
    'sudo doas runuser setpriv su gosu su-exec env exec command nice ionice chrt taskset numactl prlimit timeout time ' +
    'stdbuf setsid nohup chroot systemd-run tini dumb-init catatonit s6-setuidgid chpst unshare bwrap cd ulimit umask ' +
    'export set'
  ).split(' '),
);

/** Those that build a program, or find it, by rules of their own. */
const BUILDERS = new Set(
  'npx npm pnpm yarn uv uvx poetry pipenv pdm conda bundle make just docker podman'.split(' '),
);

/** The versions of the programs that come with paxosd. One changes when its program answers anything otherwise. */
export const OWN_VERSIONS = { kvapp: 'kvapp-1', printapp: 'printapp-1' };

/** What tells the program of a command from others. */
export interface AppVersion {
  readonly version: string;
  /** What it doesn't take into account, and what to do; absent: it tells programs apart. */
  readonly note?: string;
}

interface Digest {
  readonly stamp: string;
  readonly digest: string;
}

/**
 * Names the version of the program that a command runs: the same for the same command and the same files on every machine. Files
 * that haven't changed since it was asked last are not read again.
 */
export class AppVersions {
  readonly #options: CommandOptions;
  readonly #cwd: string;
  #known: ReadonlyMap<string, Digest> = new Map();

  /** `cwd`: where the command is run. */
  constructor(options: CommandOptions, cwd = process.cwd()) {
    this.#options = options;
    this.#cwd = cwd;
  }

  async find(): Promise<AppVersion> {
    const words = wordsOf(this.#options.command);
    const own = await this.#own();
    const ours = own.get(await this.#programOf(words, () => true));
    if (ours !== undefined) return { version: ours };
    const named: Named[] = [];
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
    // A large folder beside a known program holds its data.
    const cut = named.find((each) => each.is_cut && (each.is_program || !is_known));
    const note = cut === undefined ? (is_known ? undefined : NO_FILE) : tooMuch(cut);
    return { version: await this.#sum(shown, files), ...(note !== undefined && { note }) };
  }

  /** The versions of programs that come with paxosd, by the files that hold them. */
  async #own(): Promise<ReadonlyMap<string | undefined, string>> {
    const { ownCommands, ownVersions = {} } = this.#options;
    const known = Object.entries(ownVersions).map(async ([name, version]) => {
      const file = ownCommands[name]?.at(-1) ?? '';
      return [await realpath(file).catch(() => file), version] as const;
    });
    return new Map(await Promise.all(known));
  }

  /** The file of the first word that is a program and runs no other one; undefined: there is none, or it isn't wanted. */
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

  /** Adds what a word names to `named`, and gives back what of the word itself counts. */
  async #read(word: string, named: Named[]): Promise<string> {
    const path = word
      .replace(
        /\$(?:\{(\w+)\}|(\w+))/g,
        (_, braced: string | undefined, bare: string) => this.#options.env[braced ?? bare] ?? '',
      )
      .replace(/^~(?=\/)/, this.#options.env['HOME'] ?? '~')
      // As a class path names all archives of a folder.
      .replace(/\/\*$/, '');
    const found = path === '' ? undefined : await namedBy(resolve(this.#cwd, path), this.#cwd);
    if (found !== undefined) {
      named.push(found);
      return found.word;
    }
    // `--rules=rules.json`, `PYTHONPATH=lib`, and a class path.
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
      const isSettled = Date.now() - Number(stats.ctimeMs) > SETTLED_MS;
      const digest = before?.stamp === stamp ? before.digest : await digestOf(path, Number(size));
      if (isSettled) known.set(path, { stamp, digest });
      sum.update(JSON.stringify([name, digest]));
    }
    this.#known = known;
    return sum.digest('hex').slice(0, DIGITS);
  }
}

const VERSION_ADVICE = 'name each version of the program with --app-version';

const NO_FILE = `--app names no file of the program, so a new version of it can't be told from the one before: ${VERSION_ADVICE}`;

function tooMuch({ path }: Named): string {
  return `--app: there is too much around ${printable(path)} to look for changes in all of it: ${VERSION_ADVICE}, or give it a folder of its own`;
}

/** The words of a command, and in the place of a line for a shell its words. */
function wordsOf(command: string): string[] {
  const words = splitWords(command);
  return words.flatMap((word, i) => {
    const isLine =
      /^-[a-z]*c$/.test(words[i - 1] ?? '') && words.slice(0, i).some((one) => SHELL.test(basename(one)));
    return isLine ? wordsOfLine(word) : [word];
  });
}

function wordsOfLine(line: string): string[] {
  try {
    return splitWords(line).flatMap((word) => word.split(/([;&|()<>]+)/).filter((part) => part !== ''));
  } catch {
    // The shell will say what it thinks of that.
    return [line];
  }
}

async function filesAt(path: string | undefined): Promise<readonly ProgramFile[]> {
  return path === undefined
    ? []
    : [{ name: basename(path), path, stats: await stat(path, { bigint: true }) }];
}

/** A digest of what a file holds. One that can't be read counts by its name. */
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
        const { bytesRead } = await file.read(chunk, 0, Math.min(chunk.length, to - at), at);
        // It is shorter by now: whoever asks next will see another one.
        if (bytesRead === 0) break;
        sum.update(chunk.subarray(0, bytesRead));
        at += bytesRead;
      }
    }
    return sum.digest('base64');
  } catch {
    return '';
  } finally {
    await file.close();
  }
}
