import {
  chmodSync,
  chownSync,
  closeSync,
  constants,
  existsSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Log } from '../../common/logging.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { KeepError } from '../common/errors.js';
import { describeProcesses, processesWithOpen } from '../../process/processes.js';
import { sizeOf } from '../replica/snapshot.js';
import { areEqual, committedBlocks, mainBlocks, readCommittedFrames } from '../sqlite/committed-state.js';
import { ALL_OF_DATABASE } from '../sqlite/locks.js';
import { isSameFile, resolveLinks, stampAt } from '../sqlite/paths.js';
import { markerPath, readMarker, type Marker } from './marker.js';
import {
  bytesWithJournals,
  discardedPath,
  JOURNALS,
  MAX_SET_ASIDE,
  moveDatabase,
  nextSetAsidePath,
  removeDatabase,
  setAsidePaths,
} from './set-aside.js';
import { openToUse } from '../sqlite/database-file.js';

/** Replaces the database on a former primary, so that opening it fails instead of returning stale data. */
const PLACEHOLDER =
  'This file is a placeholder. paxosd replicates this database, and this machine is a replica.\n' +
  'Use the database on the primary; "paxosd members" shows which machine that is.\n';

/** The mode of a working file if neither this machine nor the previous primary has one to copy. */
const DEFAULT_MODE = 0o600;

/** A program that is killed with its node can commit for this long after the last update of the marker. */
const LAST_COMMIT_MS = 1_000;

/**
 * `replicated`: the log has every commit in the file. `unacknowledged`: the file also has the commits that
 * were in progress when its epoch ended. `unknown`: anything else, which is the user's data.
 */
type Contents = 'replicated' | 'unacknowledged' | 'unknown';

/** The mode and owner of a file. */
interface Access {
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}

export interface WorkingFileOptions {
  /** The `--keep` path, which may be a symbolic link. */
  readonly path: string;
  /** The same database in this node's replica. */
  readonly replica: string;
  /** Whether a marker refers to this cluster's log, and this node has the log up to that point. */
  readonly isOwn: (marker: Marker) => boolean;
  readonly log: Log;
}

export function isPlaceholder(path: string): boolean {
  return sizeOf(path) === PLACEHOLDER.length && readFileSync(path, 'latin1') === PLACEHOLDER;
}

/** The database at one `--keep` path. It is deleted only if its contents are proven to exist elsewhere. */
export class WorkingFile {
  readonly #options: WorkingFileOptions;
  /** The mode and owner of the last file at the path. */
  #access: Access | undefined;

  constructor(options: WorkingFileOptions) {
    this.#options = options;
  }

