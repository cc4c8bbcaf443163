import { dirname, join } from 'node:path';
import { formatChecksum } from '../common/block-checksum.js';

/**
 * An application's snapshot file may refer to objects: immutable files in the directory `objects` next to it,
 * which consecutive snapshots share. Such a file starts with OBJECT_LIST_MAGIC, then has one object name per
 * line, an empty line, and the application's own data.
 */
export const OBJECT_LIST_MAGIC = 'paxosd snapshot objects 1\n';

export interface SnapshotObject {
  /** Chosen by the application. With `version`, it identifies the contents on every node. */
  readonly id: number;
  readonly version: number;
  readonly size: number;
  /** See block-checksum.ts. */
  readonly checksum: bigint;
}

const OBJECT_NAME = /^(\d{1,15})-(\d{1,15})-(\d{1,15})-([0-9a-f]{16})$/;

export function objectName({ id, version, size, checksum }: SnapshotObject): string {
  return `${id}-${version}-${size}-${formatChecksum(checksum)}`;
}

/** Returns undefined for any other name, so a parsed name is safe to use as a path component. */
export function parseObjectName(name: string): SnapshotObject | undefined {
  const [, id, version, size, checksum] = OBJECT_NAME.exec(name) ?? [];
  if (checksum === undefined) return undefined;
  return { id: Number(id), version: Number(version), size: Number(size), checksum: BigInt(`0x${checksum}`) };
}

/** The directory with the objects of the snapshot file at `path`. */
export function objectsDirectory(path: string): string {
  return join(dirname(path), 'objects');
}

/** The beginning of a snapshot file that refers to `names`. */
export function formatObjectList(names: readonly string[]): string {
  return `${OBJECT_LIST_MAGIC}${names.map((name) => `${name}\n`).join('')}\n`;
}
