import { crc32 } from 'node:zlib';
import type { Entry } from '../core/types/ids.js';
import { describeError, hasCode } from '../common/errors.js';
import type { Log } from './log.js';
import { answersPath } from './segment.js';
import { writeFully, type Storage, type StorageFile } from './storage.js';

/** As much as a disk writes at a time, so that a power cut leaves a block as it was, or as it should be, or damaged. */
const BLOCK_BYTES = 4096;

/** What a block begins with: its kind, and which one it is. It ends with the checksum of all before that. */
const MAGIC = 0x50584131;
const HEAD_BYTES = 8;
const SUM_AT = BLOCK_BYTES - 4;

/** Digests in a block. */
const IN_BLOCK = (SUM_AT - HEAD_BYTES) / 4;

/** The file has 4 MiB at most, and a million answers: then the newest take the place of the oldest. */
const MAX_BLOCKS = 1024;

/**
 * A digest of the answer to each entry, kept over restarts: the application has to answer alike when it gets the log
 * again. Nobody waits for this file. Answers that a crash has taken from it, or that are damaged, are unknown.
 */
export class ResponseDigests {
  readonly #blocks = new Map<number, Buffer>();
  readonly #changed = new Set<number>();
  /** Once anything is to be written. */
  #file: StorageFile | undefined;
  #opening: Promise<StorageFile> | undefined;
  #isThere = false;
  #end = 0;
  #writing: Promise<void> | undefined;
  #isFailing = false;
  /** Called when there is something to write. */
  onChange = (): void => undefined;

  private constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly log: Log,
  ) {}

  /** Reads the record in a data directory; it is empty if there is none. */
  static async open(storage: Storage, directory: string, log: Log): Promise<ResponseDigests> {
    const record = new ResponseDigests(storage, directory, log);
    try {
      const file = await storage.open(answersPath(directory), 'read');
      await record.#read(file).finally(() => file.close());
      record.#isThere = true;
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
      const isWhole = block.readUInt32BE(0) === MAGIC && block.readUInt32BE(SUM_AT) === sumOf(block);
      const no = block.readUInt32BE(4);
      if (!isWhole || no % MAX_BLOCKS !== at / BLOCK_BYTES) continue;
      this.#blocks.set(no % MAX_BLOCKS, block);
      for (let i = IN_BLOCK - 1; i >= 0 && this.#end <= no * IN_BLOCK + i; i--)
        if (block.readUInt32BE(HEAD_BYTES + 4 * i) !== 0) this.#end = no * IN_BLOCK + i + 1;
    }
  }

  /** Nothing is known of this entry, or of any behind it. */
  get end(): Entry {
    return this.#end as Entry;
  }

  /** The digest of what was answered to an entry; 0 if it isn't known, or there was no answer. */
  get(entry: Entry): number {
    const no = Math.floor(entry / IN_BLOCK);
    const block = this.#blocks.get(no % MAX_BLOCKS);
    return block?.readUInt32BE(4) === no ? block.readUInt32BE(HEAD_BYTES + 4 * (entry % IN_BLOCK)) : 0;
  }

  /** Notes the answer to an entry. An older note gives way. */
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

  /** Forgets what was answered to this entry, and to all behind it. */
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

  /** Opens the file, so that `writeNow` finds it. */
  async prepare(): Promise<void> {
    try {
      await this.#open();
    } catch (error) {
      this.#report(error);
    }
  }

  /** Hands all changes to the system. A failure is reported, once, and does no harm: the next call tries again. */
  write(): Promise<void> {
    this.#writing ??= this.#write()
      .then(
        () => (this.#isFailing = false),
        (error: unknown) => this.#report(error),
      )
      .then(() => (this.#writing = undefined));
    return this.#writing;
  }

  /** The same within the caller's turn, so that the blocks outlive this process. What can't be written now is left for later. */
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
    const mode = this.#isThere ? 'write' : 'create';
    this.#opening ??= this.storage
      .open(answersPath(this.directory), mode)
      .finally(() => (this.#opening = undefined));
    this.#file = await this.#opening;
    this.#isThere = true;
    return this.#file;
  }

  async #write(): Promise<void> {
    if (this.#changed.size === 0) return;
    const file = await this.#open();
    for (const slot of [...this.#changed]) {
      const block = this.#blocks.get(slot);
      if (block === undefined) continue;
      // An answer that is noted meanwhile changes the block again.
      const copy = Buffer.from(block);
      copy.writeUInt32BE(sumOf(copy), SUM_AT);
      this.#changed.delete(slot);
      await writeFully(file, copy, slot * BLOCK_BYTES).catch((error: unknown) => {
        this.#changed.add(slot);
        throw error;
      });
    }
  }

  /** Writes what is left, and has it on the disk. */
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
    if (!this.#isFailing) this.log('warn', 'answer-record', text);
    this.#isFailing = true;
  }
}

function sumOf(block: Buffer): number {
  return crc32(block.subarray(0, SUM_AT));
}
