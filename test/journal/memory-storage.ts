import { dirname } from 'node:path';
import type { OpenMode, Storage, StorageFile } from '../../src/journal/storage.js';

/** A file operation that is about to be executed. */
export interface Call {
  readonly operation:
    | 'open'
    | 'list'
    | 'makeDirectory'
    | 'rename'
    | 'remove'
    | 'replace'
    | 'syncDirectory'
    | 'read'
    | 'write'
    | 'datasync'
    | 'sync';
  readonly path: string;
  readonly length: number;
}

interface Inode {
  current: Buffer;
  durable: Buffer;
  /** Sectors that the next sync will write. */
  dirty: Set<number>;
}

const SECTOR_BYTES = 512;

export function systemError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}

/** Writes the first `length` of `bytes` to a file, without making them durable. */
function put(inode: Inode, bytes: Buffer, offset: number, length = bytes.length): number {
  const end = offset + length;
  if (end > inode.current.length) {
    inode.current = Buffer.concat([inode.current, Buffer.alloc(end - inode.current.length)]);
  }
  bytes.copy(inode.current, offset, 0, length);
  for (let at = offset - (offset % SECTOR_BYTES); at < end; at += SECTOR_BYTES) inode.dirty.add(at);
  return length;
}

/**
 * An in-memory disk that separates visible data from durable data. File contents become durable by a sync of the file,
 * and names by a sync of the directory. As on Linux, a failed sync leaves the bytes readable but marks them clean, so
 * no later sync writes them.
 */
export class MemoryStorage implements Storage {
  /** Called before each operation. It can throw to fail it, wait to delay it, or return a length for a short write. */
  before: (call: Call) => Promise<number | undefined> | number | undefined = () => undefined;
  calls: Call[] = [];
  /** The path of each open file handle. */
  open_files: string[] = [];
  rest?: (ms: number) => Promise<void>;
  private names = new Map<string, Inode>();
  private durable_names = new Map<string, Inode>();
  private directories = new Set<string>();

  async open(path: string, mode: OpenMode): Promise<StorageFile> {
    await this.call('open', path);
    let inode = this.names.get(path);
    if (mode === 'create') {
      if (inode) throw systemError('EEXIST', path);
      inode = { current: Buffer.alloc(0), durable: Buffer.alloc(0), dirty: new Set() };
      this.names.set(path, inode);
    }
    if (!inode) throw systemError('ENOENT', path);
    return this.file(path, inode);
  }

  async list(directory: string): Promise<string[]> {
    await this.call('list', directory);
    if (!this.directories.has(directory)) throw systemError('ENOENT', directory);
    return this.namesIn(this.names, directory).map((path) => path.slice(directory.length + 1));
  }

  async makeDirectory(path: string): Promise<void> {
    await this.call('makeDirectory', path);
    this.directories.add(path);
  }

  async rename(from: string, to: string): Promise<void> {
    await this.call('rename', to);
    const inode = this.names.get(from);
    if (!inode) throw systemError('ENOENT', from);
    this.names.delete(from);
    this.names.set(to, inode);
  }

  async remove(path: string): Promise<void> {
    await this.call('remove', path);
    if (!this.names.delete(path)) throw systemError('ENOENT', path);
  }

  async replace(path: string, text: string): Promise<void> {
    await this.call('replace', path);
    this.names.set(path, { current: Buffer.from(text), durable: Buffer.from(text), dirty: new Set() });
  }

  async syncDirectory(path: string): Promise<void> {
    await this.call('syncDirectory', path);
    for (const name of this.namesIn(this.durable_names, path)) this.durable_names.delete(name);
    for (const name of this.namesIn(this.names, path)) this.durable_names.set(name, this.names.get(name)!);
  }

  /** Returns the visible contents of a file, which the test may inspect or corrupt. */
  bytes(path: string): Buffer {
    const inode = this.names.get(path);
    if (!inode) throw systemError('ENOENT', path);
    return inode.current;
  }

  /** Creates a file durably, or deletes it if `bytes` is undefined. */
  put(path: string, bytes: Buffer | undefined): void {
    if (bytes) {
      const inode = { current: Buffer.from(bytes), durable: Buffer.from(bytes), dirty: new Set<number>() };
      this.names.set(path, inode);
      this.durable_names.set(path, inode);
    } else {
      this.names.delete(path);
      this.durable_names.delete(path);
    }
  }

