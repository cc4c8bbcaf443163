/**
 * The node's side of `--keep DIR`. The replica process reads and writes the directory; this class validates
 * the path and the ignore patterns, sends the requests, and maintains the locks and the role marker in the
 * state directory.
 *
 * Its work depends on the log and on the node's role:
 *
 * - Until the log has a directory, `report` shows the other members whether the local one has files, so that
 *   they can choose the first primary. A directory that cannot be read is never reported as empty.
 * - On a replica, `poll` has the replica process keep the directory equal to the store.
 * - On the primary, `promote` and `endEpoch` enclose the capture.
 *
 * Every `follow` and `promote` request is preceded by `check`, because a deployment may change a link at any
 * time. That ensures that the directory does not hold the node's own data, and that no other node maintains
 * it.
 */
import { accessSync, closeSync, constants, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describeError, isDiskError, isOutOfSpace } from '../../../common/errors.js';
import { pathExists } from '../../../common/file-io.js';
import type { Log } from '../../../common/logging.js';
import {
  type CopyProgress,
  type DirectoryReport,
  type ReplicationReport,
} from '../../../cluster/program/program-status.js';
import { contentsOf, type Epochs, type LogContents } from '../../common/log-entries.js';
import type { PathAlias } from '../../fs/aliases.js';
import { discardedDirectories, setAsideDirectories } from '../../checkout/displaced.js';
import { IgnoreRules, journalPatterns } from '../../fs/ignore.js';
import { isRealDirectory, isWithin, list, lstat, toBytePath, typeOf } from '../../fs/paths.js';
import { NODE_LOCK, SHARING_LOCK, statePathOf } from '../../fs/state-directory.js';
import { MAX_WATCH_SHARE } from '../../fs/watches.js';
import {
  ReplicaUnavailableError,
  unlessUnavailable,
  type ControlClient,
  type DirectorySettings,
  type DirectoryStatus,
} from '../../replica/control.js';
import { resolveLinks, tryResolveLinks } from '../../sqlite/paths.js';
import { unescapePattern, whyInvalidPatterns } from '../paths/ignore-flag.js';
import { whyUnsupported } from '../paths/keep-paths.js';
import {
  ensureDirectory,
  openLocked,
  readMarker,
  replaceMarker,
  rolePath,
  type EpochState,
} from '../locks/marker.js';
import { whyContainsOtherNode, whyInsideOtherNode } from '../locks/nested-paths.js';
import { formatPatterns, patternsToAdopt, PromotionDelay } from '../paths/pattern-change.js';
import { isLockedByCluster, openLockedForCluster } from '../locks/sharing-lock.js';
import { ownDirectoryOf } from '../paths/own-directory.js';
import { forStatus } from '../../common/for-status.js';
import { consentByDeleting, findForeignMarker, foreignCopyText, markedPathsAround } from './foreign-copy.js';
import type { Volume } from './volume-monitor.js';
import type { Condition } from '../../../cluster/conditions/condition.js';
import { markedPathsBelow } from '../../legacy/database-leftovers.js';
import { loggedPattern, plainPattern } from '../../legacy/logged-patterns.js';
import { INNER_STATE } from '../../common/reserved-names.js';
import { amendDirectoryMarker, DIRECTORY_MARKER, readDirectoryMarker } from '../../fs/directory-marker.js';
import { CheckoutStatus } from './checkout-status.js';

/** `stopped`: the node shuts down, and no other has taken over. */
export type EpochEnd = Extract<EpochState, 'stopped' | 'superseded'>;

export interface KeptDirectoryOptions {
  /** The absolute path of `--keep`. */
  readonly path: string;
  readonly patterns: readonly string[];
  /** Whether `--keep-adopt` was given. */
  readonly has_adopt_flag: boolean;
  /**
   * Whether all nodes run on this machine with the same paths. Only the primary then touches the directory.
   */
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
  /** The program's other paths to the files, as chosen for the next epoch. */
  readonly aliases?: () => readonly PathAlias[];
  readonly log: Log;
}

/** A directory with this many subdirectories counts as having files. */
const MAX_SEARCHED = 1_000;

const START_LOCK = 'program.lock';

