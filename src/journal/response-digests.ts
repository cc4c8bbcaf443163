import { crc32 } from 'node:zlib';
import type { Log } from '../common/logging.js';
import type { Entry } from '../core/types/ids.js';
import { describeError, hasCode } from '../common/errors.js';
import { answersPath } from './segment.js';
import { writeFully, type Storage, type StorageFile } from './storage.js';

/** One disk block, so that a power failure leaves each block old, new or detectably damaged. */
const BLOCK_BYTES = 4096;

/**
 * A block starts with this magic number and its block number, and ends with a checksum of everything before
 * it.
 */
const MAGIC = 0x50584131;
const HEAD_BYTES = 8;
const SUM_AT = BLOCK_BYTES - 4;

/** Digests per block. */
const IN_BLOCK = (SUM_AT - HEAD_BYTES) / 4;

/** The file is a ring of at most 4 MiB, about a million responses. The newest blocks overwrite the oldest. */
const MAX_BLOCKS = 1024;

/**
 * A persistent digest of the response to each entry, used to verify that the application returns the same
 * responses when the log is replayed. No request waits for this file. Digests that are lost in a crash or
 * damaged are treated as unknown.
 */
export class ResponseDigests {
  readonly #blocks = new Map<number, Buffer>();
  readonly #changed = new Set<number>();
  /** Opened when there is something to write. */
  #file: StorageFile | undefined;
  #opening: Promise<StorageFile> | undefined;
  #end = 0;
  #writing: Promise<void> | undefined;
  #is_failing = false;
  /** Called when there is something to write. */
  onChange = (): void => undefined;

