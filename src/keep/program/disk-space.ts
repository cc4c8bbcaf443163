import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';

const MIB = 2 ** 20;

/** With less room than that a database takes no more writes soon; with so much more it does again. */
const LEAST_BYTES = 8 * MIB;
const ENOUGH_BYTES = 64 * MIB;

/** How often the disk is asked. */
const POLL_INTERVAL_MS = 1_000;

/** So many bytes can still be written where this file lies. */
async function freeBytes(file: string): Promise<number> {
  const { bavail, bfree, bsize } = await statfs(dirname(file));
  // A part of many disks is kept for the superuser.
  return (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}

/** Whether the program has room for its database here. Without it, its writes fail, and another machine may have some. */
export class DiskSpace {
  readonly #file: string;
  readonly #log: Log;
  readonly #free: (file: string) => Promise<number>;
  #asked_ms = -Infinity;
  is_full = false;

  constructor(file: string, log: Log, free = freeBytes) {
    this.#file = file;
    this.#log = log;
    this.#free = free;
  }

  /** To be called now and then. */
  async poll(now_ms = performance.now()): Promise<void> {
    if (now_ms - this.#asked_ms < POLL_INTERVAL_MS) return;
    this.#asked_ms = now_ms;
    try {
      const free_bytes = await this.#free(this.#file);
      const isFull = free_bytes < (this.is_full ? ENOUGH_BYTES : LEAST_BYTES);
      if (isFull !== this.is_full) this.#tell(isFull, free_bytes);
      this.is_full = isFull;
    } catch (error) {
      this.#log('debug', 'keep-room', `${this.#file}: ${describeError(error)}`);
    }
  }

  #tell(is_full: boolean, free_bytes: number): void {
    if (is_full)
      this.#log(
        'error',
        'keep-full',
        `no room is left for ${this.#file}: another machine runs the program if one has room. Make some here`,
        { free_bytes },
      );
    else this.#log('info', 'keep-room', `there is room for ${this.#file} again`, { free_bytes });
  }
}