export class KeptDirectory {
  readonly #options: KeptDirectoryOptions;
  #contents: LogContents = 'empty';
  /** Undefined until the first search. */
  #has_local_files: boolean | undefined;
  /** The result of the search for role markers, which is made once, at a first start. */
  #marked_paths: readonly string[] | undefined;
  readonly #checkout: CheckoutStatus;
  /** By file name. Held while the node runs, so that two nodes never maintain one directory. */
  readonly #locks = new Map<string, { readonly path: string; readonly fd: number }>();
  #is_claimed = false;
  /** The state directory as of the last request to the replica process. Finding it reads the mount table. */
  #state_path: string | undefined;
  /** The state directory at the last promotion. A link may lead elsewhere by the end of the epoch. */
  #epoch_state_path: string | undefined;
  /** The fields of the role marker that can change during an epoch. */
  #recorded: string | undefined;
  #recording = Promise.resolve();
  #problem: string | undefined;
  #logged: string | undefined;
  #has_warned = false;
  readonly promotion_delay = new PromotionDelay();

  constructor(options: KeptDirectoryOptions) {
    this.#options = options;
    this.#checkout = new CheckoutStatus(options.path, options.log);
  }

  /** Resolved at each use, because a deployment may change a link. */
  get path(): string {
    return resolveLinks(this.#options.path);
  }

  /** For messages, which must also be available while the volume fails. */
  get shown_path(): string {
    return tryResolveLinks(this.#options.path);
  }

  get #is_replicated(): boolean {
    return this.#contents === 'directory';
  }

  /**
   * The `directory` field of this node's report, until the log has a directory.
   */
  get report(): ReplicationReport['directory'] {
    if (this.#is_replicated) return undefined;
    if (this.#options.is_shared) return 'empty';
    if (this.#options.has_adopt_flag) return 'adopt';
    return this.#is_populated ? 'files' : 'empty';
  }

  /** The first report precedes the first `poll`, and must not call the user's directory empty either. */
  get #is_populated(): boolean {
    return this.#has_local_files ?? forStatus(() => this.#searchFiles(), true);
  }

  #searchFiles(): boolean {
    // A directory that cannot be read must not be taken for an empty one.
    this.#has_local_files = true;
    this.#has_local_files = hasFiles(toBytePath(this.path), this.#rules);
    return this.#has_local_files;
  }

  whyForeign(isMemberJournal: (journal: string) => boolean): string | undefined {
    const { is_shared, has_adopt_flag } = this.#options;
    if (!this.#is_populated) return undefined;
    this.#marked_paths ??= [...markedPathsAround(this.path), ...markedPathsBelow(this.path)];
    // A `--keep-adopt` that the earlier cluster's node already had is a leftover, and no consent.
    const adopting = this.#marked_paths.filter((path) => readMarker(path)?.is_adopting === true);
    const to_delete = findForeignMarker(
      is_shared && !has_adopt_flag ? this.#marked_paths : adopting,
      isMemberJournal,
    );
    if (to_delete !== undefined) return foreignCopyText(consentByDeleting(to_delete));
    const marker = has_adopt_flag ? undefined : findForeignMarker(this.#marked_paths, isMemberJournal);
    return marker && foreignCopyText('restart this node with --keep-adopt to start from these');
  }

  /** Whether `command` names a file that this machine may still receive from the cluster. */
  mayProvide(command: string): boolean {
    const isBelow = (word: string): boolean => resolve(word).startsWith(`${this.#options.path}/`);
    return command.split(/[\s'"]+/).some(isBelow) && !hasFiles(toBytePath(this.path), this.#rules);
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

  get #own_directory(): string {
    return ownDirectoryOf(this.#options);
  }

  /** The files that this node itself has in the directory. */
  get #private_paths(): string[] {
    const { path } = this;
    const own = this.#own_directory;
    return isWithin(own, path) ? [INNER_STATE, relative(path, own)] : [INNER_STATE];
  }

  get #excluded(): [patterns: string[], private_paths: string[]] {
    return [this.patterns.map(loggedPattern), this.#private_paths.map(toBytePath)];
  }

  /** Whether a regular file at this path would be replicated. */
  replicates(path: string): boolean {
    const file = tryResolveLinks(path);
    const directory = tryResolveLinks(this.path);
    return (
      isWithin(file, directory) && !this.#rules.excludes(toBytePath(relative(directory, file)), () => false)
    );
  }

  get #rules(): IgnoreRules {
    return new IgnoreRules(...this.#excluded);
  }

  /**
   * Returns why the node must not start with this directory, or undefined. A full or failing disk throws
   * instead, because a supervisor does not restart a node that has reported a wrong setting.
   */
  check(): string | undefined {
    const { path } = this;
    if (this.#private_paths.includes('') || isWithin(path, resolveLinks(this.#options.replica_dir))) {
      return `--keep: ${path} holds the node's own data. Give --data-dir another directory`;
    }
    const rules = this.#rules;
    const isIgnored = (one: string): boolean =>
      rules.matches(toBytePath(one), () => isRealDirectory(toBytePath(`${path}/${one}`)));
    try {
      return whyInvalidPatterns(this.#options.patterns) ?? whyUnsupported(path, isIgnored) ?? this.#claim();
    } catch (error) {
      if (isDiskError(error) || isOutOfSpace(error)) {
        const text = `--keep: cannot write to ${path} (${describeError(error)}). Check the disk and its free space`;
        throw new Error(text, { cause: error });
      }
      return (
        `--keep: cannot write to ${path} (${describeError(error)}). ` +
        'Give the node write access; under systemd, add the directory to ReadWritePaths='
      );
    }
  }

  /**
   * As `check`, for the paths of other nodes. This searches the directory, so it is called only at the start.
   */
  checkNesting(): string | undefined {
    return whyInsideOtherNode(this.path) ?? whyContainsOtherNode(this.path, this.#rules);
  }

  #claim(): string | undefined {
    const state_path = this.#stateDirectory();
    // The checkout restores the owner's access to a directory whose replicated mode denies it.
    const is_repairable =
      statSync(this.path).uid === process.getuid?.() && pathExists(join(state_path, DIRECTORY_MARKER));
    if (!is_repairable) accessSync(this.path, constants.R_OK | constants.W_OK | constants.X_OK);
    const has_locks = this.#options.is_shared
      ? this.#hold(state_path, SHARING_LOCK, (path) => openLockedForCluster(path, this.#cluster_dir))
      : this.#hold(state_path, SHARING_LOCK) && this.#hold(state_path, NODE_LOCK);
    if (!has_locks) {
      const remedy = isLockedByCluster(join(state_path, SHARING_LOCK), this.#cluster_dir)
        ? 'If this node is a member of the same "paxosd cluster", add --keep-shared. Otherwise give it its own directory'
        : 'Give each node its own directory, or run all with one "paxosd cluster"';
      return `--keep: another node on this machine replicates ${this.path}. ${remedy}`;
    }
    if (this.#is_claimed) return undefined;
    // This narrows the marker of a shared directory too, but its primary renews that.
    amendDirectoryMarker(state_path, 'node-started');
    this.#is_claimed = true;
    this.promotion_delay.noteStart(rolePath(state_path), this.patterns.map(loggedPattern));
    for (const pattern of journalPatterns(this.patterns)) {
      const text =
        `--keep-ignore "${pattern}" matches the -wal or -journal files of databases that are replicated. ` +
        'These files hold commits, so they are replicated too. ' +
        'Remove the pattern, or ignore the databases as well';
      this.#options.log('warn', 'keep-ignore', text);
    }
    return undefined;
  }

  /** The parent of the data directory, which the nodes of a local cluster have in common. */
  get #cluster_dir(): string {
    return resolveLinks(dirname(dirname(this.#options.replica_dir)));
  }

  /** Takes a lock, or moves it if a link has changed. Returns false if another node has a conflicting one. */
  #hold(state_path: string, name: string, open = openLocked): boolean {
    const path = join(state_path, name);
    const held = this.#locks.get(name);
    if (held?.path === path) return true;
    const fd = open(path);
    if (fd === undefined) return false;
    this.#locks.set(name, { path, fd });
    if (held !== undefined) closeSync(held.fd);
    return true;
  }

  #stateDirectory(): string {
    const { path } = this;
    ensureDirectory(path);
    const state_path = statePathOf(path);
    ensureDirectory(state_path, 0o700);
    return state_path;
  }

  get lock_path(): string {
    return join(this.#stateDirectory(), START_LOCK);
  }

  lock(): number | undefined {
    return openLocked(this.lock_path);
  }

  /**
   * Whether this cluster has left the directory, at a point of the log that this node has reached, and the user
   * does not offer it for adoption.
   */
  get is_own(): boolean {
    if (!this.#is_replicated || this.#options.has_adopt_flag) return false;
    const marker = forStatus(() => readDirectoryMarker(statePathOf(this.path)), undefined);
    return marker !== undefined && this.#options.isOwn(marker);
  }

  /** Throws if the directory cannot be used. */
  get #settings(): DirectorySettings {
    const { cluster, isOwn } = this.#options;
    const state_path = this.#stateDirectory();
    this.#state_path = state_path;
    const fault = this.check();
    if (fault !== undefined) throw new Error(fault);
    const marker = readDirectoryMarker(state_path);
    const { path } = this;
    const ignore = this.patterns.map(loggedPattern);
    const is_own = marker !== undefined && isOwn(marker);
    const paths = {
      path,
      state_path,
      configured_path: this.#options.path,
      own_path: isWithin(this.#own_directory, path) ? relative(path, this.#own_directory) : undefined,
    };
    return { ...paths, ignore, private_paths: this.#private_paths, is_own, ...cluster() };
  }

  async promote(epoch: number): Promise<boolean> {
    this.#problem = undefined;
    this.#recorded = undefined;
    const settings = this.#settings;
    this.#epoch_state_path = settings.state_path;
    const { control, aliases } = this.#options;
    return unlessUnavailable(control.request('promote', { ...settings, aliases: aliases?.(), epoch }), false);
  }

  /**
   * Records whether the directory has the cluster's current data; a shared one always has. The write is
   * asynchronous, so that a frozen volume does not block the node. After a failure, the next call repeats it.
   */
  record(state: EpochState): Promise<void> {
    const { cluster, epoch, isAlone, is_shared, has_adopt_flag } = this.#options;
    const state_path = this.#state_path;
    if (!this.#is_replicated || is_shared || state_path === undefined) return this.#recording;
    const is_only_copy = isAlone();
    if (this.#recorded === `${state} ${is_only_copy}`) return this.#recording;
    this.#recorded = `${state} ${is_only_copy}`;
    const marker = {
      ...cluster(),
      epoch: epoch(),
      state,
      is_only_copy,
      is_adopting: has_adopt_flag,
      lock: START_LOCK,
    };
    this.#recording = this.#recording
      .then(() => replaceMarker(rolePath(state_path), { ...marker, excluded: this.#excluded }))
      .catch(() => (this.#recorded = undefined));
    return this.#recording;
  }

  async #follow(): Promise<void> {
    const settings = this.#settings;
    // The marker may have been deleted, or a link changed.
    if (readMarker(rolePath(settings.state_path))?.state !== 'replica') this.#recorded = undefined;
    const recording = this.record('replica');
    // The request must not wait for the marker, because it could then follow a promotion.
    await this.#options.control.request('follow', settings).finally(() => recording);
  }

  async endEpoch(end: EpochEnd, is_stalled: boolean): Promise<void> {
    const recording = is_stalled ? undefined : this.record(end);
    this.#checkout.noteEpochEnded();
    if (this.#is_replicated && !is_stalled && this.#epoch_state_path !== undefined) {
      amendDirectoryMarker(this.#epoch_state_path, 'program-exited');
    }
    await Promise.all([recording, unlessUnavailable(this.#options.control.request('release', {}), true)]);
  }

  noteEpochs(epochs: Epochs): void {
    this.#contents = contentsOf(epochs);
  }

  /**
   * Called every second. `is_replica`: the directory is to follow the local replica, which is caught up.
   */
  async poll(is_replica: boolean, pids: () => number[], is_serving = false): Promise<void> {
    const { control, cluster, is_shared, log } = this.#options;
    try {
      if (!this.#is_replicated) this.#searchFiles();
      else if (is_replica && !is_shared) await this.#follow();
      const status = await control.request('status', { pids: pids(), entry: cluster().entry, is_serving });
      this.#checkout.noteReport(status);
      this.#problem = this.#checkout.failure;
      this.#warnOfWatches(status);
    } catch (error) {
      if (error instanceof ReplicaUnavailableError) this.#checkout.noteUnavailable();
      else this.#problem = describeError(error);
    }
    const ineligible = this.ineligible?.text;
    if (ineligible !== undefined && ineligible !== this.#logged) {
      log('warn', 'keep-ineligible', `this node cannot become the primary: ${ineligible}`);
    }
    this.#logged = ineligible;
  }

  #warnOfWatches({ watches, max_watches }: DirectoryStatus): void {
    const { log, path } = this.#options;
    if (this.#has_warned || max_watches === null || watches < MAX_WATCH_SHARE * max_watches) return;
    this.#has_warned = true;
    const text =
      `${path} uses ${watches} of ${max_watches} inotify watches; ` +
      'as the primary, this node checks every further file before each response. ' +
      `Raise the limit as root: sysctl -w fs.inotify.max_user_watches=${4 * max_watches}`;
    log('warn', 'keep-watches', text);
  }

  /** The state directory is on the same file system, and is not replicated. */
  get volume(): Volume {
    return { name: this.#options.path, directory: this.#state_path ?? statePathOf(this.path) };
  }

  get ineligible(): Condition | undefined {
    return this.#checkout.ineligibleFor(this.#problem);
  }

  /** Another process uses the directory. */
  get conflict(): string | undefined {
    return this.#checkout.conflict;
  }

  /** Why a failover to this node would be slow, or would change which files are replicated. */
  get warning(): string | undefined {
    const ignore = this.#other_patterns;
    if (ignore !== undefined) {
      return (
        `its --keep-ignore patterns differ from the cluster's (${ignore.join(' ') || 'none'}), ` +
        'and replace them when it becomes the primary'
      );
    }
    if (this.#checkout.last?.lacks_owners === true) {
      return 'the replicated files have several owners, which this node cannot apply. Run it as root, with CAP_CHOWN';
    }
    return this.#is_replicated ? this.checkout_wait?.text : undefined;
  }

  /** The cluster's patterns, if they are known to differ from this node's. */
  get #other_patterns(): string[] | undefined {
    const ignore = this.#is_replicated ? this.#checkout.last?.ignore.map(plainPattern) : undefined;
    return ignore && ignore.join() !== forStatus(() => this.patterns, ignore).join() ? ignore : undefined;
  }

  /**
   * The `ignore` field of this node's report. A switchover can choose a node that has just started, before it
   * knows the cluster's patterns. Until its checkout is ready, they may be those of an empty store.
   */
  get reported_patterns(): string | undefined {
    const knows_patterns = this.#is_replicated && this.#checkout.is_ready;
    if (knows_patterns && this.#other_patterns === undefined) return undefined;
    return forStatus(() => formatPatterns(this.patterns), undefined);
  }

  /** On the primary, adopts the patterns that its successor has reported, if it has only removed some. */
  adoptPatterns(reported: string | undefined): void {
    const ignore = patternsToAdopt(reported, this.#checkout.last?.ignore ?? []);
    // If the replica process is not running, the epoch ends without a last cut.
    if (ignore !== undefined) this.#options.control.request('setPatterns', { ignore }).catch(() => undefined);
  }

  get checkout_wait(): Condition | undefined {
    if (this.#options.is_shared || (this.#is_replicated && this.#checkout.is_ready)) return undefined;
    return {
      code: 'checkout-incomplete',
      text: `it is still writing the replicated files to ${this.#options.path}`,
    };
  }

  get in_use(): readonly string[] {
    return this.#checkout.in_use;
  }

  get copy(): CopyProgress | undefined {
    return this.#checkout.copy;
  }

  /** Undefined until the log has a directory. */
  get status(): (DirectoryReport & { readonly bytes: number }) | undefined {
    if (!this.#is_replicated || this.#checkout.last === undefined) return undefined;
    const { files, bytes, watches, max_watches, costly } = this.#checkout.last;
    const set_aside = forStatus(() => setAsideDirectories(this.volume.directory), []);
    const discarded = forStatus(() => discardedDirectories(this.volume.directory), []);
    return { path: this.#options.path, files, bytes, watches, max_watches, costly, set_aside, discarded };
  }

  /** As in `status`, but without reading a directory. */
  get bytes(): number | undefined {
    return this.#is_replicated ? this.#checkout.last?.bytes : undefined;
  }
}

/** Whether a directory has anything to replicate, apart from empty directories. */
function hasFiles(top: string, rules: IgnoreRules): boolean {
  const directories = [top];
  for (const directory of directories) {
    for (const path of list(directory).map((name) => `${directory}/${name}`)) {
      const is_ignored = rules.matches(path.slice(top.length + 1), () => isRealDirectory(path));
      const stats = is_ignored ? undefined : lstat(path);
      const type = stats && typeOf(stats);
      if (type === undefined) continue;
      if (type !== 'directory') return true;
      directories.push(path);
      if (directories.length > MAX_SEARCHED) return true;
    }
  }
  return false;
}
