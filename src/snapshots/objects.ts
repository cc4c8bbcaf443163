import { dirname, join } from 'node:path';
import { formatChecksum } from '../common/block-checksum.js';
import { JournalError } from '../journal/journal-error.js';
import type { Storage } from '../journal/storage.js';

/**
 * An application's snapshot file may refer to objects: immutable files in the directory `objects` next to it,
 * which consecutive snapshots share. Such a file starts with OBJECT_LIST_MAGIC, then has one object name per
 * line, an empty line, and the application's own data.
 */
export const OBJECT_LIST_MAGIC = 'paxosd-objects 1\n';

export interface SnapshotObject {
  /** Chosen by the application. With `version`, it identifies the contents on every node. */
  readonly id: number;
  readonly version: number;
  readonly size: number;
  /** See block-checksum.ts. */
  readonly checksum: bigint;
}

/** Leading zeros would give one object several names. */
const OBJECT_NAME = /^(0|[1-9]\d{0,14})-(0|[1-9]\d{0,14})-(0|[1-9]\d{0,14})-([0-9a-f]{16})$/;

export function objectName({ id, version, size, checksum }: SnapshotObject): string {
  return `${id}-${version}-${size}-${formatChecksum(checksum)}`;
}

/** Returns undefined for any other name, so a parsed name is safe to use as a path component. */
export function parseObjectName(name: string): SnapshotObject | undefined {
  const [, id, version, size, checksum] = OBJECT_NAME.exec(name) ?? [];
  if (checksum === undefined) return undefined;
  return { id: Number(id), version: Number(version), size: Number(size), checksum: BigInt(`0x${checksum}`) };
}

/** The most objects in one request to a peer. Their names fit into 64 KiB. */
export const MAX_REQUEST_OBJECTS = 1_000;

/** Parses the names in a request. Throws if there are too many, or one is invalid. */
export function parseObjectNames(names: readonly string[]): SnapshotObject[] {
  if (names.length > MAX_REQUEST_OBJECTS) {
    throw new RangeError(`a request may name at most ${MAX_REQUEST_OBJECTS} objects`);
  }
  return names.map((name) => {
    const object = parseObjectName(name);
    if (object !== undefined) return object;
    throw new RangeError(`${JSON.stringify(name.slice(0, MAX_NAME_LENGTH))} is not an object name`);
  });
}

/** The directory with the objects of the snapshot file at `path`. */
export function objectsDirectory(path: string): string {
  return join(dirname(path), 'objects');
}

export function bytesOf(objects: readonly SnapshotObject[]): number {
  return objects.reduce((sum, { size }) => sum + size, 0);
}

export function startsWithObjectList(bytes: Buffer): boolean {
  return bytes.toString('latin1', 0, OBJECT_LIST_MAGIC.length) === OBJECT_LIST_MAGIC;
}

const READ_BYTES = 64 * 1024;

/** No valid name is longer. */
const MAX_NAME_LENGTH = 64;

/** Returns the distinct objects that the snapshot file at `path` names, or undefined if it has no list. */
export async function readObjectList(storage: Storage, path: string): Promise<SnapshotObject[] | undefined> {
  const names = new Set<string>();
  const has_list = await visitObjectList(storage, path, (name) => names.add(name));
  return has_list ? objectsNamed([...names]) : undefined;
}

/** Parses names that are known to be valid. */
export function objectsNamed(names: readonly string[]): SnapshotObject[] {
  return names.flatMap((name) => parseObjectName(name) ?? []);
}

/** The size in a valid name. */
export function sizeInName(name: string): number {
  return Number(OBJECT_NAME.exec(name)?.[3]);
}

/**
 * Calls `visit` with each name in the object list of the snapshot file at `path`. Resolves to whether it has
 * a list. Rejects with a JournalError if the list is invalid.
 */
export async function visitObjectList(
  storage: Storage,
  path: string,
  visit: (name: string) => unknown,
): Promise<boolean> {
  const file = await storage.open(path, 'read');
  const invalid = (why: string): JournalError =>
    new JournalError('corrupt', `The object list in ${path} is invalid: ${why}.`, path);
  try {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    const magic = buffer.subarray(0, OBJECT_LIST_MAGIC.length);
    if (!startsWithObjectList(magic.subarray(0, await file.read(magic, 0)))) return false;
    let rest = '';
    for (let at = magic.length; at < file.size && rest.length <= MAX_NAME_LENGTH; at += READ_BYTES) {
      const lines = (rest + buffer.toString('latin1', 0, await file.read(buffer, at))).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        if (line === '') return true;
        if (!OBJECT_NAME.test(line)) {
          throw invalid(`${JSON.stringify(line.slice(0, MAX_NAME_LENGTH))} is not an object name`);
        }
        visit(line);
      }
    }
    throw invalid('it does not end with an empty line');
  } finally {
    await file.close();
  }
}
