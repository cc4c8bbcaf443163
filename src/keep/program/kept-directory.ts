import { accessSync, closeSync, constants, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describeError } from '../../common/errors.js';
import { isAccessible } from '../../common/path-errors.js';
import { pathExists } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import type {
  CopyProgress,
  DirectoryReport,
  ReplicationReport,
} from '../../cluster/members/program-status.js';
import { contentsOf, type Epochs } from '../common/log-entries.js';
import { setAsideDirectories } from '../checkout/displaced.js';
import { IgnoreRules, journalPatterns, loggedPattern, plainPattern } from '../fs/ignore.js';
import { isRealDirectory, isWithin, list, lstat, toBytePath, typeOf } from '../fs/paths.js';
import {
  extendDirectoryMarker,
  INNER_STATE,
  isLegacyMarker,
  limitDirectoryMarker,
  NODE_LOCK,
  readDirectoryMarker,
  statePathOf,
} from '../fs/state-directory.js';
import { MAX_WATCH_SHARE } from '../fs/watches.js';
import {
  ReplicaUnavailableError,
  type ControlClient,
  type DirectorySettings,
  type DirectoryStatus,
} from '../replica/control.js';
import { resolveLinks, tryResolveLinks } from '../sqlite/paths.js';
import { JOURNALS } from '../store/database-layout.js';
import { unescapePattern, whyInvalidPatterns } from './ignore-flag.js';
import { isDirectory, whyUnsupported } from './keep-paths.js';
import {
  ensureDirectory,
  markerPath,
  openLocked,
  readMarker,
  replaceMarker,
  rolePath,
  type EpochState,
} from './marker.js';
import { discardedPath, MAX_SET_ASIDE } from '../databases/set-aside.js';
import { CopyMonitor } from './copy-monitor.js';
import { forStatus } from './for-status.js';
import type { Volume } from './volume-monitor.js';

export interface KeptDirectoryOptions {
  /** The absolute path of the `--keep` argument that is or may become the directory, and those of the databases. */
  readonly path: string;
  readonly databases: readonly string[];
  readonly patterns: readonly string[];
  /** Whether `--keep-adopt` was given. */
  readonly is_source: boolean;
  /** Whether all nodes run on this machine with the same paths. Only the primary then touches the directory. */
  readonly is_shared: boolean;
  /** The directory of this node's replica. */
  readonly replica_dir: string;
  readonly control: ControlClient;
  /** This node's journal and commit index, and whether a marker refers to a part of the log that it has. */
  readonly cluster: () => { readonly journal: string; readonly entry: number };
  readonly isOwn: (marker: { readonly journal: string; readonly entry: number }) => boolean;
  /** Whether the cluster has one voter. */
  readonly isAlone: () => boolean;
  readonly epoch: () => number;
  readonly log: Log;
}

/** A directory with this many subdirectories counts as having files. */
const MAX_SEARCHED = 1_000;
/** A migration is abandoned after this many interrupted copies, because each pauses the service. */
const MAX_MIGRATIONS = 3;

const START_LOCK = 'program.lock';

type PathType = 'directory' | 'file' | 'missing' | 'unknown';

/** The node's view of the directory of `--keep DIR`. The replica process reads and writes its files. */
export class KeptDirectory {
  readonly #options: KeptDirectoryOptions;
  #path_type: PathType = 'unknown';
  #has_tree = false;
  #has_files = false;
  /** The databases that the log has from `--keep FILE`. */
  #replicated: readonly string[] = [];
  #status: DirectoryStatus | undefined;
  /** Held while the node runs, so that two nodes never maintain one directory. */
  #owner: { readonly path: string; readonly fd: number } | undefined;
  #is_claimed = false;
  /** The state directory as of the last request to the replica process. Finding it reads the mount table. */
  #state_path: string | undefined;
  /** The state directory at the last promotion. A link may lead elsewhere by the end of the epoch. */
  #epoch_state_path: string | undefined;
  /** The fields of the role marker that can change during an epoch. */
  #recorded: string | undefined;
  #recording = Promise.resolve();
  #may_be_legacy = true;
  #problem: string | undefined;
  #logged: string | undefined;
  readonly #copies: CopyMonitor;
  #has_warned = false;
  /** The epochs in which this node has begun a migration from `--keep FILE`, and whether it has given up. */
  readonly #migrations = new Set<number>();
  #has_failed = false;

