/**
 * Finds data of the running program that is not replicated: files outside the directory of `--keep`. A file counts
 * only if it was written since the program started.
 *
 * Linux does not record which process has changed a file, so a finding may be a copy or newly deployed code,
 * and is then only reported. `findData` names one that is evidently the program's data, on which `SoleCopy` acts.
 *
 * The search never changes a file. One scan runs at a time, and its size is bounded. A slow walk of the
 * directories postpones the next. They are walked only after a start or a response, so an idle node does not
 * walk them. A warning lasts while its file exists, and is logged once.
 */
import { type Dirent } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { IMPORT_GUIDE, type UnreplicatedPaths } from '../../../cluster/program/program-status.js';
import { describeError } from '../../../common/errors.js';
import { isAccessible } from '../../../common/path-errors.js';
import type { Log } from '../../../common/logging.js';
import { describeProcesses, openFilesOf, processesWithOpen } from '../../../process/processes.js';
import { isWithin } from '../../fs/paths.js';
import { NODE_LOCK } from '../../fs/state-directory.js';
import { tryResolveLinks } from '../../sqlite/paths.js';
import { forStatus } from '../../common/for-status.js';
import { isLocked } from '../locks/marker.js';
import {
  databaseOf,
  filesOpenForWriting,
  isEmptyFile,
  isRedirectedOutput,
  isTransient,
  lastWriteOf,
  linkedDirectories,
  programDirectories,
  statOf,
  withoutParentsOf,
} from './outside-files.js';
import { WriteHistory } from './write-history.js';
import { isNodeEntry, ownDirectoryOf } from './own-directory.js';
import { belongsToDatabase, isStatePath, outerStatePath } from '../../common/reserved-names.js';
import { DIRECTORY_MARKER } from '../../fs/directory-marker.js';

/** The minimum interval between scans, and the ratio of that interval to the duration of a scan. */
const SCAN_MS = 5_000;
const IDLE_RATIO = 200;

/** The ratio while the replicated directory is empty, when all of the program's data may be elsewhere. */
const EMPTY_IDLE_RATIO = 20;

/** A program that writes a copy of a database closes it within this time after the commit. */
const CLOSE_MS = 30_000;

/** A scan stops after this many files and directories. */
const MAX_ENTRIES = 20_000;

/** Databases have their own limit, so that other files cannot hide them. */
const MAX_LISTED = { files: 10, databases: 5 };

/** Directories of code and caches, which any machine can recreate. */
const IGNORED = new Set(['__pycache__', 'node_modules']);

export interface UnreplicatedFilesOptions {
  readonly run: string;
  /** The absolute path of `--keep`. */
  readonly directory: string;
  /** The `--keep-ignore` files, as absolute paths. */
  readonly ignored?: readonly string[];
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

interface Finding {
  /** Its path with the links resolved, and its spelling in messages. */
  readonly file: string;
  readonly name: string;
  readonly kind: keyof UnreplicatedPaths;
  /** The directory in which it was found; undefined for an open file elsewhere. */
  readonly root: string | undefined;
  /** Undefined unless it is a database. */
  readonly history: WriteHistory | undefined;
}

/** A file outside the replicated directory that has data of the program. */
export interface OutsideData {
  readonly file: string;
  /** Whether it is a database that the program evidently uses. Otherwise it counts while nothing is replicated. */
  readonly is_in_use: boolean;
}

export class UnreplicatedFiles {
  readonly #options: UnreplicatedFilesOptions;
  /** `options.directory` with the links resolved, as of the last start of the program. */
  #directory: string;
  /** The node's own directory, if it is inside `#directory`. */
  #hidden: string | undefined;
  #former: string | undefined;
  /** The ignored files, as named and with links resolved. */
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
  /** The findings that are evidently the program's data. */
  readonly #in_use = new Set<string>();
  /** When a scan first saw each file that the program has open for writing. */
  #open_since_ms = new Map<string, number>();
  #is_running = false;
  /** The databases that the program had open for writing before its first response, and has not yet written. */
  #unwritten: readonly string[] = [];
  /** Whether `search` has completed since the program started. */
  #has_searched = false;
  #scanning: Promise<void> = Promise.resolve();
  #is_empty = false;
  #started_ms = 0;
  #timer: NodeJS.Timeout | undefined;
  #next_scan_ms = 0;

  constructor(options: UnreplicatedFilesOptions) {
    this.#options = options;
    this.#directory = options.directory;
    this.#resolvePaths();
  }

  #resolvePaths(): void {
    const { directory, ignored = [] } = this.#options;
    this.#directory = tryResolveLinks(directory);
    // A pattern such as `/var` refers to the top of the directory.
    this.#own = withoutParentsOf([directory], ignored).flatMap((file) => [file, tryResolveLinks(file)]);
  }

