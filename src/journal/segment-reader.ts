import { isZero } from './format.js';
import { JournalError, RESTORE_ADVICE } from './journal-error.js';
import { hasCode } from '../common/errors.js';
import { unreadable, type Storage, type StorageFile } from './storage.js';

/** Bytes read at a time, so that small groups share a read. */
const WINDOW_BYTES = 256 * 1024;

/** Reads a segment through one window of bounded size. */
export class SegmentReader {
  private window: Buffer = Buffer.alloc(0);
  private window_at = 0;

  private constructor(
    readonly path: string,
    private readonly file: StorageFile,
  ) {}

  static async open(storage: Storage, path: string): Promise<SegmentReader> {
    const file = await storage.open(path, 'read').catch((error: unknown) => {
      if (error instanceof JournalError) throw error;
      if (!hasCode(error, 'ENOENT')) throw unreadable(path, error);
      throw new JournalError('missing', `${path} is missing. ${RESTORE_ADVICE}`, path);
    });
    return new SegmentReader(path, file);
  }

  get size(): number {
    return this.file.size;
  }

  /** Returns `length` bytes from `offset`, or fewer at the end of the file. */
  async view(offset: number, length: number): Promise<Buffer> {
    const end = Math.min(offset + length, this.size);
    if (end <= offset) return Buffer.alloc(0);
    if (offset < this.window_at || end > this.window_at + this.window.length) {
      const buffer = Buffer.allocUnsafe(Math.min(Math.max(length, WINDOW_BYTES), this.size - offset));
      this.window = await this.read(offset, buffer);
      this.window_at = offset;
    }
    return this.window.subarray(offset - this.window_at, Math.max(0, end - this.window_at));
  }

  /**
   * Whether this range has changed since `view` returned it, which means that a running node is writing the
   * journal. Also refreshes the window.
   */
  async changed(offset: number, length: number): Promise<boolean> {
    const before = Buffer.from(await this.view(offset, length));
    this.window = Buffer.alloc(0);
    this.window_at = 0;
    return !before.equals(await this.view(offset, length));
  }

  /** The offset of the first byte from `offset` on that isn't zero; undefined if there is none. */
  async firstNonZero(offset: number): Promise<number | undefined> {
    // Each start reads about 30 MiB of zeros. With a new buffer for each read, the process would permanently
    // retain a third of that.
    const buffer = Buffer.allocUnsafe(WINDOW_BYTES);
    for (let at = offset; at < this.size; at += WINDOW_BYTES) {
      const bytes = await this.read(at, buffer.subarray(0, this.size - at));
      if (!isZero(bytes)) return at + bytes.findIndex((byte) => byte !== 0);
    }
    return undefined;
  }

  close(): Promise<void> {
    return this.file.close();
  }

  private async read(offset: number, bytes: Buffer): Promise<Buffer> {
    const count = await this.file.read(bytes, offset).catch((error: unknown) => {
      throw unreadable(`${this.path}, offset ${offset},`, error);
    });
    return bytes.subarray(0, count);
  }
}