  constructor(options: KeptDirectoryOptions) {
    this.#options = options;
    this.#copies = new CopyMonitor(options.path, options.log);
  }

  /** Resolved at each use, because a deployment may change a link. */
  get path(): string {
    return resolveLinks(this.#options.path);
  }

  /** For messages, which must also be available while the volume fails. */
  get shown_path(): string {
    return tryResolveLinks(this.#options.path);
  }

  /** Whether the path is certain to be a directory, and not a database that does not exist yet. */
  get is_certain(): boolean {
    const { path, databases } = this.#options;
    return !databases.includes(path) || this.#has_tree || this.#probe() === 'directory';
  }

  /** Every report to the other members depends on this, so an error yields the last result instead of stopping the node. */
  #probe(): PathType {
    const { path } = this.#options;
    try {
      if (isDirectory(path)) this.#path_type = 'directory';
      else this.#path_type = isAccessible(path) ? 'file' : 'missing';
    } catch {
      // Any use of the files fails too, and makes the node ineligible.
    }
    return this.#path_type;
  }

  /** The databases inside the directory, with links resolved. */
  get databases(): string[] {
    const { path, databases } = this.#options;
    return databases.filter((one) => one !== path).map((one) => resolveLinks(one));
  }

  /** Whether `--keep-adopt` applies to a directory that release 0.4.0 was the last to use. */
  get #is_legacy_source(): boolean {
    try {
      this.#may_be_legacy &&=
        this.#options.is_source && isLegacyMarker(readDirectoryMarker(statePathOf(this.path)));
    } catch {
      // The directory may have writes that no replica has, until its marker shows otherwise.
    }
    return this.#may_be_legacy;
  }

