import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { FileChunk } from '../common/log-entries.js';
import { KeepError } from '../common/errors.js';
import { ChunkWindow } from './chunk-window.js';
import { sizeOf } from '../replica/snapshot.js';
import type { Changeset } from '../sqlite/captured-changeset.js';
import { WalReader } from '../sqlite/wal-reader.js';

/** Between two tries to follow a database that a program has for itself. */
const RETRY_MS = 20;

/** A line for people comes after so many of them. */
const TRIES_PER_LINE = 100;

/** How far a change of so many parts is on its way to the log is told after that, and again. */
const MANY_PARTS = 20;
const PROGRESS_MS = 5_000;

/** A program that commits all the time is looked at so often for a moment in which it doesn't. */
const MAX_LOOKS = 100;

/** No program has made a table yet, so it has committed nothing. */
const NOTHING_YET = new Set(['missing', 'empty']);

export interface ChangeCaptureOptions {
  readonly paths: readonly string[];
  readonly log: Log;
  /** Nobody can say any more what the program has committed. */
  readonly onLost: () => void;
}

/** What was found in one database, on its way to the log. */
interface Found {
  readonly file: number;
  readonly change: Changeset;
  readonly parts: ChunkWindow;
}

/** The databases of a kept program in one epoch: what was committed, in parts for the log. */
export class ChangeCapture {
  readonly #options: ChangeCaptureOptions;
  readonly #followed: (WalReader | undefined)[] = [];
  #found: Found[] = [];
  #is_closed = false;
  #told_ms = 0;

  constructor(options: ChangeCaptureOptions) {
    this.#options = options;
  }

  /** The files are fresh copies of what the log has. Where there is none, the program hasn't made that database yet. */
  async follow(): Promise<void> {
    for (const [file, path] of this.#options.paths.entries())
      if (sizeOf(path) > 0) this.#use(file, await WalReader.open(path, { is_logged: true }));
  }

  /** How many parts the log lacks of what was committed before; undefined: nobody waits for that any more. */
  async poll(): Promise<number | undefined> {
    this.#found = [];
    try {
      for (const [file, path] of this.#options.paths.entries())
        if (this.#followed[file] === undefined) this.#use(file, await this.#meet(path));
      for (;;) {
        if (this.#isOver()) return undefined;
        const are_new = this.#lookAtAll();
        if (!this.#followed.some((one) => one?.readAhead() === true)) return this.#take(are_new);
        await turn();
      }
    } catch (error) {
      if (this.#is_closed) return undefined;
      const { log, onLost } = this.#options;
      log('error', 'keep-lost', describeError(error));
      onLost();
      return undefined;
    }
  }

  /** How many parts were found last. */
  get count(): number {
    return this.#found.reduce((sum, { parts }) => sum + parts.length, 0);
  }

  /** Whether nothing was committed since `look` began. */
  get is_latest(): boolean {
    const { paths } = this.#options;
    try {
      return paths.every((path, file) => {
        const followed = this.#followed[file];
        return followed === undefined ? sizeOf(path) === 0 : !followed.poll();
      });
    } catch {
      // The next look says why.
      return false;
    }
  }

  /**
   * In which databases something was committed. A program may write into one what it has read in another: so all are seen as they were at one
   * moment, unless it never stops committing.
   */
  #lookAtAll(): (boolean | undefined)[] {
    const all = this.#followed;
    if (all.length === 1) return all.map((one) => one?.poll());
    let are_new: (boolean | undefined)[] = [];
    for (let polls = 0, seen = ''; polls < MAX_LOOKS; polls++) {
      are_new = all.map((one) => one?.poll());
      const now = all.map((one) => one?.seen).join();
      if (now === seen) break;
      seen = now;
    }
    return are_new;
  }

  /** Takes what was seen, and says how many parts it has. */
  #take(are_new: readonly (boolean | undefined)[]): number {
    for (const [file, one] of this.#followed.entries()) {
      const change = are_new[file] === true ? one?.takeSeen() : undefined;
      if (change !== undefined) this.#found.push({ file, change, parts: new ChunkWindow(change) });
    }
    this.#told_ms = performance.now();
    return this.count;
  }

  /** The database that a program has made by itself, with all that is in it; undefined if there is none yet. */
  async #meet(path: string): Promise<WalReader | undefined> {
    const { log } = this.#options;
    for (let tries = 1; !this.#is_closed; tries++) {
      try {
        return await WalReader.open(path, { is_logged: false });
      } catch (error) {
        if (!(error instanceof KeepError)) throw error;
        if (NOTHING_YET.has(error.code)) return undefined;
        if (tries % TRIES_PER_LINE === 1) log('warn', 'keep-waits', error.message);
        await pause(RETRY_MS);
      }
    }
    return undefined;
  }

  /** Whoever has closed this meanwhile wants no locks on the files any more. */
  #use(file: number, followed: WalReader | undefined): void {
    if (this.#is_closed) followed?.close();
    else this.#followed[file] = followed;
  }

  /** It may have been closed while something was awaited. */
  #isOver(): boolean {
    return this.#is_closed;
  }

  /** A part of what was found last; undefined if it can't be had any more. */
  part(number: number): FileChunk | undefined {
    this.#tellProgress(number);
    try {
      let first = 0;
      for (const { file, parts } of this.#found) {
        if (number < first + parts.length) return { file, content: parts.part(number - first) };
        first += parts.length;
      }
    } catch (error) {
      this.#options.log('error', 'keep-lost', describeError(error));
    }
    return undefined;
  }

  #tellProgress(done: number): void {
    const now_ms = performance.now();
    if (this.count < MANY_PARTS || now_ms - this.#told_ms < PROGRESS_MS) return;
    this.#told_ms = now_ms;
    const share = Math.floor((100 * done) / this.count);
    const { paths, log } = this.#options;
    log('info', 'keep-sends', `copies what is new in ${paths.join(', ')} to the other nodes: ${share} %`);
  }

  /** The log has all that was found last. */
  confirm(): void {
    for (const { file, change } of this.#found) this.#followed[file]?.confirm(change);
    this.#found = [];
  }

  close(): void {
    this.#is_closed = true;
    this.#found = [];
    for (const one of this.#followed.splice(0)) one?.close();
  }
}
