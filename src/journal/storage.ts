import { execFile } from 'node:child_process';
import {
  constants,
  close,
  closeSync,
  fchmod,
  fdatasync,
  fstat,
  fstatSync,
  fsync,
  open,
  openSync,
  statSync,
  writeFileSync,
  type BigIntStats,
} from 'node:fs';
import { lstat, mkdir, readdir, rename, stat, statfs, unlink } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import writeFileAtomic from 'write-file-atomic';
import { JournalError } from './journal-error.js';
import { describeError, hasCode } from '../common/errors.js';
import * as io from '../common/file-io.js';
import { allocatedBytes, nextData } from '../common/holes.js';
import { utility } from '../common/utilities.js';

/**
 * The file operations of the journal. Tests replace them to inject failures and to track what is durable. All
 * methods reject with the system error.
 */
export interface Storage {
  /** Opens a regular file and rejects any other file type. With `create`, the file must not exist. */
  open(path: string, mode: OpenMode): Promise<StorageFile>;
  /** The names in a directory. */
  list(directory: string): Promise<string[]>;
  makeDirectory(path: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /**
   * Replaces a small file atomically. Its contents are then durable; its name is once the directory is
   * synced.
   */
  replace(path: string, text: string): Promise<void>;
  /** Makes the names in a directory durable. */
  syncDirectory(path: string): Promise<void>;
  /** Pauses to yield the disk to other writes. If absent, writes are never paced. */
  rest?(ms: number): Promise<void>;
  /**
   * Reads the start of a file synchronously and returns the number of bytes read. For a small file this is
   * several times cheaper than five round trips to the thread pool.
   */
  readNow?(path: string, buffer: Uint8Array): number;
  /** The space available on the file system of `path`. If absent, it is unlimited. */
  freeBytes?(path: string): Promise<number>;
  /**
   * Writes back all files on the file system of `path`, which makes their flushes cheap. Resolves to false if
   * it cannot. Only the flush of a file is certain to report its failure: another process may receive that of
   * the file system, and Linux before 5.8 reports none.
   */
  syncFileSystem?(path: string): Promise<boolean>;
  /** The size of a file without its holes. If absent, files have none. */
  allocatedBytes?(path: string): Promise<number>;
}

export type OpenMode = 'read' | 'write' | 'create';

export interface StorageFile {
  /** Size in bytes when the file was opened. */
  readonly size: number;
  /** Reads from `offset` until `buffer` is full or the file ends. Returns the number of bytes read. */
  read(buffer: Uint8Array, offset: number): Promise<number>;
  /** See `nextData` in holes.ts. If absent, the file has no holes. */
  nextData?(offset: number): number;
  /** Writes at `offset` and returns the number of bytes written. */
  write(buffer: Uint8Array, offset: number): Promise<number>;
  /**
   * Like `write`, but synchronous. Used for groups, because copying to the page cache is faster than a round
   * trip to the thread pool.
   */
  writeNow(buffer: Uint8Array, offset: number): number;
  /** Whether the path with which the file was opened still leads to it. If absent, it always does. */
  isAtPath?(): boolean;
  /** Makes the data durable, with the metadata needed to read it. */
  datasync(): Promise<void>;
  /** Makes bytes and all metadata durable. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Errors caused by a temporary lack of descriptors or memory. They imply nothing about the file. */
const TRANSIENT_ERRORS: readonly string[] = ['EMFILE', 'ENFILE', 'ENOMEM', 'EINTR', 'EAGAIN'];
const MAX_ATTEMPTS = 20;
const RETRY_DELAY_MS = 50;

/** Retries `act` after a transient error, up to MAX_ATTEMPTS attempts. */
export async function withRetry<T>(
  act: () => Promise<T>,
  rest: (ms: number) => Promise<unknown> = setTimeout,
): Promise<T> {
  for (let attempt = 1; attempt < MAX_ATTEMPTS; attempt++) {
    try {
      return await act();
    } catch (error) {
      if (!TRANSIENT_ERRORS.some((code) => hasCode(error, code))) throw error;
    }
    await rest(RETRY_DELAY_MS);
  }
  return act();
}

const openNow = promisify(open);

const system = {
  open: (path: string, flags: number, mode?: number): Promise<number> =>
    withRetry(() => openNow(path, flags, mode)),
  fstat: promisify(fstat),
  fchmod: promisify(fchmod),
  fdatasync: promisify(fdatasync),
  fsync: promisify(fsync),
  close: promisify(close),
};

/** Rejects symbolic links, and does not block on a FIFO. */
const SAFELY = constants.O_NOFOLLOW | constants.O_NONBLOCK;

const OPEN_FLAGS: Record<OpenMode, number> = {
  read: constants.O_RDONLY | SAFELY,
  write: constants.O_RDWR | SAFELY,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | SAFELY,
};

/** Only the node's user and group may read client data. */
const FILE_MODE = 0o640;
const DIRECTORY_MODE = 0o750;
/** The permission bits for other users. */
const OTHERS = 0o007;

/** Rejects if `path` exists and is not a regular file. */
export async function requireRegularFile(path: string): Promise<void> {
  const stats = await lstat(path).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw error;
  });
  if (!stats || stats.isFile()) return;
  const kinds: [boolean, string][] = [
    [stats.isSymbolicLink(), 'a symbolic link'],
    [stats.isDirectory(), 'a directory'],
    [stats.isFIFO(), 'a FIFO'],
  ];
  const kind = kinds.find(([is]) => is)?.[1] ?? 'a device or socket';
  throw new JournalError(
    'not-a-file',
    `${path} is ${kind}, and should be a regular file. Replace it with the file itself.`,
    path,
  );
}

