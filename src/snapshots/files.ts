import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { NEWLINE } from '../journal/format.js';
import { JournalError } from '../journal/journal-error.js';
import { hasCode } from '../common/errors.js';
import { removeIfExists } from '../journal/segment.js';
import { unreadable, unwritable, writeFully, type Storage, type StorageFile } from '../journal/storage.js';
import { ObjectDirectory } from './object-directory.js';
import { bytesOf, objectName, readObjectList, startsWithObjectList } from './objects.js';
import { BULK_BYTES, linesOf, PART_BYTES, SnapshotReader, type AppFile, type Contents } from './text.js';

/**
 * The snapshot directory. A snapshot consists of an application file and a node file, whose presence marks it
 * as complete.
 */
export const snapshotsPath = (directory: string): string => join(directory, 'snapshots');
export const appPath = (directory: string, name: string): string =>
  join(snapshotsPath(directory), `${name}.app`);
export const nodePath = (directory: string, name: string): string =>
  join(snapshotsPath(directory), `${name}.node`);
export const objectsPath = (directory: string): string => join(snapshotsPath(directory), 'objects');
/** The node file while it is being written. */
export const unfinishedPath = (directory: string, name: string): string => `${nodePath(directory, name)}.new`;

/** The entry is zero-padded, so that names sort in log order. */
const ENTRY_DIGITS = 15;
const NAME = /^(\d{15,16}-[0-9a-f]{8})\.(app|node|node\.new)$/;

/**
 * `suffix` is eight random hexadecimal digits. Two snapshots at one entry may differ in the data stored with
 * the state.
 */
export function nameOf(entry: Entry, suffix: string): string {
  return `${String(entry).padStart(ENTRY_DIGITS, '0')}-${suffix}`;
}

export function entryOfName(name: string): Entry {
  return entryOf(Number.parseInt(name, 10));
}

/** Splits a file name into snapshot name and extension; undefined for unrelated files. */
export function partOf(file: string): { readonly name: string; readonly part: string } | undefined {
  const [, name, part] = NAME.exec(file) ?? [];
  return name === undefined || part === undefined ? undefined : { name, part };
}

/** Bytes per read or write. Other work can run between two chunks. */
const CHUNK_BYTES = 64 * 1024;

const TRUNCATED = 'it was truncated during the read';

/** Writes and flushes the node file under its temporary name. */
export async function writeNodePart(storage: Storage, path: string, contents: Contents): Promise<void> {
  await removeIfExists(storage, path);
  const file = await storage.open(path, 'create');
  try {
    let at = 0;
    let chunk: Buffer[] = [];
    let bytes = 0;
    const flush = async (): Promise<void> => {
      await writeFully(file, Buffer.concat(chunk), at);
      at += bytes;
      chunk = [];
      bytes = 0;
    };
    for (const line of linesOf(contents)) {
      chunk.push(line);
      bytes += line.length;
      if (bytes >= CHUNK_BYTES) await flush();
    }
    await flush();
    await file.sync();
  } finally {
    await file.close();
  }
}

const MISSING = 'it is missing';

/**
 * Opens a file for reading; undefined if it does not exist. Any other system error implies nothing about the
 * contents: here and during reads it is thrown as a JournalError and never counts as damage.
 */
async function openToRead(storage: Storage, path: string): Promise<StorageFile | undefined> {
  return storage.open(path, 'read').catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw refusal(path, error);
  });
}

function refusal(path: string, error: unknown): JournalError {
  return error instanceof JournalError ? error : unreadable(path, error);
}

/**
 * Reads a node file, or returns a string that describes the damage. Rejects with a JournalError on a system
 * error.
 */
export async function readNodePart(storage: Storage, path: string): Promise<Contents | string> {
  const file = await openToRead(storage, path);
  if (file === undefined) return MISSING;
  try {
    const reader = new SnapshotReader();
    let rest: Buffer = Buffer.alloc(0);
    for (let at = 0; at < file.size; at += CHUNK_BYTES) {
      const read = await readAt(file, path, at, Math.min(CHUNK_BYTES, file.size - at));
      const bytes = rest.length === 0 ? read : Buffer.concat([rest, read]);
      let start = 0;
      for (let end = bytes.indexOf(NEWLINE); end >= 0; end = bytes.indexOf(NEWLINE, start)) {
        const problem = reader.take(bytes.subarray(start, end + 1));
        if (problem !== undefined) return problem;
        start = end + 1;
      }
      rest = bytes.subarray(start);
    }
    return reader.contents ?? 'its end is missing';
  } finally {
    await file.close();
  }
}