  private constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly log: Log,
  ) {}

  /** Reads the digests in a data directory. A missing file counts as empty. */
  static async open(storage: Storage, directory: string, log: Log): Promise<ResponseDigests> {
    const record = new ResponseDigests(storage, directory, log);
    try {
      const file = await storage.open(answersPath(directory), 'read');
      await record.#read(file).finally(() => file.close());
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) record.#report(error);
    }
    return record;
  }

  async #read(file: StorageFile): Promise<void> {
    const bytes = Buffer.alloc(Math.min(file.size, MAX_BLOCKS * BLOCK_BYTES));
    await file.read(bytes, 0);
    for (let at = 0; at + BLOCK_BYTES <= bytes.length; at += BLOCK_BYTES) {
      const block = bytes.subarray(at, at + BLOCK_BYTES);
      const is_complete = block.readUInt32BE(0) === MAGIC && block.readUInt32BE(SUM_AT) === sumOf(block);
      const no = block.readUInt32BE(4);
      if (!is_complete || no % MAX_BLOCKS !== at / BLOCK_BYTES) continue;
      this.#blocks.set(no % MAX_BLOCKS, block);
      for (let i = IN_BLOCK - 1; i >= 0 && this.#end <= no * IN_BLOCK + i; i--) {
        if (block.readUInt32BE(HEAD_BYTES + 4 * i) !== 0) this.#end = no * IN_BLOCK + i + 1;
      }
    }
  }

  /** No digest is known from this entry on. */
  get end(): Entry {
    return this.#end as Entry;
  }

  /** The digest of the response to an entry; 0 if it is unknown or there was no response. */
  get(entry: Entry): number {
    const no = Math.floor(entry / IN_BLOCK);
    const block = this.#blocks.get(no % MAX_BLOCKS);
    return block?.readUInt32BE(4) === no ? block.readUInt32BE(HEAD_BYTES + 4 * (entry % IN_BLOCK)) : 0;
  }

  /** Stores the digest for an entry, replacing any earlier one. */
  set(entry: Entry, digest: number): void {
    if (digest === 0 || this.get(entry) === digest) return;
    const no = Math.floor(entry / IN_BLOCK);
    const slot = no % MAX_BLOCKS;
    let block = this.#blocks.get(slot);
    const known = block?.readUInt32BE(4) ?? -1;
    if (known > no) return;
    if (block === undefined || known < no) {
      block = Buffer.alloc(BLOCK_BYTES);
      block.writeUInt32BE(MAGIC, 0);
      block.writeUInt32BE(no, 4);
      this.#blocks.set(slot, block);
    }
    block.writeUInt32BE(digest, HEAD_BYTES + 4 * (entry % IN_BLOCK));
    this.#changed.add(slot);
    this.#end = Math.max(this.#end, entry + 1);
    this.onChange();
  }

  /** Discards the digests from `entry` on. */
  cut(entry: Entry): void {
    for (const [slot, block] of this.#blocks) {
      const first = block.readUInt32BE(4) * IN_BLOCK;
      if (first + IN_BLOCK <= entry) continue;
      block.fill(0, HEAD_BYTES + 4 * Math.max(0, entry - first), SUM_AT);
      this.#changed.add(slot);
    }
    this.#end = Math.min(this.#end, entry);
    this.onChange();
  }

  /** Opens the file in advance, which `writeNow` requires. */
  async prepare(): Promise<void> {
    try {
      await this.#open();
    } catch (error) {
      this.#report(error);
    }
  }

  /** Writes all changes without flushing. A failure is logged once and is harmless; the next call retries. */
  write(): Promise<void> {
    this.#writing ??= this.#write()
      .then(
        () => (this.#is_failing = false),
        (error: unknown) => this.#report(error),
      )
      .then(() => (this.#writing = undefined));
    return this.#writing;
  }

  /**
   * Like `write`, but synchronous, so that the blocks survive the exit of this process. Blocks that cannot be
   * written now are left for later.
   */
  writeNow(): void {
    const file = this.#file;
    if (file === undefined || this.#writing !== undefined) return;
    try {
      for (const slot of this.#changed) {
        const block = this.#blocks.get(slot);
        if (block === undefined) continue;
        block.writeUInt32BE(sumOf(block), SUM_AT);
        if (file.writeNow(block, slot * BLOCK_BYTES) === BLOCK_BYTES) this.#changed.delete(slot);
      }
    } catch (error) {
      this.#report(error);
    }
  }

  async #open(): Promise<StorageFile> {
    if (this.#file !== undefined) return this.#file;
    const path = answersPath(this.directory);
    this.#opening ??= this.storage
      .open(path, 'write')
      .catch((error: unknown) => {
        if (!hasCode(error, 'ENOENT')) throw error;
        return this.storage.open(path, 'create');
      })
      .finally(() => (this.#opening = undefined));
    this.#file = await this.#opening;
    return this.#file;
  }

  async #write(): Promise<void> {
    if (this.#changed.size === 0) return;
    const file = await this.#open();
    for (const slot of [...this.#changed]) {
      const block = this.#blocks.get(slot);
      if (block === undefined) continue;
      // Write a copy, because `set` may modify the block during the write.
      const copy = Buffer.from(block);
      copy.writeUInt32BE(sumOf(copy), SUM_AT);
      this.#changed.delete(slot);
      await writeFully(file, copy, slot * BLOCK_BYTES).catch((error: unknown) => {
        this.#changed.add(slot);
        throw error;
      });
    }
  }

  /** Writes the remaining changes, flushes and closes the file. */
  async close(): Promise<void> {
    await this.#opening?.catch(() => undefined);
    await this.#writing;
    await this.write();
    const file = this.#file;
    this.#file = undefined;
    await file?.datasync().catch((error: unknown) => this.#report(error));
    await file?.close();
  }

  #report(error: unknown): void {
    const text = `cannot access the response digest file; continuing without it: ${describeError(error)}`;
    if (!this.#is_failing) this.log('warn', 'answer-record', text);
    this.#is_failing = true;
  }
}

function sumOf(block: Buffer): number {
  return crc32(block.subarray(0, SUM_AT));
}
