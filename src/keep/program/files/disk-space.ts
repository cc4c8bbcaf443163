/**
 * Monitors the free space for one replicated database or directory, so that the program can move to another
 * node before its writes fail. A volume needs more space to recover than to become full, so that the node's
 * eligibility does not flap. A failed measurement leaves the state unchanged.
 */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '../../../common/errors.js';
import type { Log } from '../../../common/logging.js';
import { RECOVERED_BYTES } from '../../replica/reclaim-space.js';

const MIB = 2 ** 20;

/** A volume counts as full below this amount of free space, until it has RECOVERED_BYTES. */
export const MIN_FREE_BYTES = 8 * MIB;

/** A small volume may never have RECOVERED_BYTES free, so this share of it suffices. */
const RECOVERED_SHARE = 0.25;

/**
 * The free blocks of ext4 include up to this many that it reserves for itself, and that not even root can
 * use.
 */
const EXT4_RESERVED_BLOCKS = 4096;

/** Returns the free space on the volume of `file`. */
export async function freeBytes(file: string): Promise<number> {
  const { bavail, bfree, bsize } = await statfs(dirname(file));
  // Many file systems reserve blocks for root.
  return (process.getuid?.() === 0 ? Math.max(bavail, bfree - EXT4_RESERVED_BLOCKS) : bavail) * bsize;
}

async function volumeBytes(file: string): Promise<number> {
  const { blocks, bsize } = await statfs(dirname(file));
  return blocks * bsize;
}

export class DiskSpace {
  readonly #file: string;
  readonly #log: Log;
  readonly #free: (file: string) => Promise<number>;
  readonly #size: (file: string) => Promise<number>;
  #recovered_bytes = RECOVERED_BYTES;
  is_full = false;

  constructor(file: string, log: Log, free = freeBytes, size = volumeBytes) {
    this.#file = file;
    this.#log = log;
    this.#free = free;
    this.#size = size;
  }

  /** Why the program cannot write its database here; undefined if it can. */
  get problem(): string | undefined {
    if (!this.is_full) return undefined;
    return `the volume of ${this.#file} is full. Free at least ${Math.ceil(this.#recovered_bytes / MIB)} MiB on it`;
  }

  /** `path` is the database with symbolic links resolved. */
  async poll(path = this.#file): Promise<void> {
    try {
      const free_bytes = await this.#free(path);
      if (free_bytes < MIN_FREE_BYTES) {
        const share_bytes = RECOVERED_SHARE * (await this.#size(path));
        this.#recovered_bytes = Math.min(RECOVERED_BYTES, Math.max(2 * MIN_FREE_BYTES, share_bytes));
      }
      const was_full = this.is_full;
      this.is_full = free_bytes < (was_full ? this.#recovered_bytes : MIN_FREE_BYTES);
      if (this.is_full === was_full) return;
      if (was_full) {
        this.#log('info', 'keep-room', `the volume of ${this.#file} has free space again`, { free_bytes });
      } else {
        const text =
          `less than ${MIN_FREE_BYTES / MIB} MiB free for ${this.#file}; ` +
          'failing over if another node has space. Free disk space on this node';
        this.#log('error', 'keep-full', text, { free_bytes });
      }
    } catch (error) {
      this.#log(
        'debug',
        'keep-room',
        `cannot read the free space for ${this.#file}: ${describeError(error)}`,
      );
    }
  }
}