function readAt(file: StorageFile, path: string, offset: number, length: number): Promise<Buffer> {
  return readInto(Buffer.allocUnsafe(length), file, path, offset);
}

async function readInto(bytes: Buffer, file: StorageFile, path: string, offset: number): Promise<Buffer> {
  const count = await file.read(bytes, offset).catch((error: unknown) => {
    throw refusal(path, error);
  });
  return bytes.subarray(0, count);
}

/** Like `readAt`, for a caller that has no checksum with which to detect missing bytes. */
async function readExactly(file: StorageFile, path: string, offset: number, length: number): Promise<Buffer> {
  const bytes = await readAt(file, path, offset, length);
  if (bytes.length < length) throw unreadable(path, TRUNCATED);
  return bytes;
}

/**
 * Yields the parts of an application file, each of which is valid only until the next. A part is too short if
 * the file was truncated meanwhile.
 */
async function* partsOf(file: StorageFile, path: string): AsyncGenerator<{ at: number; bytes: Buffer }> {
  const { size } = file;
  const buffer = Buffer.allocUnsafe(Math.min(BULK_BYTES, size));
  for (let start = 0; start < size; start += BULK_BYTES) {
    const length = Math.min(BULK_BYTES, size - start);
    const chunk = await readInto(buffer.subarray(0, length), file, path, start);
    for (let at = 0; at < length; at += PART_BYTES) {
      yield { at: start + at, bytes: chunk.subarray(at, at + PART_BYTES) };
    }
  }
}

async function checksum(file: StorageFile, path: string): Promise<{ found: AppFile; has_objects: boolean }> {
  const parts: number[] = [];
  let has_objects = false;
  for await (const { at, bytes } of partsOf(file, path)) {
    if (bytes.length < Math.min(PART_BYTES, file.size - at)) throw unreadable(path, TRUNCATED);
    if (at === 0) has_objects = startsWithObjectList(bytes);
    parts.push(crc32(bytes));
  }
  return { found: { app_bytes: file.size, parts }, has_objects };
}

/** Checksums an application file without flushing it, for a later `faultOfAppFile`. */
export async function checksumAppFile(storage: Storage, path: string): Promise<AppFile> {
  const file = await storage.open(path, 'read');
  try {
    return (await checksum(file, path)).found;
  } finally {
    await file.close();
  }
}

/**
 * Checksums the application file and flushes it, since the application need not have. `describe` writes the
 * checksums concurrently, so that the disk can combine the two flushes.
 */
export async function sealAppFile(
  storage: Storage,
  path: string,
  describe: (file: AppFile, has_objects: boolean) => Promise<void>,
): Promise<AppFile> {
  const file = await storage.open(path, 'write');
  try {
    const { found, has_objects } = await checksum(file, path);
    await allOf([file.sync(), describe(found, has_objects)]);
    return found;
  } finally {
    await file.close();
  }
}

/** Like `Promise.all`, but rejects only after every promise has settled. */
export async function allOf(works: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(works);
  await Promise.all(works);
}

/**
 * Describes the damage in an application file; undefined if it is intact. Rejects with a JournalError on a
 * system error.
 */
export async function faultOfAppFile(
  storage: Storage,
  path: string,
  { app_bytes, parts }: AppFile,
): Promise<string | undefined> {
  const file = await openToRead(storage, path);
  if (file === undefined) return MISSING;
  try {
    if (file.size !== app_bytes) return `it has ${file.size} bytes, and should have ${app_bytes}`;
    for await (const { at, bytes } of partsOf(file, path)) {
      const checksum = parts[at / PART_BYTES];
      if (crc32(bytes) !== checksum) return `it is damaged between bytes ${at} and ${at + bytes.length}`;
    }
    return undefined;
  } finally {
    await file.close();
  }
}

