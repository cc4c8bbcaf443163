/**
 * Warns about data of the running program that is not replicated: other files below the databases'
 * directories and open databases elsewhere, or files outside the directory of `--keep DIR`. A file counts
 * only if it was written since the program started.
 *
 * The search is advisory, and never withholds a response or changes a file. One scan runs at a time, its size
 * is bounded, and a slow scan postpones the next. Directories are searched only after a start or a response,
 * so an idle node does not walk them. A warning lasts while its file exists, and is logged once.
 */
import { type Dirent } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { IMPORT_GUIDE, type UnreplicatedPaths } from '../../../cluster/program/program-status.js';
import { describeError } from '../../../common/errors.js';
import { isAccessible } from '../../../common/path-errors.js';
import type { Log } from '../../../common/logging.js';
import { describeProcesses } from '../../../process/processes.js';
import { isWithin } from '../../fs/paths.js';
import { NODE_LOCK } from '../../fs/state-directory.js';
import { tryResolveLinks } from '../../sqlite/paths.js';
import { forStatus } from '../../common/for-status.js';
import { isLocked } from '../locks/marker.js';
import {
  databaseOf,
  filesOpenForWriting,
  isRedirectedOutput,
  isTransient,
  lastWriteOf,
  programDirectories,
  statOf,
  withoutParentsOf,
} from './outside-files.js';
import { isNodeEntry, ownDirectoryOf } from './own-directory.js';
import { belongsToDatabase, isStatePath, outerStatePath } from '../../common/reserved-names.js';
import { DIRECTORY_MARKER } from '../../fs/directory-marker.js';

/** The minimum interval between scans, and the ratio of that interval to the duration of a scan. */
const SCAN_MS = 5_000;
const IDLE_RATIO = 200;

/** The ratio while the replicated directory is empty, when all of the program's data may be elsewhere. */
const EMPTY_IDLE_RATIO = 20;

/** A scan stops after this many files and directories. */
const MAX_ENTRIES = 20_000;

/** Databases have their own limit, so that other files cannot hide them. */
const MAX_LISTED = { files: 10, databases: 5 };

/** A program that has not created its database by this time probably uses another path. */
const NO_DATABASE_MS = 15_000;

const GIB = 2 ** 30;

/** A database of this size takes long to rebuild after a reboot. */
const LARGE_BYTES = 4 * GIB;

/** Directories of code and caches, which any machine can recreate. */
const IGNORED = new Set(['__pycache__', 'node_modules']);

export interface UnreplicatedFilesOptions {
  readonly run: string;
  /** The `--keep-ignore` files, as absolute paths. */
  readonly ignored?: readonly string[];
  /** The databases as absolute paths, and as the user named them. */
  readonly files: readonly string[];
  readonly names: readonly string[];
  /** The directory of this node's replica, which is inside its data directory. */
  readonly replica_dir: string;
  readonly is_shared?: boolean;
  /** Returns the program's processes, the oldest first. */
  readonly pids: () => readonly number[];
  /** Returns the number of responses so far. */
  readonly responses: () => number;
  /** Whether the replicated files contain no data. */
  readonly isEmpty: () => boolean;
  readonly log: Log;
}

/** An absolute path, and its spelling in messages. */
interface NamedPath {
  readonly file: string;
  readonly name: string;
}

interface Finding extends NamedPath {
  readonly kind: keyof UnreplicatedPaths;
  /** The directory in which it was found; undefined for an open file elsewhere. */
  readonly root: string | undefined;
}

export class UnreplicatedFiles {
  readonly #options: UnreplicatedFilesOptions;
  #databases: readonly NamedPath[] = [];
  #directory: string | undefined;
  /** The node's own directory, if it is inside `#directory`. */
  #hidden: string | undefined;
  #former: string | undefined;
  /** The replicated and ignored files, as named and with links resolved. */
  #own: readonly string[] = [];
  /** The current warnings, by subject. */
  readonly #warnings = new Map<string, string>();
  /** The files of the warnings that name one, by the same subjects. */
  readonly #findings = new Map<string, Finding>();
  /** The number of responses before the last search of the directories; undefined after a start. */
  #scanned_responses: number | undefined;
  /** The files that were found to be redirected output, which a shell has opened and not the program. */
  readonly #outputs = new Set<string>();
  /** The processes whose open files the last scan could not read. */
  #hidden_pids: readonly number[] = [];
  #is_empty = false;
  #started_ms = 0;
  #timer: NodeJS.Timeout | undefined;
  #next_scan_ms = 0;

