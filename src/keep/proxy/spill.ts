/**
 * Moves the data that waits for slow readers from memory to files.
 *
 * The proxy reads ahead of each client, because output leaves only once per replication cycle or round trip
 * between nodes. It cannot know which client will pause, and cannot give data back to the program. A few paused
 * downloads would thus hold the budgets of `ProxyLimits` and of a tunnel, and leave all others a minimal
 * window. Once the queues of all channels exceed `MAX_QUEUED_BYTES`, those that move slowly are therefore
 * written to files, and their channels read ahead less (`Channel.read_ahead_bytes`).
 *
 * Invariants:
 *
 * - Data leaves memory only after its write has succeeded. Without disk space it stays there, within the
 *   budgets.
 * - One file operation runs at a time, because the journal uses the same thread pool.
 * - No file is flushed or outlives its connection. Those that a crash has left are removed at the next start.
 */
import { mkdir, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../../common/errors.js';
import { readWholeFile } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { atNextTick } from '../../common/ticks.js';

/** A single slow client needs no file, and this much leaves the others their large reads. */
export const MAX_QUEUED_BYTES = 6 * 1024 * 1024;

/** A reader is slow if it would need longer than this for its queue. */
const CHECK_INTERVAL_MS = 500;

/** The files use at most this share of the space that would be free without them, less the reserve. */
const MAX_SPACE_SHARE = 0.25;
const RESERVED_BYTES = 128 * 1024 * 1024;

/** Consecutive chunks of one channel's input. */
export interface SpillFile {
  readonly path: string;
  readonly bytes: number;
}

/** A channel whose listener has not taken all input. */
export interface SpillableQueue {
  /** The part that is in memory. */
  readonly queued_bytes: number;
  /** Whether the listener has taken less since the previous call than is queued now. */
  checkIsSlow(): boolean;
  /** Moves the queued data to files. Rejects if a write fails. */
  spillQueue(): Promise<void>;
}

export class Spill {
  readonly #directory: string;
  readonly #log: Log;
  readonly #queues = new Set<SpillableQueue>();
  #operations: Promise<unknown> = Promise.resolve();
  #last_file = 0;
  #is_checking = false;
  #has_failed = false;
  /** The size of all files. */
  bytes = 0;

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#log = log;
  }

  /** Removes the files of an earlier process. */
  clear(): void {
    this.#discard(this.#directory);
  }

  /** Checks a queue periodically, until it is empty. */
  watch(queue: SpillableQueue): void {
    this.#queues.add(queue);
    this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    if (this.#is_checking || this.#queues.size === 0) return;
    this.#is_checking = true;
    atNextTick(CHECK_INTERVAL_MS, () => void this.#check());
  }

  async #check(): Promise<void> {
    const slow = [...this.#queues].filter((queue) => queue.checkIsSlow());
    let queued_bytes = 0;
    for (const queue of this.#queues) {
      queued_bytes += queue.queued_bytes;
      if (queue.queued_bytes === 0) this.#queues.delete(queue);
    }
    if (queued_bytes > MAX_QUEUED_BYTES && slow.length > 0) await this.#spill(slow);
    this.#is_checking = false;
    this.#scheduleCheck();
  }

  async #spill(queues: readonly SpillableQueue[]): Promise<void> {
    try {
      for (const queue of queues) await queue.spillQueue();
      this.#has_failed = false;
    } catch (error) {
      const text =
        `cannot buffer the data of slow clients in ${this.#directory}: ${describeError(error)}; ` +
        'other large transfers may be slow. Free disk space on this node';
      if (!this.#has_failed) this.#log('warn', 'keep-proxy-spill', text);
      this.#has_failed = true;
    }
  }

  write(chunks: readonly Buffer[]): Promise<SpillFile> {
    const data = Buffer.concat(chunks);
    this.#last_file++;
    const path = join(this.#directory, String(this.#last_file));
    return this.#inTurn(async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await this.#requireSpace(data.length);
      await writeFile(path, data, { mode: 0o600 }).catch((error: unknown) => {
        this.#discard(path);
        throw error;
      });
      this.bytes += data.length;
      return { path, bytes: data.length };
    });
  }

  async #requireSpace(bytes: number): Promise<void> {
    const { bavail, bsize } = await statfs(this.#directory);
    const spare_bytes = bavail * bsize + this.bytes - RESERVED_BYTES;
    if (this.bytes + bytes > MAX_SPACE_SHARE * spare_bytes) throw new Error('too little space is free');
  }

  /** Resolves to undefined if the data is lost. */
  read({ path, bytes }: SpillFile): Promise<Buffer | undefined> {
    return this.#inTurn(async () => {
      try {
        const data = await readWholeFile(path);
        if (data.length !== bytes) throw new Error(`it has ${data.length} bytes instead of ${bytes}`);
        return data;
      } catch (error) {
        const text = `cannot read ${path}: ${describeError(error)}; resetting its connection. Check the disk`;
        this.#log('warn', 'keep-proxy-spill', text);
        return undefined;
      }
    });
  }

  remove({ path, bytes }: SpillFile): void {
    this.bytes -= bytes;
    this.#discard(path);
  }

  /** A file that remains is only surplus, and the next start removes it. */
  #discard(path: string): void {
    this.#inTurn(() => rm(path, { recursive: true, force: true })).catch(() => undefined);
  }

  #inTurn<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#operations.then(operation);
    this.#operations = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  }
}
