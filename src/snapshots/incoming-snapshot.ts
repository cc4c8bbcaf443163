import type { Entry } from '../core/types/ids.js';
import { JournalError } from '../journal/journal-error.js';
import { describeError } from '../common/errors.js';
import { removeIfExists } from '../journal/segment.js';
import { unreadable, writeFully, type Storage, type StorageFile } from '../journal/storage.js';
import {
  allOf,
  appPath,
  entryOfName,
  readNodePart,
  snapshotsPath,
  validPrefixBytes,
  unfinishedPath,
} from './files.js';

/**
 * The most of the application file that is written but not flushed. After a crash only this many trailing
 * bytes can be torn, so only they are verified. A flush begins at half of it, while the transfer continues.
 */
export const UNFLUSHED_BYTES = 64 * 1024 * 1024;

/** Transfer progress: everything before this position has been received. */
interface ReceivePosition {
  readonly file: 'node' | 'app';
  readonly offset: number;
}

/** The files of a snapshot that is being received from a peer. */
export class IncomingSnapshot {
  /** The file being received. */
  #file: StorageFile | undefined;
  #at: ReceivePosition = { file: 'node', offset: 0 };
  /** Bytes of the application file known to be on disk. */
  #flushed = 0;
  /** The flush that runs beside the writes. It stays set if it fails. */
  #flushing: Promise<void> | undefined;
  #total_bytes: number | undefined;

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    readonly name: string,
    private readonly unflushed_bytes = UNFLUSHED_BYTES,
  ) {}

  get entry(): Entry {
    return entryOfName(this.name);
  }

  get app_file(): string {
    return appPath(this.directory, this.name);
  }

  /** Received bytes of the application file; 0 until the node file is complete. */
  get app_bytes(): number {
    return this.#at.file === 'app' ? this.#at.offset : 0;
  }

  /** Final size of the application file; undefined until the node file, which records it, is complete. */
  get total_bytes(): number | undefined {
    return this.#total_bytes;
  }

  /**
   * Resumes from the data that an earlier incarnation received, excluding anything that a crash may have
   * torn. Returns false if there is nothing to resume.
   */
  async find(): Promise<boolean> {
    const contents = await readNodePart(this.storage, unfinishedPath(this.directory, this.name));
    if (typeof contents === 'string') return false;
    const offset = await validPrefixBytes(this.storage, this.app_file, contents, this.unflushed_bytes);
    this.#at = { file: 'app', offset };
    this.#flushed = Math.max(0, offset - this.unflushed_bytes);
    this.#total_bytes = contents.app_bytes;
    return offset > 0;
  }

  /**
   * Writes the next part; an empty part ends its file. Resolves to whether the snapshot is complete. Skips
   * data that was already received, and rejects a part that would leave a gap.
   */
  async take(file: 'node' | 'app' | 'objects', offset: number, bytes: Buffer): Promise<boolean> {
    const { file: due, offset: end } = this.#at;
    if (file === 'node' && due === 'app') return false;
    if (file !== due || offset > end || (bytes.length === 0 && offset < end)) {
      throw new Error(
        `received the ${file} file at offset ${offset}, but expected the ${due} file at offset ${end}`,
      );
    }
    const fresh = bytes.subarray(end - offset);
    if (fresh.length > 0) {
      await this.#write(fresh);
      return false;
    }
    return bytes.length === 0 && this.#end();
  }

  /** Path of the file that is expected next. */
  get #path(): string {
    return this.#at.file === 'app' ? this.app_file : unfinishedPath(this.directory, this.name);
  }

  async #write(bytes: Buffer): Promise<void> {
    const { file, offset } = this.#at;
    this.#file ??= await this.#open();
    const end = offset + bytes.length;
    const exceeds = (max_bytes: number): boolean => file === 'app' && end - this.#flushed > max_bytes;
    while (exceeds(this.unflushed_bytes) && this.#flushed < offset) await this.#flushWritten(this.#file);
    await writeFully(this.#file, bytes, offset).catch((error: unknown) => {
      throw new Error(`${this.#path} can't be written: ${describeError(error)}`, { cause: error });
    });
    this.#at = { file, offset: end };
    // The next caller that awaits this flush gets its failure.
    if (exceeds(this.unflushed_bytes / 2)) this.#flushWritten(this.#file).catch(() => undefined);
  }

  /** Starts to flush the bytes written so far, unless a flush is running. */
  #flushWritten(app: StorageFile): Promise<void> {
    const { offset } = this.#at;
    const flush = async (): Promise<void> => {
      await this.#flush(app);
      // The flushed bytes are useless if a crash loses the directory entries.
      await this.storage.syncDirectory(snapshotsPath(this.directory));
      this.#flushed = offset;
      this.#flushing = undefined;
    };
    this.#flushing ??= flush();
    return this.#flushing;
  }

  /**
   * Flushes the node file together with the application file. Neither is useful alone, and the disk can
   * combine the two flushes.
   */
  async #flush(app: StorageFile): Promise<void> {
    const node = await this.storage.open(unfinishedPath(this.directory, this.name), 'write');
    try {
      await allOf([app.sync(), node.sync()]);
    } finally {
      await node.close();
    }
  }

  /**
   * Completes the current file. If opening or reading it fails now, the data remains and the transfer can be
   * resumed.
   */
  async #end(): Promise<boolean> {
    this.#file ??= await this.#open();
    await this.#flushing;
    if (this.#at.file === 'app') await this.#flush(this.#file);
    await this.close();
    if (this.#at.file === 'app') return true;
    const contents = await readNodePart(this.storage, unfinishedPath(this.directory, this.name));
    if (typeof contents === 'string') {
      throw new Error(`the snapshot ${this.name} was damaged when received: ${contents}`);
    }
    this.#total_bytes = contents.app_bytes;
    this.#at = { file: 'app', offset: 0 };
    return false;
  }

  async #open(): Promise<StorageFile> {
    const { offset } = this.#at;
    const path = this.#path;
    if (offset > 0) {
      return this.storage.open(path, 'write').catch((error: unknown) => {
        throw error instanceof JournalError ? error : unreadable(path, error);
      });
    }
    await removeIfExists(this.storage, path);
    return this.storage.open(path, 'create');
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    try {
      // Another flush could succeed without writing the bytes, so no later incarnation may resume this file.
      await this.#flushing?.catch(() => removeIfExists(this.storage, this.app_file));
    } finally {
      await file?.close();
    }
  }
}