/**
 * Length of the valid prefix of a partially received application file, up to the first missing or torn part.
 * Only the last `unflushed_bytes` are verified, because the rest was flushed.
 */
export async function validPrefixBytes(
  storage: Storage,
  path: string,
  { app_bytes, parts }: AppFile,
  unflushed_bytes: number,
): Promise<number> {
  const file = await openToRead(storage, path);
  if (file === undefined) return 0;
  try {
    if (file.size > app_bytes) return 0;
    const first = Math.floor(Math.max(0, file.size - unflushed_bytes) / PART_BYTES);
    for (let part = first; part * PART_BYTES < file.size; part++) {
      const at = part * PART_BYTES;
      const bytes = await readAt(file, path, at, Math.min(PART_BYTES, app_bytes - at));
      if (crc32(bytes) !== parts[part]) return at;
    }
    return file.size;
  } finally {
    await file.close();
  }
}

/** The file names in the snapshot directory; empty if it does not exist. */
export async function listSnapshotFiles(storage: Storage, directory: string): Promise<string[]> {
  const path = snapshotsPath(directory);
  return storage.list(path).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return [];
    throw refusal(path, error);
  });
}

/**
 * The entries of the snapshots in a data directory, oldest first. Modifies nothing and does not verify them.
 */
export async function entriesOfSnapshots(storage: Storage, directory: string): Promise<Entry[]> {
  return (await namesOfSnapshots(storage, directory)).map(entryOfName);
}

/** The names of the snapshots at `first` or later. */
export async function namesOfSnapshots(
  storage: Storage,
  directory: string,
  first = entryOf(0),
): Promise<string[]> {
  const finished = (await listSnapshotFiles(storage, directory))
    .flatMap((file) => partOf(file) ?? [])
    .filter(({ part }) => part === 'node');
  const names = finished.map(({ name }) => name).filter((name) => entryOfName(name) >= first);
  return names.sort((a, b) => entryOfName(a) - entryOfName(b));
}

/**
 * Reads a snapshot and verifies its two files, or returns a string that describes the damage. Rejects with a
 * JournalError on a system error.
 */
export async function readSnapshot(
  storage: Storage,
  directory: string,
  name: string,
): Promise<Contents | string> {
  const contents = await readNodePart(storage, nodePath(directory, name));
  if (typeof contents === 'string') return contents;
  return (await faultOfAppFile(storage, appPath(directory, name), contents)) ?? contents;
}

/**
 * Copies a snapshot and its objects durably to another data directory, whose snapshot directory must exist.
 */
export async function copySnapshotFiles(
  storage: Storage,
  from: string,
  to: string,
  name: string,
  onProgress: (bytes: number, total_bytes: number) => void = () => undefined,
): Promise<void> {
  const objects = await readObjectList(storage, appPath(from, name));
  if (objects !== undefined) {
    const files = new ObjectDirectory(storage, objectsPath(from));
    const allocated_bytes = bytesOf(objects) - (await files.holeBytes(objects.map(objectName)));
    await new ObjectDirectory(storage, objectsPath(to)).fetch(objects, [files.source], {
      allocated_bytes,
      onProgress,
    });
  }
  await copyFile(storage, appPath(from, name), appPath(to, name));
  await copyFile(storage, nodePath(from, name), unfinishedPath(to, name));
  await storage.rename(unfinishedPath(to, name), nodePath(to, name));
  await storage.syncDirectory(snapshotsPath(to));
}

export async function copyFile(storage: Storage, from: string, to: string): Promise<void> {
  const source = await storage.open(from, 'read');
  const copy = await storage.open(to, 'create').catch(async (error: unknown) => {
    await source.close();
    throw error;
  });
  try {
    for (let at = 0; at < source.size; at += CHUNK_BYTES) {
      await writeFully(
        copy,
        await readExactly(source, from, at, Math.min(CHUNK_BYTES, source.size - at)),
        at,
      );
    }
    await copy.sync();
  } catch (error) {
    throw error instanceof JournalError ? error : unwritable(to, error);
  } finally {
    await source.close();
    await copy.close();
  }
}
