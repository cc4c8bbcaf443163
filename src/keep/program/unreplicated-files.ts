/**
 * Warns about data of the running program that is not replicated: other files below the databases' directories and
 * open databases elsewhere, or files outside the directory of `--keep DIR`. A file counts only if it was written
 * since the program started.
 *
 * The search is advisory, and never withholds a response or changes a file. One scan runs at a time, its size is
 * bounded, and a slow scan postpones the next. A warning that is still listed is not logged again.
 */
import { type Dirent } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { describeError } from '../../common/errors.js';
import { isAccessible } from '../../common/path-errors.js';
import type { Log } from '../../common/logging.js';
import { isWithin } from '../fs/paths.js';
import { tryResolveLinks } from '../sqlite/paths.js';
import {
  filesOpenForWriting,
  isRedirectedOutput,
  isTransient,
  lastWriteOf,
  projectDirectory,
  statOf,
  withoutParentsOf,
} from './outside-files.js';

/** The minimum interval between scans, and the ratio of that interval to the duration of a scan. */
const SCAN_MS = 5_000;
const IDLE_RATIO = 200;

/** A scan stops after this many files and directories. */
const MAX_ENTRIES = 20_000;

const MAX_WARNINGS = 10;

/** A program that has not created its database by this time probably uses another path. */
const NO_DATABASE_MS = 15_000;

const GIB = 2 ** 30;

/** A database of this size takes long to rebuild after a reboot. */
const LARGE_BYTES = 4 * GIB;

/** Directories of code and caches, which any machine can recreate. */
const IGNORED = new Set(['__pycache__', 'node_modules']);

/** The suffixes of the files that SQLite and paxosd put next to a database. */
const OWN_SUFFIX = /^(\.held|\.paxosd|(\.discarded|\.before-\d+)?(-wal|-shm|-journal)?)$/;

export interface UnreplicatedFilesOptions {
  readonly run: string;
  /** The `--keep-ignore` files, as absolute paths. */
  readonly ignored?: readonly string[];
  /** The databases as absolute paths, and as the user named them. */
  readonly files: readonly string[];
  readonly names: readonly string[];
  /** The directory of this node's replica, which is inside its data directory. */
  readonly replica_dir: string;
  /** Returns the program's processes, the oldest first. */
  readonly pids: () => readonly number[];
  readonly log: Log;
}

interface Database {
  readonly file: string;
  readonly name: string;
}

export class UnreplicatedFiles {
  readonly #options: UnreplicatedFilesOptions;
  #databases: readonly Database[] = [];
  #directory: string | undefined;
  /** The replicated and ignored files, as named and with links resolved. */
  #own: readonly string[] = [];
  /** The current warnings, by subject. */
  readonly #warnings = new Map<string, string>();
  /** The files that were found to be redirected output, which a shell has opened and not the program. */
  readonly #outputs = new Set<string>();
  #started_ms = 0;
  #timer: NodeJS.Timeout | undefined;
  #next_scan_ms = 0;

  constructor(options: UnreplicatedFilesOptions) {
    this.#options = options;
  }

  get lines(): readonly string[] {
    return [...this.#warnings.values()];
  }

  /** `is_first`: this is the first start of the program in this cluster. `directory`: `--keep DIR`. */
  started(is_first: boolean, directory?: string): void {
    const { run, files, ignored = [], names, log } = this.#options;
    this.ended();
    // A migration has replicated the files that were reported until now.
    if (directory !== undefined && this.#directory === undefined) this.#warnings.clear();
    this.#directory = directory && tryResolveLinks(directory);
    // With `--keep DIR`, a pattern such as `/var` refers to the top of the directory.
    const excluded = directory === undefined ? ignored : withoutParentsOf([directory], ignored);
    this.#own = [...files, ...excluded].flatMap((file) => [file, tryResolveLinks(file)]);
    this.#databases = (directory === undefined ? files : []).map((file, i) => ({
      file,
      name: names[i] ?? file,
    }));
    if (is_first && this.#started_ms === 0) {
      log('info', 'keep-calls', `email and other outbound calls of ${run} do not wait for replication`);
    }
    // Files that the first start creates count, although the program is restarted afterwards.
    if (!is_first || this.#started_ms === 0) this.#started_ms = Date.now();
    this.#timer = setInterval(() => void this.poll(Date.now()), SCAN_MS).unref();
  }