  get lines(): readonly string[] {
    return [...this.#warnings.values()];
  }

  get paths(): UnreplicatedPaths | undefined {
    if (this.#findings.size === 0) return undefined;
    return { databases: this.#namesOf('databases'), files: this.#namesOf('files') };
  }

  /** The nodes of a local cluster share all files, so a failover loses none. */
  get #may_withhold(): boolean {
    return this.#options.is_shared !== true;
  }

  /** Returns a file that is evidently the program's data. This is cheap enough to precede each response. */
  findData(): OutsideData | undefined {
    // Whatever changes a file while the program does not run here is not the program.
    if (!this.#may_withhold || !this.#is_running) return undefined;
    this.#unwritten = this.#unwritten.filter((file) => !this.#noteOpen(file, true));
    if (this.#findings.size === 0) return undefined;
    const all = [...this.#findings.values()].map((one) => ({
      file: one.file,
      is_in_use: this.#isInUse(one),
    }));
    const remaining = all.filter((one) => this.remains(one));
    return remaining.find(({ is_in_use }) => is_in_use) ?? remaining[0];
  }

  /** Whether a result of `findData` still counts. It may be from an earlier process. */
  remains({ file, is_in_use }: OutsideData): boolean {
    if (this.isExempt(file) || !(is_in_use || this.#options.isEmpty())) return false;
    // The program continues to write to a deleted file that it has open.
    const hasOpen = (pid: number): boolean => openFilesOf(pid)?.includes(`${file} (deleted)`) === true;
    return statOf(file) !== undefined || this.#options.pids().some(hasOpen);
  }

  /** Whether the settings of this node replicate or ignore a file. */
  isExempt(file: string): boolean {
    const is_hidden = this.#hidden !== undefined && isWithin(file, this.#hidden);
    return (!is_hidden && isWithin(file, this.#directory)) || this.#isIgnored(file);
  }

  #isIgnored(path: string): boolean {
    return this.#own.some((file) => isWithin(path, file) || belongsToDatabase(file, path));
  }

  #isInUse({ file, history }: Finding): boolean {
    if (history === undefined) return false;
    const hasOtherWriter = (): boolean => {
      const own = this.#options.pids();
      return processesWithOpen(file).some((pid) => !own.includes(pid));
    };
    if (!this.#in_use.has(file) && history.isInUse(hasOtherWriter)) this.#in_use.add(file);
    return this.#in_use.has(file);
  }

  /** Whether a `search` must precede the next response: the first of a run, and each while nothing is replicated. */
  get needs_search(): boolean {
    return this.#may_withhold && (!this.#has_searched || this.#options.isEmpty());
  }

  /** Searches now. The directories are omitted if there is replicated data, because they could delay a failover. */
  async search(): Promise<void> {
    await this.#inTurn(async () => {
      const pids = this.#options.pids();
      if (this.#options.isEmpty()) await this.#scanDirectories(pids[0]);
      await this.#scanOpen(pids, Date.now(), !this.#has_searched);
    });
    this.#has_searched = true;
  }

  /** Runs a scan after the earlier ones. Never rejects. */
  #inTurn(scan: () => Promise<void>): Promise<void> {
    this.#scanning = this.#scanning.then(scan).then(
      () => void this.#warnings.delete('error'),
      (error: unknown) =>
        this.#warn('error', `cannot search for unreplicated files: ${describeError(error)}`),
    );
    return this.#scanning;
  }

  #namesOf(kind: Finding['kind']): string[] {
    return [...this.#findings.values()].filter((one) => one.kind === kind).map(({ name }) => name);
  }

  /**
   * `is_first`: this is the first start of the program in this cluster. `former`: the path from which the directory
   * was moved.
   */
  started(is_first: boolean, former?: string): void {
    const { run, log } = this.#options;
    this.ended();
    this.#scanned_responses = undefined;
    this.#has_searched = false;
    this.#is_running = true;
    this.#resolvePaths();
    this.#former = former;
    const own = forStatus(() => ownDirectoryOf(this.#options), '/');
    this.#hidden = isWithin(own, this.#directory) ? own : undefined;
    if (is_first && this.#started_ms === 0) {
      log('info', 'keep-calls', `email and other outbound calls of ${run} do not wait for replication`);
    }
    // Files that the first start creates count, although the program is restarted afterwards.
    if (!is_first || this.#started_ms === 0) this.#started_ms = Date.now();
    this.#timer = setInterval(() => void this.poll(Date.now()), SCAN_MS).unref();
  }

  ended(): void {
    clearInterval(this.#timer);
    this.#is_running = false;
    this.#unwritten = [];
    this.#open_since_ms.clear();
  }

  async poll(now_ms: number): Promise<void> {
    if (now_ms < this.#next_scan_ms) {
      if (this.#next_scan_ms < Infinity) {
        await this.#inTurn(() => this.#scanOpen(this.#options.pids(), now_ms));
      }
      return;
    }
    const start_ms = performance.now();
    this.#next_scan_ms = Infinity;
    await this.#inTurn(() => this.#scanAll(now_ms));
    const idle_ms = (performance.now() - start_ms) * (this.#is_empty ? EMPTY_IDLE_RATIO : IDLE_RATIO);
    this.#next_scan_ms = idle_ms > SCAN_MS ? now_ms + idle_ms : 0;
  }

  async #scanAll(now_ms: number): Promise<void> {
    const pids = this.#options.pids();
    const responses = this.#options.responses();
    const has_first_data = this.#is_empty && this.#findings.size > 0 && !this.#options.isEmpty();
    if (responses !== this.#scanned_responses || has_first_data) {
      await this.#scanDirectories(pids[0]);
      this.#scanned_responses = responses;
    }
    await this.#scanOpen(pids, now_ms);
    this.#forget(({ file }) => !isAccessible(file));
  }

  async #scanDirectories(pid: number | undefined): Promise<void> {
    const was_empty = this.#is_empty;
    this.#is_empty = this.#options.isEmpty();
    const roots = new Set(programDirectories(pid, this.#directory, this.#is_empty));
    for (const target of await linkedDirectories(this.#directory)) roots.add(target);
    const former = this.#former && tryResolveLinks(this.#former);
    // A link at the former path may lead to the replicated files.
    if (former !== undefined && !isWithin(former, this.#directory)) roots.add(former);
    if (this.#hidden !== undefined) roots.add(this.#hidden);
    // The program uses the directory after all, so the results of the wider search may belong to other
    // processes.
    if (was_empty && !this.#is_empty) this.#forget(({ root }) => root !== undefined && !roots.has(root));
    for (const root of roots) await this.#scan(root);
  }

  /**
   * A database that the program has open before its first response (`is_first`) is its data. One that it opens
   * later may be its own backup, and counts only if it stays open after a commit.
   */
  async #scanOpen(pids: readonly number[], now_ms: number, is_first = false): Promise<void> {
    const { files, hidden } = await filesOpenForWriting(pids);
    this.#noteHidden(hidden);
    const outside = [...files].filter((file) => !this.#isOwn(file));
    const unwritten = outside.filter((file) => !this.#noteOpen(file, is_first));
    if (is_first) {
      this.#unwritten = unwritten.filter((file) => isEmptyFile(file) || databaseOf(file) !== undefined);
    }
    this.#open_since_ms = new Map(outside.map((file) => [file, this.#open_since_ms.get(file) ?? Date.now()]));
    for (const { file, history } of this.#findings.values()) {
      const commit_ms = history?.last_commit_ms ?? 0;
      const has_stayed_open =
        commit_ms > (this.#open_since_ms.get(file) ?? Infinity) && now_ms > commit_ms + CLOSE_MS;
      if (has_stayed_open) this.#in_use.add(file);
    }
  }

  /** Call for a file that the program has open for writing. Returns whether it has been written. */
  #noteOpen(file: string, is_in_use: boolean): boolean {
    // An empty file may become a database.
    if (lastWriteOf(file) <= this.#started_ms || isEmptyFile(file)) return false;
    if (!this.#findings.has(file)) this.#noteWritten(file, file);
    if (is_in_use && [...this.#findings.values()].some((one) => one.file === file)) this.#in_use.add(file);
    return true;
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
      this.#in_use.delete(finding.file);
      this.#warnings.delete(subject);
      this.#warnings.delete('more');
    }
  }

  #noteWritten(subject: string, path: string, root?: string): void {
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
    const name = root === undefined ? file : (database ?? path);
    this.#list(subject, {
      file,
      name,
      kind,
      root,
      history: database === undefined ? undefined : new WriteHistory(file),
    });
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
    this.#warn(
      subject,
      `${name} is not replicated${cause}: after a failover it is missing or outdated. ` +
        `If the program needs it, see ${IMPORT_GUIDE}; otherwise add it to --keep-ignore`,
    );
  }

  #warn(subject: string, text: string): void {
    if (this.#warnings.has(subject)) return;
    this.#warnings.set(subject, text);
    this.#options.log('warn', 'keep-not', text);
  }

  /**
   * Searches breadth first, and names one modified file for each entry of `root`, a database if there is one.
   */
  async #scan(root: string): Promise<void> {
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
            `${root} has more than ${MAX_ENTRIES} files, so the list of unreplicated files may be incomplete`,
          );
          return;
        }
        if (entry.isDirectory()) {
          directories.push(path);
          continue;
        }
        const stats = await lstat(path).catch(() => undefined);
        if ((stats?.mtimeMs ?? 0) > this.#started_ms) {
          this.#noteWritten(subject, path, root);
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
    if (this.#hidden !== undefined && isWithin(path, this.#hidden)) {
      const [entry = ''] = relative(this.#hidden, path).split('/');
      if (isNodeEntry(entry) || isTransient(path)) return true;
    } else if (isWithin(path, this.#directory) || isTransient(path) || this.#belongsToOtherNode(path)) {
      return true;
    }
    return this.#isIgnored(path);
  }
}
