import { statSync } from 'node:fs';
import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import type { FileChunk } from '../common/log-entries.js';
import { sizeOf } from '../replica/snapshot.js';
import type { Changeset } from '../sqlite/captured-changeset.js';
import { resolveLinks } from '../sqlite/paths.js';
import { WalReader, type FilePosition } from '../sqlite/wal-reader.js';
import { ChunkWindow } from './chunk-window.js';
import { DatabaseUse } from './database-use.js';
import type { Stray } from '../program/stray-database.js';

/**
 * The time that one poll waits for a lock, and the delay before a blocked poll returns. Both are far below
 * the freeze timeout.
 */
const ATTACH_MS = 20;
const BLOCKED_MS = 20;

/** The reason for a blocked poll is reported once it has lasted this long. */
const REPORT_MS = 2_000;

/** A new database is attached once it has been unchanged for this long, unless output is waiting. */
export const QUIET_MS = 200;

/** Progress is logged at this interval for a changeset with many chunks. */
const MANY_CHUNKS = 20;
const PROGRESS_MS = 5_000;

/** The number of attempts to sample several databases at one instant. */
const MAX_SAMPLES = 100;

/** The program has created no table yet, so it has committed nothing. */
const NOTHING_YET = new Set(['missing', 'empty']);

/**
 * When to attach to a database that the program has just created. Attaching takes an exclusive lock for a
 * moment, which makes the migrations of a program without a busy timeout fail.
 */
export type AttachMode = 'later' | 'when-quiet' | 'now';

export interface ChangeCaptureOptions {
  /** The `--keep` paths. */
  readonly paths: readonly string[];
  /** Returns the same database in this node's replica. */
  readonly replicaOf: (file: number) => string;
  /** See `StrayDatabases.find`. */
  readonly findStray: (unopened: readonly string[], is_all: boolean) => Stray | undefined;
  /** Whether the program or a command has this file open, or its descriptors are hidden. */
  readonly mayHaveOpen: (path: string) => boolean;
  readonly log: Log;
  /** A database that did not come from the log was attached. */
  readonly onAttached: (reader: WalReader) => void;
  /** The program's commits can no longer be determined, so the epoch must end. */
  readonly onLost: () => void;
}

interface PendingChangeset {
  readonly file: number;
  readonly changeset: Changeset;
  readonly chunks: ChunkWindow;
}

/** Captures the commits of all the program's databases during one epoch, as chunks for the log. */
export class ChangeCapture {
  readonly #options: ChangeCaptureOptions;
  readonly #readers: (WalReader | undefined)[] = [];
  #pending: PendingChangeset[] = [];
  #is_stopped = false;
  readonly #use = new DatabaseUse(() => this.readers);
  /** The number of `endCommand` calls in progress. They wait for a poll that is not blocked. */
  #ending = 0;
  #progress_ms = 0;
  #blocked:
    | { readonly since_ms: number; readonly reason: string | undefined; is_logged: boolean }
    | undefined;

  constructor(options: ChangeCaptureOptions) {
    this.#options = options;
  }

  get readers(): WalReader[] {
    return this.#readers.filter((reader) => reader !== undefined);
  }

  /** How much of each database is in the log. */
  get positions(): (FilePosition | undefined)[] {
    return Array.from(this.#readers, (reader) => reader?.position);
  }

  /** Whether the last poll could not determine the commits. */
  get is_blocked(): boolean {
    return this.#blocked !== undefined;
  }

  /** Why responses have been withheld for some time; undefined if they have not. */
  get problem(): string | undefined {
    return this.#blocked?.is_logged === true ? this.#blocked.reason : undefined;
  }

  /** Whether the program itself has opened every database. */
  get is_all_opened(): boolean {
    const { readers } = this;
    return readers.length === this.#options.paths.length && readers.every((one) => this.#use.isOpened(one));
  }

  /** Call before the pre-start command or a command of `paxosd exec` starts. */
  beginCommand(): void {
    this.#use.beginCommand();
  }

  /**
   * See `DatabaseUse.endCommand`. A blocked capture may be waiting for the program, and a program without
   * locks would continue to write to a deleted WAL.
   */
  async endCommand(isAborted: () => boolean): Promise<void> {
    this.#ending++;
    await this.#use.endCommand(
      (wal) =>
        this.#is_stopped ||
        this.#blocked?.reason !== undefined ||
        isAborted() ||
        this.#options.mayHaveOpen(wal),
    );
    this.#ending--;
  }