  /** Resolved at each use, because a deployment may change the link. */
  get path(): string {
    return resolveLinks(this.#options.path);
  }

  /** Whether the path has a database or a journal, rather than nothing or a placeholder. */
  get has_data(): boolean {
    const { path } = this;
    return !isPlaceholder(path) && bytesWithJournals(path) > 0;
  }

  /** Whether a SQLite connection has the database open. */
  get is_open(): boolean {
    const fd = openToUse(this.path, constants.O_RDWR);
    if (fd === undefined) return false;
    try {
      return !tryLockRange(fd, ALL_OF_DATABASE, 'exclusive');
    } finally {
      closeSync(fd);
    }
  }

  /**
   * Whether the database was edited in place after its node shut down as the primary of `epoch` or a later
   * one.
   */
  async wasEditedOffline(epoch: number): Promise<boolean> {
    const { path } = this;
    const marker = readMarker(path);
    if (marker?.state !== 'stopped' || (marker.epoch < epoch && !marker.is_only_copy)) return false;
    // Even a reader changes a file that has unreplicated commits, by checkpointing them.
    if (marker.file?.is_logged !== true || !isSameFile(stampAt(path), marker.file.stamp)) return false;
    return (
      (await contentsByMarker(path, marker)) === 'unknown' && !(await this.#equals(this.#options.replica))
    );
  }

  /**
   * Empties the path. Does nothing and returns false if the file must be moved aside but was modified within
   * `quiet_ms`, because it may still be being written. Throws a `KeepError` if another process has the
   * database open, or if too many databases have been moved aside.
   */
  async clear(quiet_ms = 0): Promise<boolean> {
    const { path } = this;
    const file = existsSync(path) ? await open(path, 'r+') : undefined;
    try {
      this.#access = (await file?.stat()) ?? this.#access;
      if (file !== undefined && !tryLockRange(file.fd, ALL_OF_DATABASE, 'exclusive')) throw inUse(path);
      if (this.has_data) return await this.#displace(path, quiet_ms);
      await removeDatabase(path);
      return true;
    } finally {
      // Closing a large deleted file takes long, so it must not happen on the event loop.
      await file?.close();
    }
  }

  async #displace(path: string, quiet_ms: number): Promise<boolean> {
    const { isOwn, replica, log } = this.#options;
    const marker = readMarker(path);
    const contents = marker !== undefined && isOwn(marker) ? await contentsByMarker(path, marker) : 'unknown';
    if (contents === 'unacknowledged') {
      const to = discardedPath(path);
      await removeDatabase(to);
      await moveDatabase(path, to);
      const text = `moved ${path} to ${to}: it may contain commits that were never acknowledged. The next such file replaces it`;
      log('info', 'keep-aside', text);
      return true;
    }
    if (contents === 'unknown') {
      if (wasModifiedWithin(path, quiet_ms)) return false;
      const is_redundant = (await this.#equals(replica)) || (await this.#equals(setAsidePaths(path).at(-1)));
      if (!is_redundant) return this.#setAside(path);
    }
    await removeDatabase(path);
    return true;
  }

  async #setAside(path: string): Promise<true> {
    if (setAsidePaths(path).length >= MAX_SET_ASIDE) {
      throw new KeepError(
        'exists',
        `cannot move ${path} aside: there are already ${MAX_SET_ASIDE} files named ${path}.before-N. Review them, and move them to another directory`,
      );
    }
    const to = nextSetAsidePath(path);
    await moveDatabase(path, to);
    const text = `moved ${path} to ${to}: it may contain changes that are not in the replicated database. Apply them on the primary if they are needed`;
    this.#options.log('warn', 'keep-aside', text);
    return true;
  }

  async #equals(other: string | undefined): Promise<boolean> {
    const { path } = this;
    // `committedBlocks` does not see a rollback journal, or a WAL whose database is missing.
    if (other === undefined || sizeOf(path) === 0 || sizeOf(`${path}-journal`) > 0) return false;
    // If the main file was replaced beneath a WAL, the WAL may hide its contents.
    const stamp = readMarker(path)?.file?.stamp;
    const is_replaced = stamp !== undefined && stamp !== stampAt(path) && sizeOf(`${path}-wal`) > 0;
    if (is_replaced && !(await areEqual(mainBlocks(path), mainBlocks(other)))) return false;
    return areEqual(committedBlocks(path), committedBlocks(other));
  }

  /** Writes the placeholder after `clear`. It also preserves the mode and the owner for the next database. */
  async leavePlaceholder(): Promise<void> {
    writeFileSync(this.staging_path, PLACEHOLDER, { mode: DEFAULT_MODE });
    await this.install();
  }

  async removePlaceholder(): Promise<void> {
    if (isPlaceholder(this.path)) await rm(this.path);
  }

  /** The file that `install` moves into place. */
  get staging_path(): string {
    return `${this.path}.fresh`;
  }

  /**
   * Moves the staged file, if there is one, to the cleared path. `mode` applies if the path has never had a
   * file.
   */
  async install(mode = DEFAULT_MODE): Promise<void> {
    const { path, staging_path } = this;
    if (!existsSync(staging_path)) return;
    if (this.has_data) throw inUse(path);
    chmodSync(staging_path, (this.#access?.mode ?? mode) & 0o777);
    // A program that root starts may switch to another user, who must be able to write the file.
    const { uid, gid } = this.#access ?? statSync(dirname(path));
    if (process.getuid?.() === 0) chownSync(staging_path, uid, gid);
    await rename(staging_path, path);
  }
}

async function contentsByMarker(path: string, { file }: Marker): Promise<Contents> {
  if (file?.stamp !== stampAt(path) || sizeOf(`${path}-journal`) > 0) return 'unknown';
  const wal = await readCommittedFrames(path);
  const is_wal_logged =
    wal === undefined || (String(wal.salts.readBigUInt64LE()) === file.salts && wal.frames <= file.frames);
  if (is_wal_logged) return file.is_logged ? 'replicated' : 'unacknowledged';
  const is_of_epoch = statSync(`${path}-wal`).mtimeMs <= statSync(markerPath(path)).mtimeMs + LAST_COMMIT_MS;
  return is_of_epoch ? 'unacknowledged' : 'unknown';
}

function wasModifiedWithin(path: string, ms: number): boolean {
  return ['', ...JOURNALS].some((suffix) => {
    const changed_ms = statSync(path + suffix, { throwIfNoEntry: false })?.ctimeMs ?? 0;
    return Math.abs(Date.now() - changed_ms) < ms;
  });
}

function inUse(path: string): KeepError {
  const users = describeProcesses(processesWithOpen(path));
  return new KeepError(
    'in-use',
    `cannot replace ${path}: it is open in ${users}, whose later commits would be lost. Stop that process`,
  );
}
