import type { Entry } from '../core/types/ids.js';
import type { Storage, StorageFile } from '../journal/storage.js';
import { appPath, nodePath } from './files.js';
import { BULK_BYTES, PART_BYTES } from './text.js';

/**
 * The open files of a snapshot that is being sent. They stay readable until closed, even if they are removed
 * meanwhile.
 */
export class OutgoingSnapshot {
  #closed: Promise<unknown> | undefined;

  private constructor(
    readonly name: string,
    readonly entry: Entry,
    private readonly files: Readonly<Record<'node' | 'app', StorageFile>>,
  ) {}

  static async open(
    storage: Storage,
    directory: string,
    { name, entry }: { readonly name: string; readonly entry: Entry },
  ): Promise<OutgoingSnapshot> {
    const node = await storage.open(nodePath(directory, name), 'read');
    try {
      return new OutgoingSnapshot(name, entry, {
        node,
        app: await storage.open(appPath(directory, name), 'read'),
      });
    } catch (error) {
      await node.close();
      throw error;
    }
  }

  /** Reads the chunk of a file at `offset`; empty at the end of the file. */
  async read(file: 'node' | 'app' | 'objects', offset: number, is_raw = false): Promise<Buffer> {
    if (file === 'objects') throw new RangeError('objects are requested separately');
    const max_bytes = is_raw ? BULK_BYTES : PART_BYTES;
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(max_bytes, this.files[file].size - offset)));
    if (bytes.length === 0) return bytes;
    return bytes.subarray(0, await this.files[file].read(bytes, offset));
  }

  async close(): Promise<void> {
    this.#closed ??= Promise.all([this.files.node.close(), this.files.app.close()]);
    await this.#closed;
  }
}
