/**
 * Keeps a standby version away from the files of the active version on another node of the same machine
 * (spec.md, "Application versions").
 *
 * With leader-only placement, nodes may share the application's files, because only one process uses them at
 * a time. A standby breaks that premise: it would load a snapshot into the active version's database, and
 * execute each entry there a second time. Most applications have no such files, and a standby must run beside
 * them, so it is stopped only on evidence: it and another node's application have the same data file open.
 *
 * Invariants:
 *
 * - A standby is checked before it receives a snapshot or an entry, and again while it runs, because it may
 *   open its files late.
 * - A stopped standby resumes once no voter runs the active version. Otherwise no version could serve.
 * - Files that are not held open, or that `/proc` does not show, are not detected. So the node also logs a
 *   warning for every standby that does not use its private directory.
 */
import { readlink } from 'node:fs/promises';
import { hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import {
  isAppending,
  openFilesOfAll,
  openFilesOfSession,
  type WritableFile,
} from '../../process/open-files.js';
import { hasTag } from '../../process/process-tags.js';
import { allProcesses, processInfo } from '../../process/processes.js';
import { APP_MARK } from './runner/app-run.js';
import { EMPTY_DATABASE } from '../stream/committer.js';

/** A check reads the descriptors of the standby and, if it has data files, the environment of all processes. */
const CHECK_INTERVAL_MS = 2000;

const REMEDY = 'Give the application of each node its own files, such as in $PAXOSD_APP_DIR';

/** Logs and caches. Runtimes such as Deno keep a cache of compiled code open in all their processes. */
const INCIDENTAL_FILE = /\.log$|^\/var\/(cache|log)\/|\/\.cache\//;

/**
 * Returns the path of a data file that the application `pid` shares with another node's; undefined if none is
 * visible. A log is open only for writing or in append mode, or has a typical name. Reference data has not
 * been modified after `since_ms`.
 */
export async function findSharedFile(
  pid: number,
  since_ms: number,
  isOfNode = (_other: number): boolean => true,
): Promise<string | undefined> {
  const { pids = [], files = [] } = (await openFilesOfSession(pid)) ?? {};
  const data_files = files.filter(({ is_readable, modified_ms }) => is_readable && modified_ms >= since_ms);
  if (data_files.length === 0) return undefined;
  for (const other of otherApplications(pids).filter(isOfNode)) {
    const theirs = (await openFilesOfAll([other]))?.files ?? [];
    for (const shared of data_files.filter(({ id }) => theirs.some((file) => file.id === id))) {
      const path = await dataPathOf(shared);
      if (path !== undefined) return path;
    }
  }
  return undefined;
}

/** Undefined for a log or a cache, and for a file that has been closed meanwhile. */
async function dataPathOf(file: WritableFile): Promise<string | undefined> {
  try {
    const path = await readlink(file.link);
    return INCIDENTAL_FILE.test(path) || (await isAppending(file)) ? undefined : path;
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ESRCH')) return undefined;
    throw error;
  }
}

function otherApplications(own: readonly number[]): number[] {
  return allProcesses().filter((one) => !own.includes(one) && hasTag(one, APP_MARK));
}

/**
 * Why a test must send nothing to the application `pid`, which this process has started: it would change the state
 * of a node's application. `has_database`: it has presented a token or requested a later entry than 0. If it holds no
 * file open then, it opens one for each request, and only the working directory can reveal the conflict.
 */
export async function whyFilesAreLive(pid: number, has_database: boolean): Promise<string | undefined> {
  const remedy = 'and a test would change its data. Use a copy of the application, with its own files';
  const isOfNode = (other: number): boolean =>
    processInfo(processInfo(other)?.session ?? other)?.parent !== process.pid;
  const shared = await findSharedFile(pid, 0, isOfNode);
  if (shared !== undefined) return `${shared} is in use by a node's application, ${remedy}`;
  const { pids = [], files = [] } = (await openFilesOfSession(pid)) ?? {};
  if (!has_database || files.some(({ is_readable }) => is_readable)) return undefined;
  const directoriesOf = (all: readonly number[]): Promise<(string | undefined)[]> =>
    Promise.all(all.map((one) => readlink(`/proc/${one}/cwd`).catch(() => undefined)));
  const live = await directoriesOf(otherApplications(pids).filter(isOfNode));
  const directory = (await directoriesOf(pids)).find((own) => own !== undefined && live.includes(own));
  return directory && `a node's application runs in ${directory}, ${remedy}`;
}

/**
 * Why a test must send nothing to an application that starts with this entry or token. The database may be that of a
 * stopped node, and its contents would also falsify the result.
 */
export function whyDatabaseIsUsed(first: number, token = EMPTY_DATABASE): string | undefined {
  if (first === 0 && token === EMPTY_DATABASE) return undefined;
  return (
    "the application's database is not empty, and a test would change it. It may belong to a stopped node, or be " +
    'left from an earlier test. Use a copy of the application without a database'
  );
}

export interface SharedFileGuardOptions {
  /** The first process of the standby; undefined if it is not running, or the local version is active. */
  readonly standbyPid: () => number | undefined;
  /** See `findSharedFile`. */
  readonly find: (pid: number) => Promise<string | undefined>;
  /** Whether the application stores files in its private directory. */
  readonly usesOwnDirectory: () => Promise<boolean>;
  /** Stops the application until the returned function is called. */
  readonly hold: () => () => void;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** What a node knows about the version that the log names as active. */
export interface ActiveVersionView {
  /** Whether the local version is that version. */
  readonly is_local: boolean;
  /** Whether a reachable voter runs it. */
  readonly is_running: boolean;
  readonly has_leader: boolean;
  readonly are_all_reachable: boolean;
}

export class SharedFileGuard {
  /** Set while the standby is stopped. */
  #stopped: { readonly file: string; readonly release: () => void } | undefined;
  /** Whether the active version has run on another node since the local version became a standby. */
  #has_seen_active = false;
  /** Whether the standby may run regardless of its files, because no other version can serve. */
  #is_needed = false;
  #checked: { readonly pid: number; readonly at_ms: number } | undefined;
  #has_warned = false;

  constructor(private readonly options: SharedFileGuardOptions) {}

  /** Why the standby is stopped; undefined if it is not, or may only be waiting for the other members. */
  get conflict(): string | undefined {
    if (this.#stopped === undefined || !this.#has_seen_active) return undefined;
    return `it shares a file with another node's application. ${REMEDY}: ${this.#stopped.file}`;
  }

  /** Call when an application requests the log. It must wait for the result, if there is one. */
  admit(): Promise<void> | undefined {
    const pid = this.options.standbyPid();
    if (pid === undefined || pid === this.#checked?.pid) return undefined;
    if (!this.#has_warned) void this.#warn();
    this.#has_warned = true;
    return this.#check(pid);
  }

  /** Never rejects. */
  async #warn(): Promise<void> {
    if (await this.options.usesOwnDirectory()) return;
    const text =
      'a standby version runs beside the active one on this machine, and can overwrite the files that they ' +
      `share. ${REMEDY}, if it has any`;
    this.options.log('warn', 'app-shared-files', text);
  }

  /** Call periodically. */
  poll({ is_local, is_running, has_leader, are_all_reachable }: ActiveVersionView): void {
    const { standbyPid, now_ms } = this.options;
    this.#has_seen_active = !is_local && (this.#has_seen_active || is_running);
    // A node that ran the active version may only be restarting with it.
    const is_gone = !is_running && has_leader && (are_all_reachable || !this.#has_seen_active);
    this.#is_needed = !is_local && is_gone;
    if (is_local || is_gone) {
      this.#stopped?.release();
      this.#stopped = undefined;
      return;
    }
    const checked = this.#checked;
    const is_due = checked !== undefined && now_ms() - checked.at_ms >= CHECK_INTERVAL_MS;
    if (is_running && is_due && checked.pid === standbyPid()) void this.#check(checked.pid);
  }

  /** Never rejects. */
  async #check(pid: number): Promise<void> {
    const { standbyPid, find, hold, now_ms } = this.options;
    this.#checked = { pid, at_ms: now_ms() };
    const file = await find(pid).catch(() => undefined);
    if (file === undefined || this.#is_needed || standbyPid() !== pid) return;
    this.#stopped ??= { file, release: hold() };
  }
}