/**
 * Replaces a file atomically and makes its contents durable. The contents are written here because
 * write-file-atomic ignores a short write on a full disk and would install a truncated file.
 */
export async function replaceFile(path: string, text: string, mode: number): Promise<void> {
  const tmpfileCreated = (temporary: string): void => writeFileSync(temporary, text);
  await writeFileAtomic(path, '', { mode, tmpfileCreated }).catch((error: unknown) => {
    throw unwritable(path, error);
  });
}

class DiskFile implements StorageFile {
  /** Inode numbers can exceed the precision of a `number`. */
  #inode: BigIntStats | undefined;

  constructor(
    private readonly path: string,
    private readonly mode: OpenMode,
    private readonly fd: number,
    readonly size: number,
  ) {}

  read(buffer: Uint8Array, offset: number): Promise<number> {
    return io.readFully(this.fd, buffer, offset);
  }

  nextData(offset: number): number {
    return nextData(this.fd, offset);
  }

  async write(buffer: Uint8Array, offset: number): Promise<number> {
    await io.writeFully(this.fd, buffer, offset);
    return buffer.length;
  }

  writeNow(buffer: Uint8Array, offset: number): number {
    io.writeFullySync(this.fd, buffer, offset);
    return buffer.length;
  }

  isAtPath(): boolean {
    this.#inode ??= fstatSync(this.fd, { bigint: true });
    const found = statSync(this.path, { bigint: true, throwIfNoEntry: false });
    return found?.ino === this.#inode.ino && found.dev === this.#inode.dev;
  }

  datasync(): Promise<void> {
    return system.fdatasync(this.fd);
  }

  sync(): Promise<void> {
    return system.fsync(this.fd);
  }

  async close(): Promise<void> {
    try {
      await system.close(this.fd);
    } catch (error) {
      // Linux releases the descriptor in any case, and the error can only concern written data.
      if (this.mode !== 'read') throw error;
    }
  }
}

/**
 * `syncfs` reports a failed writeback once, even to a caller that flushes other files. After that, only the
 * `fsync` of the affected file reports it.
 */
let has_failed_syncfs = false;