  ended(): void {
    clearInterval(this.#timer);
  }

  async poll(now_ms: number): Promise<void> {
    for (const database of this.#databases) {
      this.#checkExists(database, now_ms);
      this.#checkSize(database);
    }
    if (now_ms < this.#next_scan_ms) return;
    const start_ms = performance.now();
    this.#next_scan_ms = Infinity;
    try {
      await this.#scanAll();
      this.#warnings.delete('error');
    } catch (error) {
      this.#warn('error', `cannot search for unreplicated files: ${describeError(error)}`);
    }
    const idle_ms = (performance.now() - start_ms) * IDLE_RATIO;
    this.#next_scan_ms = idle_ms > SCAN_MS ? now_ms + idle_ms : 0;
  }

  async #scanAll(): Promise<void> {
    const roots = new Map(this.#databases.map(({ file, name }) => [dirname(file), dirname(name)]));
    const pids = this.#options.pids();
    const project = this.#directory && projectDirectory(pids[0], this.#directory);
    if (project !== undefined) roots.set(project, project);
    for (const [root, named] of roots) await this.#scan(root, named);
    await this.#scanOpen(pids, [...roots.keys()].map(tryResolveLinks));
  }

  /** Searches the open files outside `roots`. With `--keep FILE`, only databases count. */
  async #scanOpen(pids: readonly number[], roots: readonly string[]): Promise<void> {
    for (const file of await filesOpenForWriting(pids, this.#directory === undefined ? 'databases' : 'all')) {
      if (this.#isOwn(file) || roots.some((root) => isWithin(file, root))) continue;
      if (lastWriteOf(file) > this.#started_ms && this.#warnings.size < MAX_WARNINGS) {
        this.#warnFile(file, file, file);
      }
    }
  }

  #warnFile(subject: string, path: string, name: string): void {
    if (this.#warnings.has(subject) || this.#outputs.has(path)) return;
    if (isRedirectedOutput(path)) {
      this.#outputs.add(path);
      return;
    }
    const remedy = this.#directory ? `. Move it into ${this.#directory}, or add it to --keep-ignore` : '';
    this.#warn(subject, `${name} is not replicated: after a failover it is missing or outdated${remedy}`);
  }

  #warn(subject: string, text: string): void {
    if (this.#warnings.has(subject)) return;
    this.#warnings.set(subject, text);
    this.#options.log('warn', 'keep-not', text);
  }

  #checkExists({ file, name }: Database, now_ms: number): void {
    if ((statOf(file)?.size ?? 0) > 0) this.#warnings.delete(file);
    else if (now_ms - this.#started_ms >= NO_DATABASE_MS) {
      this.#warn(
        file,
        `${this.#options.run} has not created a database at ${name}. Check that --keep names the file that it opens`,
      );
    }
  }

  #checkSize({ file, name }: Database): void {
    const bytes = statOf(file)?.size ?? 0;
    if (bytes < LARGE_BYTES) return;
    this.#warn(
      `${file} is large`,
      `${name} is ${(bytes / GIB).toFixed(1)} GiB: after a reboot a node rebuilds its replica, which takes seconds for each GiB`,
    );
  }

  /**
   * Searches breadth first, and names one modified file for each entry of `root`. `named` is `root` as the
   * user wrote it.
   */
  async #scan(root: string, named: string): Promise<void> {
    const directories = [root];
    let count = 0;
    for (const directory of directories) {
      const entries = await readdir(directory, { withFileTypes: true }).catch((): Dirent[] => []);
      // The data directory of a node on this machine.
      if (directory !== root && entries.some(({ name }) => name === 'identity.json')) continue;
      for (const entry of entries) {
        const path = join(directory, entry.name);
        const subject = join(root, relative(root, path).split('/')[0] ?? '');
        if (this.#warnings.has(subject) || IGNORED.has(entry.name) || this.#isOwn(path)) continue;
        if (this.#warnings.size >= MAX_WARNINGS) {
          this.#warn('more', 'further files may be unreplicated; only the first ones are listed');
          return;
        }
        count++;
        if (count > MAX_ENTRIES) {
          this.#warn(
            root,
            `${named} has more than ${MAX_ENTRIES} files, so the list of unreplicated files may be incomplete`,
          );
          return;
        }
        if (entry.isDirectory()) {
          directories.push(path);
          continue;
        }
        const stats = await lstat(path).catch(() => undefined);
        if ((stats?.mtimeMs ?? 0) > this.#started_ms) {
          this.#warnFile(subject, path, join(named, relative(root, path)));
        }
      }
    }
  }

  #isOwn(path: string): boolean {
    if (path === dirname(resolve(this.#options.replica_dir))) return true;
    const directory = this.#directory;
    if (directory !== undefined) {
      // Another node on this machine may replicate a directory next to this one.
      const is_other = path.endsWith('.paxosd') || isAccessible(`${path}.paxosd`);
      if (is_other || isWithin(path, directory) || isTransient(path)) return true;
    }
    return this.#own.some(
      (file) => isWithin(path, file) || (path.startsWith(file) && OWN_SUFFIX.test(path.slice(file.length))),
    );
  }
}
