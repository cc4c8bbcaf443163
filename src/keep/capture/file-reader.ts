/**
 * Compares local files with the store, piece by piece, and passes the differences to `Patches` and
 * `CutCheck`.
 *
 * Within the compared range, `Patches` receives every block that differs from the store. It also receives
 * every block with a pending result of an earlier comparison, because the program may have restored the old
 * bytes. A hole is skipped only where the file, the store and the pending blocks all have no data.
 */
import { fstatSync, type BigIntStats } from 'node:fs';
import { BLOCK_BYTES } from '../../common/block-checksum.js';
import { awaitWrite, nextData } from '../../common/holes.js';
import { KeepError, OR_IGNORE } from '../common/errors.js';
import type { Work } from '../common/work.js';
import { PIECE_BYTES } from '../store/contents.js';
import { MAX_FILE_BYTES } from '../store/records.js';
import type { Store } from '../store/store.js';
import type { CutCheck } from './cut-check.js';
import type { Patches } from './patches.js';
import { accessing, readAt, shown } from '../fs/paths.js';
import type { Extent, Range } from './journals/wal-tracker.js';

const MALLOC_HEADER_BYTES = 16;
const ZEROS = Buffer.alloc(PIECE_BYTES);

/** An open file in the directory, and its inode in the store. */
export interface Source {
  readonly id: number;
  readonly fd: number;
  readonly path: string;
}

export class FileReader {
  readonly #store: Store;
  readonly #patches: Patches;
  readonly #check: CutCheck;
  readonly #local = newPiece();
  readonly #stored = newPiece();
  /** The total that was compared. */
  bytes = 0;

  constructor(store: Store, patches: Patches, check: CutCheck) {
    this.#store = store;
    this.#patches = patches;
    this.#check = check;
  }

  /** Compares a file, or an extent of it and all that it has gained. Returns its status from before that. */
  *compareFile(source: Source, { ranges, from }: Extent = { ranges: [], from: 0 }): Work<BigIntStats> {
    // A write sets ctime before it copies its bytes, so an unchanged ctime would not reveal the rest of it.
    accessing(source.path, () => awaitWrite(source.fd));
    const stats = fstatSync(source.fd, { bigint: true });
    const tail = Math.min(from, this.#store.table.get(source.id)?.size ?? 0);
    for (const range of joined([...ranges.filter(([start]) => start < tail), [tail, Infinity]])) {
      yield* this.compare(source, Number(stats.size), range);
    }
    return stats;
  }

  /** Compares the blocks that overlap a range. `onBytes` receives all of them, including those in holes. */
  *compare(
    source: Source,
    size: number,
    [start, end]: Range,
    onBytes?: (bytes: Buffer, offset: number) => void,
  ): Work {
    const { id, fd, path } = source;
    if (size > MAX_FILE_BYTES) {
      const text =
        `cannot replicate ${shown(path)}: it is larger than ${MAX_FILE_BYTES / 2 ** 40} TiB. ` +
        `Make it smaller, ${OR_IGNORE}`;
      throw new KeepError('unsupported', text);
    }
    this.#check.noteFile(id, size);
    const limit = Math.min(Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES, size);
    for (let offset = floorToBlock(start); offset < limit;) {
      const local = this.#local.subarray(0, Math.min(PIECE_BYTES, limit - offset));
      accessing(path, () => readAt(fd, local, offset));
      onBytes?.(local, offset);
      this.#comparePiece(id, local, offset);
      offset += PIECE_BYTES;
      if (offset < limit && onBytes === undefined && local.equals(ZEROS)) {
        offset = this.#skipHole(source, offset);
      }
      yield;
    }
  }

  /** Returns the next offset at which the file, the store or an earlier comparison has data. */
  #skipHole({ id, fd }: Source, offset: number): number {
    const local = nextData(fd, offset);
    const next = local === offset ? local : Math.min(local, this.#store.contents.nextData(id, offset));
    return next === offset ? next : floorToBlock(Math.min(next, this.#patches.nextPending(id, offset)));
  }

  #comparePiece(id: number, local: Buffer, offset: number): void {
    const { contents } = this.#store;
    const stored = contents.read(id, this.#stored.subarray(0, local.length), offset);
    const stored_size = contents.sizeOf(id);
    const is_equal = local.equals(stored);
    this.bytes += local.length;
    this.#check.notePiece(id, offset, local, stored, is_equal);
    if (is_equal && !this.#patches.hasPending(id)) return;
    for (let at = 0; at < local.length; at += BLOCK_BYTES) {
      if (is_equal && !this.#patches.isPending(id, offset + at)) continue;
      const before = offset + at < stored_size ? stored.subarray(at, at + BLOCK_BYTES) : undefined;
      this.#patches.compare(id, offset + at, local.subarray(at, at + BLOCK_BYTES), before);
    }
  }
}

/**
 * `malloc` puts a large buffer 16 bytes after the start of a page. On AMD EPYC, the kernel copies to such an
 * address three times more slowly, so the piece starts at the next page.
 */
function newPiece(): Buffer {
  const padding_bytes = BLOCK_BYTES - MALLOC_HEADER_BYTES;
  return Buffer.allocUnsafeSlow(padding_bytes + PIECE_BYTES).subarray(padding_bytes);
}

/**
 * Joins each range with the previous one if it continues it. A large transaction lists thousands of adjacent
 * pages.
 */
function joined(ranges: readonly Range[]): Range[] {
  const result: [start: number, end: number][] = [];
  for (const [start, end] of ranges) {
    const last = result.at(-1);
    if (last?.[1] === start) last[1] = end;
    else result.push([start, end]);
  }
  return result;
}

function floorToBlock(offset: number): number {
  return Math.floor(offset / BLOCK_BYTES) * BLOCK_BYTES;
}