/** The real file system. */
export const disk: Storage = {
  async open(path, mode) {
    if (mode !== 'create') await requireRegularFile(path);
    const fd = await system.open(path, OPEN_FLAGS[mode], FILE_MODE);
    const { size, mode: rights } = await system.fstat(fd).catch(async (error: unknown) => {
      await system.close(fd);
      throw error;
    });
    // An application saves its state with default permissions, so restrict them. A file owned by another user
    // stays as it is.
    if (mode === 'write' && (rights & OTHERS) !== 0) {
      await system.fchmod(fd, FILE_MODE).catch(() => undefined);
    }
    return new DiskFile(path, mode, fd, size);
  },
  list: (directory) => readdir(directory),
  async makeDirectory(path) {
    await mkdir(path, DIRECTORY_MODE);
  },
  rename,
  remove: unlink,
  async replace(path, text) {
    await requireRegularFile(path);
    await replaceFile(path, text, FILE_MODE);
  },
  async syncDirectory(path) {
    const fd = await system.open(path, constants.O_RDONLY | constants.O_DIRECTORY);
    try {
      await system.fsync(fd);
    } finally {
      await system.close(fd);
    }
  },
  rest: (ms) => setTimeout(ms),
  readNow(path, buffer) {
    const fd = openSync(path, OPEN_FLAGS.read);
    try {
      return io.readFullySync(fd, buffer, 0);
    } finally {
      closeSync(fd);
    }
  },
  async freeBytes(path) {
    const { bavail, bsize } = await statfs(path);
    return bavail * bsize;
  },
  // Node.js has no `syncfs`, but coreutils and BusyBox do. The `sync` of macOS ignores its arguments.
  async syncFileSystem(path) {
    if (process.platform !== 'linux') return false;
    const error = await new Promise((resolve) => execFile(utility('sync'), ['-f', path], resolve));
    has_failed_syncfs ||= error !== null;
    return !has_failed_syncfs;
  },
  allocatedBytes: async (path) => allocatedBytes(await stat(path)),
};

/**
 * Writes all of `bytes` or throws. `disk` continues after a short count by itself, so one from a `Storage` is
 * final.
 */
export async function writeFully(file: StorageFile, bytes: Uint8Array, offset: number): Promise<void> {
  requireFullWrite(await file.write(bytes, offset), bytes);
}

/** The synchronous form of `writeFully`. */
export function writeFullySync(file: StorageFile, bytes: Uint8Array, offset: number): void {
  requireFullWrite(file.writeNow(bytes, offset), bytes);
}

function requireFullWrite(written: number, bytes: Uint8Array): void {
  if (written === bytes.length) return;
  throw new Error(`short write: ${written} of ${bytes.length} bytes were written (is the disk full?)`);
}

/** Reads a small file as text; undefined if it does not exist. Rejects one larger than `max_bytes`. */
export async function readSmallFile(
  storage: Storage,
  path: string,
  max_bytes: number,
): Promise<string | undefined> {
  const file = await storage.open(path, 'read').catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return undefined;
    if (error instanceof JournalError) throw error;
    throw unreadable(path, error);
  });
  if (!file) return undefined;
  try {
    const bytes = Buffer.alloc(Math.min(file.size, max_bytes + 1));
    const length = await file.read(bytes, 0).catch((error: unknown) => {
      throw unreadable(path, error);
    });
    if (length > max_bytes) {
      throw new JournalError('corrupt', `${path} exceeds its size limit of ${max_bytes} bytes.`, path);
    }
    return bytes.toString('utf8', 0, length);
  } finally {
    await file.close();
  }
}

/** Wraps a system error from reading `path`. */
export function unreadable(path: string, error: unknown): JournalError {
  const what = `${path} can't be read: ${describeError(error)}. Check the disk, the path and the permissions.`;
  return new JournalError('unreadable', what, path);
}

/** Wraps a system error from writing `path`. */
export function unwritable(path: string, error: unknown): JournalError {
  const advice =
    'Free disk space if the disk is full; otherwise check the disk, the path and the permissions.';
  const text = `${path} can't be written: ${describeError(error)}. ${advice}`;
  return Object.assign(new JournalError('unreadable', text, path), { cause: error });
}