  constructor(options: UnreplicatedFilesOptions) {
    this.#options = options;
  }

  get lines(): readonly string[] {
    return [...this.#warnings.values()];
  }

  get paths(): UnreplicatedPaths | undefined {
    if (this.#findings.size === 0) return undefined;
    return { databases: this.#namesOf('databases'), files: this.#namesOf('files') };
  }

  #namesOf(kind: Finding['kind']): string[] {
    return [...this.#findings.values()].filter((one) => one.kind === kind).map(({ name }) => name);
  }

  /**
   * `is_first`: this is the first start of the program in this cluster. `directory`: `--keep DIR`. `former`: the
   * path from which that was moved.
   */
  started(is_first: boolean, directory?: string, former?: string): void {
    const { run, files, ignored = [], names, log } = this.#options;
    this.ended();
    // A migration has replicated the files that were reported until now.
    if (directory !== undefined && this.#directory === undefined) {
      this.#warnings.clear();
      this.#findings.clear();
    }
    this.#scanned_responses = undefined;
    this.#directory = directory && tryResolveLinks(directory);
    this.#former = former;
    const own = forStatus(() => ownDirectoryOf(this.#options), '/');
    this.#hidden = this.#directory !== undefined && isWithin(own, this.#directory) ? own : undefined;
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
    const idle_ms = (performance.now() - start_ms) * (this.#is_empty ? EMPTY_IDLE_RATIO : IDLE_RATIO);
    this.#next_scan_ms = idle_ms > SCAN_MS ? now_ms + idle_ms : 0;
  }

  async #scanAll(): Promise<void> {
    const pids = this.#options.pids();
    const responses = this.#options.responses();
    const has_first_data = this.#is_empty && this.#findings.size > 0 && !this.#options.isEmpty();
    if (responses !== this.#scanned_responses || has_first_data) {
      await this.#scanDirectories(pids[0]);
      this.#scanned_responses = responses;
    }
    await this.#scanOpen(pids);
    this.#forget(({ file }) => !isAccessible(file));
  }

  async #scanDirectories(pid: number | undefined): Promise<void> {
    const roots = new Map(this.#databases.map(({ file, name }) => [dirname(file), dirname(name)]));
    if (this.#directory !== undefined) {
      const was_empty = this.#is_empty;
      this.#is_empty = this.#options.isEmpty();
      for (const root of programDirectories(pid, this.#directory, this.#is_empty)) roots.set(root, root);
      const former = this.#former && tryResolveLinks(this.#former);
      // A link at the former path may lead to the replicated files.
      if (former !== undefined && !isWithin(former, this.#directory)) roots.set(former, former);
      if (this.#hidden !== undefined) roots.set(this.#hidden, this.#hidden);
      // The program uses the directory after all, so the results of the wider search may belong to other
      // processes.
      if (was_empty && !this.#is_empty) this.#forget(({ root }) => root !== undefined && !roots.has(root));
    }
    for (const [root, named] of roots) await this.#scan(root, named);
  }

  /** Searches the open files. With `--keep FILE`, only databases count. */
  async #scanOpen(pids: readonly number[]): Promise<void> {
    const kind = this.#directory === undefined ? 'databases' : 'all';
    const { files, hidden } = await filesOpenForWriting(pids, kind);
    this.#noteHidden(hidden);
    for (const file of files) {
      if (this.#findings.has(file) || this.#isOwn(file)) continue;
      if (lastWriteOf(file) > this.#started_ms) this.#noteWritten(file, file);
    }
  }

  /** A process that switches users is hidden until its `exec`, so it counts only in its second scan. */
  #noteHidden(pids: readonly number[]): void {
    const lasting = pids.filter((pid) => this.#hidden_pids.includes(pid));
    this.#hidden_pids = pids;
    if (pids.length === 0) this.#warnings.delete('hidden');
    if (lasting.length === 0) return;
    const text =
      `cannot check whether ${this.#options.run} writes unreplicated files: the node may not read the open ` +
      `files of ${describeProcesses(lasting.slice(0, 1))} in /proc. Give the node CAP_SYS_PTRACE, or check the data after a switchover`;
    this.#warn('hidden', text);
  }

  #forget(isObsolete: (finding: Finding) => boolean): void {
    for (const [subject, finding] of this.#findings) {
      if (!isObsolete(finding)) continue;
      this.#findings.delete(subject);
      this.#warnings.delete(subject);
      this.#warnings.delete('more');
    }
  }

  #noteWritten(subject: string, path: string, root?: NamedPath): void {
    const database = databaseOf(path);
    // A reader also changes the files next to a database.
    if (database !== undefined && lastWriteOf(database) <= this.#started_ms) return;
    if (database === undefined && this.#findings.has(subject)) return;
    const file = tryResolveLinks(database ?? path);
    // A link may lead to a replicated file, or nowhere.
    if (this.#isOwn(file) || !isAccessible(file)) return;
    const kind = database === undefined ? 'files' : 'databases';
    const is_listed = [...this.#findings.values()].some((one) => one.file === file && one.kind === kind);
    if (is_listed || this.#outputs.has(file)) return;
    const name = root === undefined ? file : join(root.name, relative(root.file, database ?? path));
    this.#list(subject, { file, name, kind, root: root?.file });
  }

  #list(subject: string, finding: Finding): void {
    const { file, name, kind } = finding;
    if (this.#namesOf(kind).length >= MAX_LISTED[kind]) {
      this.#warn('more', 'further files may be unreplicated; only the first ones are listed');
      return;
    }
    if (isRedirectedOutput(file)) {
      this.#outputs.add(file);
      return;
    }
    this.#findings.set(subject, finding);
    this.#warnings.delete(subject);
    const is_hidden = this.#hidden !== undefined && isWithin(file, this.#hidden);
    const cause = is_hidden ? ', because it is in --data-dir' : '';
    const remedy = this.#directory
      ? `. If the program needs it, see ${IMPORT_GUIDE}; otherwise add it to --keep-ignore`
      : '';
    this.#warn(
      subject,
      `${name} is not replicated${cause}: after a failover it is missing or outdated${remedy}`,
    );
  }

  #warn(subject: string, text: string): void {
    if (this.#warnings.has(subject)) return;
    this.#warnings.set(subject, text);
    this.#options.log('warn', 'keep-not', text);
  }

  #checkExists({ file, name }: NamedPath, now_ms: number): void {
    if ((statOf(file)?.size ?? 0) > 0) this.#warnings.delete(file);
    else if (now_ms - this.#started_ms >= NO_DATABASE_MS) {
      this.#warn(
        file,
        `${this.#options.run} has not created a database at ${name}. Check that --keep names the file that it opens`,
      );
    }
  }

  #checkSize({ file, name }: NamedPath): void {
    const bytes = statOf(file)?.size ?? 0;
    if (bytes < LARGE_BYTES) return;
    this.#warn(
      `${file} is large`,
      `${name} is ${(bytes / GIB).toFixed(1)} GiB: after a reboot a node rebuilds its replica, which takes seconds for each GiB`,
    );
  }

  /**
   * Searches breadth first, and names one modified file for each entry of `root`, a database if there is one.
   * `named` is `root` as the user wrote it.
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
        if (
          this.#findings.get(subject)?.kind === 'databases' ||
          IGNORED.has(entry.name) ||
          this.#isOwn(path)
        ) {
          continue;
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
          this.#noteWritten(subject, path, { file: root, name: named });
        }
      }
    }
  }

  /**
   * Another node on this machine may replicate a directory next to this one. A state directory that is no
   * longer in use is no evidence of that, because it also remains when `--keep` is changed to a wrong path.
   */
  #belongsToOtherNode(path: string): boolean {
    const state_path = outerStatePath(path);
    if (isStatePath(path)) return true;
    if (!isAccessible(state_path)) return false;
    const is_outdated = (statOf(join(state_path, DIRECTORY_MARKER))?.mtimeMs ?? Infinity) < this.#started_ms;
    if (!is_outdated || statOf(path)?.isDirectory() !== true) return true;
    return forStatus(() => isLocked(join(state_path, NODE_LOCK)), true);
  }

  #isOwn(path: string): boolean {
    if (path === dirname(resolve(this.#options.replica_dir))) return true;
    const directory = this.#directory;
    if (this.#hidden !== undefined && isWithin(path, this.#hidden)) {
      const [entry = ''] = relative(this.#hidden, path).split('/');
      if (isNodeEntry(entry) || isTransient(path)) return true;
    } else if (directory !== undefined) {
      if (isWithin(path, directory) || isTransient(path) || this.#belongsToOtherNode(path)) return true;
    }
    return this.#own.some((file) => isWithin(path, file) || belongsToDatabase(file, path));
  }
}
