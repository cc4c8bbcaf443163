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
 * The received part of the application's file is flushed each time it has grown by this much. After a crash all but this
 * many last bytes are known to be on the disk, so only these are looked at.
 */
export const UNFLUSHED_BYTES = 64 * 1024 * 1024;

/** How far a snapshot has come: everything before this place is there. */
interface ReceivePosition {
  readonly file: 'node' | 'app';
  readonly offset: number;
}

/** The files of a snapshot that comes from another node, as far as they are there. */
export class IncomingSnapshot {
  /** Of the part that is being received. */
  #file: StorageFile | undefined;
  #at: ReceivePosition = { file: 'node', offset: 0 };
  /** How much of the application's file is known to be on the disk. */
  #flushed = 0;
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

  /** How much of the application's file is there; 0 as long as the node's part isn't whole. */
  get app_bytes(): number {
    return this.#at.file === 'app' ? this.#at.offset : 0;
  }

  /** How long the application's file will be; undefined as long as the node's part, which says so, isn't whole. */
  get total_bytes(): number | undefined {
    return this.#total_bytes;
  }

  /**
   * Finds what an earlier life of the node has received, and trusts in none of it that a crash may have torn. False if there is
   * nothing to go on with.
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
   * Takes the next part; an empty one ends its file. Resolves to whether that was all. Passes over parts that are there
   * already. Rejects a part that lies further on, as something between is missing.
   */
  async take(file: 'node' | 'app', offset: number, bytes: Buffer): Promise<boolean> {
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

  /** Of the file that is due. */
  get #path(): string {
    return this.#at.file === 'app' ? this.app_file : unfinishedPath(this.directory, this.name);
  }

  async #write(bytes: Buffer): Promise<void> {
    const { file, offset } = this.#at;
    this.#file ??= await this.#open();
    const end = offset + bytes.length;
    if (file === 'app' && end - this.#flushed > this.unflushed_bytes) {
      await this.#flush(this.#file);
      // The flushed bytes are of no use if a crash takes the names of these files away.
      await this.storage.syncDirectory(snapshotsPath(this.directory));
      this.#flushed = offset;
    }
    await writeFully(this.#file, bytes, offset).catch((error: unknown) => {
      throw new Error(`${this.#path} can't be written: ${describeError(error)}`, { cause: error });
    });
    this.#at = { file, offset: end };
  }

  /** The node's part is flushed with the application's file: without it that is of no use, and the disk works once for both. */
  async #flush(app: StorageFile): Promise<void> {
    const node = await this.storage.open(unfinishedPath(this.directory, this.name), 'write');
    try {
      await allOf([app.sync(), node.sync()]);
    } finally {
      await node.close();
    }
  }

  /** A file is whole. If the system refuses to open or read it now, it is there all the same, and can be taken up again. */
  async #end(): Promise<boolean> {
    this.#file ??= await this.#open();
    if (this.#at.file === 'app') await this.#flush(this.#file);
    await this.close();
    if (this.#at.file === 'app') return true;
    const contents = await readNodePart(this.storage, unfinishedPath(this.directory, this.name));
    if (typeof contents === 'string')
      throw new Error(`the snapshot ${this.name} was damaged when received: ${contents}`);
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
    await file?.close();
  }
}