  /** The `directory` field of this node's report, until the log has a directory or it has been adopted again. */
  get report(): ReplicationReport['directory'] {
    if (this.#has_tree) return this.#is_legacy_source ? 'adopt' : undefined;
    if (this.#has_failed) return undefined;
    if (!this.is_certain) return this.#probe() === 'missing' ? 'missing' : undefined;
    if (this.#options.is_shared) return 'empty';
    if (this.#options.is_source) return 'adopt';
    return this.#has_files ? 'files' : 'empty';
  }

  /** Whether the databases are no longer replicated by themselves, or never will be. */
  get is_exclusive(): boolean {
    return this.#has_tree || (this.is_certain && this.#replicated.length === 0);
  }

  /** Whether `command` names a file that this machine may still receive from the cluster. */
  mayProvide(command: string): boolean {
    const isBelow = (word: string): boolean => resolve(word).startsWith(`${this.#options.path}/`);
    return command.split(/[\s'"]+/).some(isBelow) && !hasFiles(toBytePath(this.path), this.#rules, []);
  }

  /** The ignore patterns, relative to the directory. */
  get patterns(): string[] {
    const { path, patterns } = this.#options;
    return patterns
      .map(unescapePattern)
      .toSorted()
      .map((pattern) => {
        const top = [path, this.path].find((one) => pattern.startsWith(`${one}/`));
        return top === undefined ? pattern : pattern.slice(top.length);
      });
  }

  /** The files that this node itself has in the directory. */
  get #private_paths(): string[] {
    const { replica_dir, is_shared } = this.#options;
    const data = resolveLinks(dirname(replica_dir));
    const leftovers = this.databases.flatMap((database) => {
      const set_aside = Array.from({ length: MAX_SET_ASIDE }, (_, i) => `${database}.before-${i + 1}`);
      const copies = [discardedPath(database), ...set_aside];
      return [
        markerPath(database),
        `${database}.paxosd`,
        ...copies.flatMap((copy) => ['', ...JOURNALS].map((end) => copy + end)),
      ];
    });
    const { path } = this;
    const inside = [is_shared ? dirname(data) : data, ...leftovers].filter((one) => isWithin(one, path));
    return [INNER_STATE, ...inside.map((one) => relative(path, one))];
  }

  get #excluded(): [patterns: string[], private_paths: string[]] {
    return [this.patterns.map(loggedPattern), this.#private_paths.map(toBytePath)];
  }

  get #rules(): IgnoreRules {
    return new IgnoreRules(...this.#excluded);
  }

  /** Returns why the node must not start with this directory, or undefined. */
  check(): string | undefined {
    if (!this.is_certain) return undefined;
    const { path } = this;
    if (this.#private_paths.includes('') || isWithin(path, resolveLinks(this.#options.replica_dir))) {
      return `--keep: ${path} holds the node's own data. Give --data-dir another directory`;
    }
    const rules = this.#rules;
    const isIgnored = (one: string): boolean =>
      rules.matches(toBytePath(one), () => isRealDirectory(toBytePath(`${path}/${one}`)));
    try {
      return (
        whyInvalidPatterns(this.#options.patterns, true) ?? whyUnsupported(path, isIgnored) ?? this.#claim()
      );
    } catch (error) {
      return `--keep: cannot write to ${path} (${describeError(error)}). Give the node write access; under systemd, add the directory to ReadWritePaths=`;
    }
  }

  #claim(): string | undefined {
    const state_path = this.#stateDirectory();
    const lock = join(state_path, NODE_LOCK);
    // The checkout restores the owner's access to a directory whose replicated mode denies it.
    const is_repairable =
      statSync(this.path).uid === process.getuid?.() && pathExists(join(state_path, 'marker'));
    if (!is_repairable) accessSync(this.path, constants.R_OK | constants.W_OK | constants.X_OK);
    if (!this.#options.is_shared && this.#owner?.path !== lock) {
      const fd = openLocked(lock);
      if (fd === undefined) {
        return `--keep: another node on this machine replicates ${this.path}. Give each node its own directory, or use "paxosd cluster"`;
      }
      if (this.#owner !== undefined) closeSync(this.#owner.fd);
      this.#owner = { path: lock, fd };
    }
    if (this.#is_claimed) return undefined;
    // A change since this process started is the user's. The primary of a shared directory renews the marker.
    limitDirectoryMarker(state_path, Math.floor(performance.timeOrigin));
    this.#is_claimed = true;
    for (const pattern of journalPatterns(this.patterns)) {
      const text = `--keep-ignore "${pattern}" matches the -wal or -journal files of databases that are replicated. These files hold commits, so they are replicated too. Remove the pattern, or ignore the databases as well`;
      this.#options.log('warn', 'keep-ignore', text);
    }
    return undefined;
  }

  #stateDirectory(): string {
    const { path } = this;
    ensureDirectory(path);
    const state_path = statePathOf(path);
    ensureDirectory(state_path, 0o700);
    return state_path;
  }

  /** The start lock, which the program's processes inherit. See `KeptDatabases`. */
  get lock_path(): string {
    return join(this.#stateDirectory(), START_LOCK);
  }

  lock(): number | undefined {
    return openLocked(this.lock_path);
  }

  /** Throws if the directory cannot be used. */
  get #settings(): DirectorySettings {
    const { cluster, isOwn } = this.#options;
    const state_path = (this.#state_path = this.#stateDirectory());
    const fault = this.check();
    if (fault !== undefined) throw new Error(fault);
    const marker = readDirectoryMarker(state_path);
    const { path, databases } = this;
    const ignore = this.patterns.map(loggedPattern);
    const is_own = marker !== undefined && isOwn(marker);
    const paths = {
      path,
      state_path,
      configured_path: this.#options.path,
      is_source: this.#options.is_source,
    };
    return { ...paths, ignore, private_paths: this.#private_paths, databases, is_own, ...cluster() };
  }

  /** Resolves to false if the replica is not in `epoch`. */
  async promote(epoch: number): Promise<boolean> {
    this.#problem = this.#recorded = undefined;
    if (!this.#has_tree && this.#replicated.length > 0) this.#migrations.add(epoch);
    const settings = this.#settings;
    this.#epoch_state_path = settings.state_path;
    return unlessUnavailable(this.#options.control.request('promote', { ...settings, epoch }), false);
  }

  /**
   * Records whether the directory has the cluster's current data; a shared one always has. The write is
   * asynchronous, so that a frozen volume does not block the node. After a failure, the next call repeats it.
   */
  record(state: EpochState): Promise<void> {
    const [{ cluster, epoch, isAlone, is_shared }, state_path] = [this.#options, this.#state_path];
    if (!this.#has_tree || is_shared || state_path === undefined) return this.#recording;
    const is_only_copy = isAlone();
    if (this.#recorded === `${state} ${is_only_copy}`) return this.#recording;
    this.#recorded = `${state} ${is_only_copy}`;
    const marker = { ...cluster(), epoch: epoch(), state, is_only_copy, lock: START_LOCK };
    return (this.#recording = this.#recording
      .then(() => replaceMarker(rolePath(state_path), { ...marker, excluded: this.#excluded }))
      .catch(() => (this.#recorded = undefined)));
  }

  async #follow(): Promise<void> {
    const settings = this.#settings;
    // The marker may have been deleted, or a link changed.
    if (readMarker(rolePath(settings.state_path))?.state !== 'replica') this.#recorded = undefined;
    const recording = this.record('replica');
    // The request must not wait for the marker, because it could then follow a promotion.
    await this.#options.control.request('follow', settings).finally(() => recording);
  }

  /** Call on the primary once the program has exited. The replica process renews the marker, but may have exited first. */
  async endEpoch(is_stalled = false): Promise<void> {
    this.#status &&= { ...this.#status, is_ready: false };
    if (this.#has_tree && !is_stalled && this.#epoch_state_path !== undefined) {
      extendDirectoryMarker(this.#epoch_state_path);
    }
    if (!this.#has_tree && this.#migrations.size >= MAX_MIGRATIONS) {
      this.abandonMigration(
        `The copy was interrupted ${MAX_MIGRATIONS} times. If the machines are overloaded, raise --leader-timeout-ms`,
      );
    }
    await unlessUnavailable(this.#options.control.request('release', {}), true);
  }

  /** Prevents another migration until the node restarts. Returns false if that was done before. */
  abandonMigration(remedy = 'Remove the cause logged above'): boolean {
    if (this.#has_failed) return false;
    const text = `cannot start to replicate ${this.shown_path}; only the databases are replicated. ${remedy}, and restart this node to try again`;
    this.#options.log('error', 'keep-failed', text);
    return (this.#has_failed = true);
  }

  noteEpochs(epochs: Epochs): void {
    this.#has_tree = contentsOf(epochs) === 'directory';
    const { path, databases } = this.#options;
    this.#replicated = epochs.has_files ? databases.filter((one) => one !== path).map(tryResolveLinks) : [];
  }

  /**
   * Called every second. `is_replica`: the program runs elsewhere, and the local replica is caught up.
   * `needs_status` is false while only the databases are replicated.
   */
  async poll(is_replica: boolean, pids: () => number[], needs_status = true): Promise<void> {
    const { control, cluster, is_shared, log } = this.#options;
    if (!this.is_certain) return;
    try {
      if (!this.#has_tree) {
        // A directory that cannot be read must not be taken for an empty one.
        this.#has_files = true;
        this.#has_files = hasFiles(toBytePath(this.path), this.#rules, this.#replicated.map(toBytePath));
      } else if (is_replica && !is_shared) await this.#follow();
      if (!needs_status) return void (this.#problem = undefined);
      this.#status = await control.request('status', { pids: pids(), entry: cluster().entry });
      this.#problem = this.#status.is_conflict === true ? undefined : this.#status.problem;
      this.#logStatus(this.#status);
    } catch (error) {
      if (error instanceof ReplicaUnavailableError) this.#status = undefined;
      else this.#problem = describeError(error);
    }
    const { ineligible } = this;
    if (ineligible !== undefined && ineligible !== this.#logged) {
      log('warn', 'keep-ineligible', `this node cannot become the primary: ${ineligible}`);
    }
    this.#logged = ineligible;
  }

  #logStatus(status: DirectoryStatus): void {
    const [{ log, path }, { watches, max_watches }] = [this.#options, status];
    this.#copies.note(status);
    if (this.#has_warned || max_watches === null || watches < MAX_WATCH_SHARE * max_watches) return;
    this.#has_warned = true;
    const text = `${path} uses ${watches} of ${max_watches} inotify watches; as the primary, this node checks every further file before each response. Raise the limit as root: sysctl -w fs.inotify.max_user_watches=${4 * max_watches}`;
    log('warn', 'keep-watches', text);
  }

  /** The state directory is on the same file system, and is not replicated. */
  get volume(): Volume {
    return { name: this.#options.path, directory: this.#state_path ?? statePathOf(this.path) };
  }

  /** Why this node's directory cannot be brought up to date. */
  get ineligible(): string | undefined {
    return this.#problem && `cannot update ${this.#options.path}: ${this.#problem}`;
  }

  /** Why a failover to this node would be slow, or would change which files are replicated. */
  get warning(): string | undefined {
    if (this.#status?.is_conflict === true && this.#status.problem !== undefined) return this.#status.problem;
    const ignore = this.#status?.ignore.map(plainPattern);
    if (
      this.#has_tree &&
      ignore !== undefined &&
      ignore.join() !== forStatus(() => this.patterns, ignore).join()
    ) {
      return `its --keep-ignore patterns differ from the cluster's (${ignore.join(' ') || 'none'}), and replace them when it becomes the primary`;
    }
    return this.#has_tree ? this.checkout_wait : undefined;
  }

  /** Set until a replica's directory has been equal to its store. A promotion would first have to complete it. */
  get checkout_wait(): string | undefined {
    if (this.#options.is_shared || (this.#has_tree && this.#status?.is_ready === true)) return undefined;
    return `it is still writing the replicated files to ${this.#options.path}`;
  }

  get copy(): CopyProgress | undefined {
    return this.#status && this.#copies.progress;
  }

  /** Undefined until the log has a directory. */
  get status(): (DirectoryReport & { readonly bytes: number }) | undefined {
    if (!this.#has_tree || this.#status === undefined) return undefined;
    const { files, bytes, watches, max_watches, costly } = this.#status;
    const set_aside = forStatus(() => setAsideDirectories(this.volume.directory), []);
    return { path: this.#options.path, files, bytes, watches, max_watches, costly, set_aside };
  }
}

export async function unlessUnavailable<T>(request: Promise<T>, fallback: T): Promise<T> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof ReplicaUnavailableError) return fallback;
    throw error;
  }
}

/** Whether a directory has anything to replicate, apart from empty directories and `databases`. */
function hasFiles(top: string, rules: IgnoreRules, databases: readonly string[]): boolean {
  const own = new Set(databases.flatMap((path) => ['', '-shm', ...JOURNALS].map((end) => path + end)));
  const directories = [top];
  for (const directory of directories) {
    for (const path of list(directory).map((name) => `${directory}/${name}`)) {
      const is_ignored = rules.matches(path.slice(top.length + 1), () => isRealDirectory(path));
      const stats = is_ignored || own.has(path) ? undefined : lstat(path);
      const type = stats && typeOf(stats);
      if (type !== undefined && (type !== 'directory' || directories.push(path) > MAX_SEARCHED)) return true;
    }
  }
  return false;
}