  /** Fails `for_calls` operations with `code`, starting with the k-th from now. */
  refuse(k: number, code: string, for_calls = 1): void {
    let calls = 0;
    this.before = ({ path }) => {
      calls++;
      if (calls >= k && calls < k + for_calls) throw systemError(code, path);
      return undefined;
    };
  }

  /** Removes any injected failure. */
  clearFailures(): void {
    this.before = () => undefined;
  }

  paths(): string[] {
    return [...this.names.keys()].sort();
  }

  /** Returns a copy of the disk in which all files are durable. */
  clone(): MemoryStorage {
    return this.copy(this.names, ({ current }) => Buffer.from(current));
  }

  /**
   * Returns the disk after a crash. `keepSector` selects the unsynced sectors that survive, and `keepNames` whether
   * unsynced names do.
   */
  crash(keepSector: (sector: number) => boolean, keepNames: boolean): MemoryStorage {
    return this.copy(keepNames ? this.names : this.durable_names, ({ current, durable }) => {
      const bytes = Buffer.alloc(Math.max(durable.length, current.length));
      durable.copy(bytes);
      for (let at = 0; at < current.length; at += SECTOR_BYTES) {
        if (keepSector(at / SECTOR_BYTES)) current.copy(bytes, at, at, at + SECTOR_BYTES);
      }
      return bytes;
    });
  }

  private copy(names: Map<string, Inode>, content: (inode: Inode) => Buffer): MemoryStorage {
    const copy = new MemoryStorage();
    for (const [path, inode] of names) copy.put(path, content(inode));
    copy.directories = new Set(this.directories);
    return copy;
  }

  private namesIn(names: Map<string, Inode>, directory: string): string[] {
    return [...names.keys()].filter((path) => dirname(path) === directory);
  }

  private async call(operation: Call['operation'], path: string, length = 0): Promise<number | undefined> {
    const call = { operation, path, length };
    this.calls.push(call);
    return this.before(call);
  }

  /** Like `call`, for synchronous operations, which cannot be delayed. */
  private callNow(operation: Call['operation'], path: string, length: number): number | undefined {
    const call = { operation, path, length };
    this.calls.push(call);
    const result = this.before(call);
    return result instanceof Promise ? undefined : result;
  }

  private file(path: string, inode: Inode): StorageFile {
    let is_closed = false;
    this.open_files.push(path);
    /** After a close, the descriptor may belong to another file. */
    const requireOpen = (): void => {
      if (is_closed) throw systemError('EBADF', path);
    };
    const flush = async (operation: 'datasync' | 'sync'): Promise<void> => {
      await this.flush(operation, path, inode);
      requireOpen();
    };
    return {
      size: inode.current.length,
      read: async (buffer, offset) => {
        await this.call('read', path, buffer.length);
        requireOpen();
        return inode.current.copy(buffer, 0, offset, offset + buffer.length);
      },
      write: async (buffer, offset) => {
        const bytes = Buffer.from(buffer);
        const length = await this.call('write', path, bytes.length);
        requireOpen();
        return put(inode, bytes, offset, length);
      },
      writeNow: (buffer, offset) => {
        requireOpen();
        return put(inode, Buffer.from(buffer), offset, this.callNow('write', path, buffer.length));
      },
      datasync: () => flush('datasync'),
      sync: () => flush('sync'),
      close: () => {
        if (is_closed) return Promise.reject(systemError('EBADF', path));
        is_closed = true;
        this.open_files.splice(this.open_files.indexOf(path), 1);
        return Promise.resolve();
      },
    };
  }

  private async flush(operation: 'datasync' | 'sync', path: string, inode: Inode): Promise<void> {
    const dirty = [...inode.dirty];
    try {
      await this.call(operation, path);
    } finally {
      inode.dirty.clear();
    }
    if (inode.durable.length < inode.current.length) {
      const missing = Buffer.alloc(inode.current.length - inode.durable.length);
      inode.durable = Buffer.concat([inode.durable, missing]);
    }
    for (const at of dirty) inode.current.copy(inode.durable, at, at, at + SECTOR_BYTES);
  }
}