  #findStray(): Stray | undefined {
    const { paths, findStray } = this.#options;
    const unopened = paths.flatMap((path, file) => {
      const reader = this.#readers[file];
      if (reader === undefined) return [resolveLinks(path)];
      return this.#use.isOpened(reader) ? [] : [reader.path];
    });
    return unopened.length === 0 ? undefined : findStray(unopened, unopened.length === paths.length);
  }

  /**
   * Attaches to fresh copies of the replica. A missing file is a database that the program has not created
   * yet.
   */
  async follow(): Promise<void> {
    for (const [file, path] of this.#options.paths.entries())
      if (sizeOf(path) > 0) this.#add(file, await WalReader.open(path, { is_logged: true }));
  }

  /**
   * Captures the new commits and returns their number of chunks. `blocked` means that the commits cannot be
   * determined yet, so no output may be released. Returns undefined if the epoch has ended.
   */
  async poll(mode: AttachMode = 'now'): Promise<number | 'blocked' | undefined> {
    this.#pending = [];
    try {
      const result = (await this.#attachAll(this.#ending > 0 ? 'now' : mode)) ?? (await this.#capture());
      if (this.#isStopped()) return undefined;
      if (typeof result !== 'number') return await this.#block(result.reason);
      this.#blocked = undefined;
      return result;
    } catch (error) {
      if (this.#is_stopped) return undefined;
      this.#options.log('error', 'keep-lost', describeError(error));
      this.#options.onLost();
      return undefined;
    }
  }

  async #block(reason: string | undefined): Promise<'blocked'> {
    const now_ms = performance.now();
    if (this.#blocked === undefined || this.#blocked.reason !== reason)
      this.#blocked = { since_ms: now_ms, reason, is_logged: false };
    if (reason !== undefined && !this.#blocked.is_logged && now_ms - this.#blocked.since_ms >= REPORT_MS) {
      this.#blocked.is_logged = true;
      this.#options.log('warn', 'keep-waits', `withholding responses: ${reason}`);
    }
    await pause(BLOCKED_MS);
    return 'blocked';
  }

  /** Attaches to the databases that the program has created. Returns undefined if none remains. */
  async #attachAll(mode: AttachMode): Promise<Blocked | undefined> {
    const { paths, onAttached } = this.#options;
    for (const [file, path] of paths.entries()) {
      if (this.#readers[file] !== undefined || sizeOf(path) === 0) continue;
      if (mode === 'later' || (mode === 'when-quiet' && !isQuiet(path))) return {};
      try {
        const reader = await WalReader.open(path, { is_logged: false, timeout_ms: ATTACH_MS });
        if (this.#add(file, reader)) onAttached(reader);
      } catch (error) {
        if (!(error instanceof KeepError)) throw error;
        if (!NOTHING_YET.has(error.code)) return { reason: error.message };
      }
    }
    return this.#checkForStray();
  }

  #checkForStray(): Blocked | undefined {
    const stray = this.#findStray();
    if (stray === undefined) return undefined;
    const reason =
      `the program writes to ${stray.path}, which is not replicated, and has not opened ${stray.instead_of}. ` +
      `Make --keep name the file that the program opens. If it need not be replicated, add --keep-ignore ${stray.path}`;
    // The program may still create the right database.
    if (sizeOf(stray.instead_of) === 0) return { reason };
    throw new KeepError('bypassed', reason);
  }

  async #capture(): Promise<number | Blocked> {
    for (;;) {
      if (this.#isStopped()) return {};
      const has_commits = this.#sample();
      if (has_commits === undefined)
        return { reason: 'the program commits to its databases without a pause' };
      const modified = this.#readers.findIndex((reader) => reader?.is_modified === true);
      const reader = this.#readers[modified];
      if (reader !== undefined) {
        reader.verify(this.#options.replicaOf(modified));
        return { reason: `another process has modified ${reader.path}; comparing it with the replica` };
      }
      if (!this.#readers.some((one) => one?.readAhead() === true)) return this.#take(has_commits);
      await turn();
    }
  }

  /** The number of chunks that the last poll captured. */
  get count(): number {
    return this.#pending.reduce((sum, { chunks }) => sum + chunks.length, 0);
  }

  /** Whether it is certain that nothing was committed since the last poll. */
  get is_latest(): boolean {
    if (this.is_blocked) return false;
    try {
      if (this.#findStray() !== undefined) return false;
      return this.#options.paths.every((path, file) => {
        const reader = this.#readers[file];
        return reader === undefined ? sizeOf(path) === 0 : !reader.poll() && !reader.is_modified;
      });
    } catch {
      // The next poll reports the error.
      return false;
    }
  }

  /**
   * Returns which databases have new commits. A program may write to one database data that it read from
   * another, so the sample is valid only if two consecutive passes agree. Returns undefined if none do.
   */
  #sample(): (boolean | undefined)[] | undefined {
    const readers = this.#readers;
    if (readers.length === 1) return readers.map((reader) => reader?.poll());
    let previous: string | undefined;
    for (let samples = 0; samples < MAX_SAMPLES; samples++) {
      const has_commits = readers.map((reader) => reader?.poll());
      const seen = readers.map((reader) => reader?.seen).join();
      if (seen === previous) return has_commits;
      previous = seen;
    }
    return undefined;
  }

  #take(has_commits: readonly (boolean | undefined)[]): number {
    for (const [file, reader] of this.#readers.entries()) {
      const changeset = has_commits[file] === true ? reader?.takeSeen() : undefined;
      if (changeset !== undefined)
        this.#pending.push({ file, changeset, chunks: new ChunkWindow(changeset) });
    }
    this.#progress_ms = performance.now();
    return this.count;
  }

  /** Returns false, and releases the reader's locks, if the epoch ended while it was being opened. */
  #add(file: number, reader: WalReader): boolean {
    if (this.#is_stopped) reader.close();
    else this.#readers[file] = reader;
    return !this.#is_stopped;
  }

  /** A method, because the compiler assumes that a field keeps its value across an `await`. */
  #isStopped(): boolean {
    return this.#is_stopped;
  }

  /** Returns a chunk of the last poll, or undefined if it can no longer be read. */
  part(number: number): FileChunk | undefined {
    this.#logProgress(number);
    try {
      let first = 0;
      for (const { file, chunks } of this.#pending) {
        if (number < first + chunks.length) return { file, content: chunks.part(number - first) };
        first += chunks.length;
      }
    } catch (error) {
      this.#options.log('error', 'keep-lost', describeError(error));
    }
    return undefined;
  }

  #logProgress(done: number): void {
    const now_ms = performance.now();
    if (this.count < MANY_CHUNKS || now_ms - this.#progress_ms < PROGRESS_MS) return;
    this.#progress_ms = now_ms;
    const percent = Math.floor((100 * done) / this.count);
    const { paths, log } = this.#options;
    log('info', 'keep-sends', `replicating a large change to ${paths.join(', ')}: ${percent}%`);
  }

  /** The log has accepted everything that the last poll captured. */
  confirm(): void {
    for (const { file, changeset } of this.#pending) this.#readers[file]?.confirm(changeset);
    this.#pending = [];
  }

  /** Stops capturing. The locks are held until `close`, so that a dying program cannot checkpoint. */
  stop(): void {
    this.#is_stopped = true;
    this.#pending = [];
  }

  close(): void {
    this.stop();
    for (const reader of this.#readers.splice(0)) reader?.close();
  }
}

/** A poll cannot complete. A wait that is part of a normal start has no reason. */
interface Blocked {
  readonly reason?: string;
}

/** Returns when a database or one of its journals was last written, as Unix time. */
export function lastWrite_ms(path: string): number {
  const database = resolveLinks(path);
  const mtimeOf = (suffix: string): number =>
    statSync(database + suffix, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return Math.max(...['', '-wal', '-journal'].map(mtimeOf));
}

export function isQuiet(path: string): boolean {
  return Math.abs(Date.now() - lastWrite_ms(path)) >= QUIET_MS;
}
