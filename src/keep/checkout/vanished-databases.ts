/**
 * Finds the SQLite databases that a user has deleted, moved or replaced while another process had them open.
 *
 * The checkout then creates the database again, and that process would use the new journals with the old
 * file, just as if the checkout had replaced it (retired-files.ts). But the old file no longer has a name by
 * which to lock it. It is reached in two ways:
 *
 * - A running replica holds an `O_PATH` descriptor of each database. Leases and SQLite ignore such a
 *   descriptor.
 * - A new session searches `/proc` for descriptors of deleted files, which covers the processes that it can
 *   see.
 */
import { closeSync, constants, fstatSync, openSync, readlinkSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { isDiskError } from '../../common/errors.js';
import { unlessInaccessible } from '../../common/path-errors.js';
import { allProcesses, inspectProcess, readDescriptors } from '../../process/processes.js';
import { identityOf, readAt, shown, toBytePath } from '../fs/paths.js';
import type { Tree } from '../fs/tree.js';
import { MAGIC } from '../sqlite/database-file.js';

/** Receives the former byte path of a database, and a read-only descriptor that is valid during the call. */
export type OnVanished = (path: string, fd: number) => void;

const O_PATH = 0o10_000_000;
const MIN_PAGE_BYTES = 512;
const DELETED = ' (deleted)';

/** Each costs a descriptor. */
const MAX_TRACKED = 256;

export class VanishedDatabases {
  readonly #tree: Tree;
  /** By identity. */
  readonly #tracked = new Map<string, { readonly path: string; readonly fd: number }>();

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /** Tracks the file behind `fd` if it is a database. */
  track(identity: string, path: string, fd: number): void {
    if (this.#tracked.has(identity) || this.#tracked.size >= MAX_TRACKED || !isDatabase(fd)) return;
    this.#tracked.set(identity, { path, fd: openSync(`/proc/self/fd/${fd}`, O_PATH) });
  }

  /** Call when the checkout itself removes a file, so that its space is freed. */
  forget(identity: string): void {
    const file = this.#tracked.get(identity);
    this.#tracked.delete(identity);
    if (file !== undefined) closeSync(file.fd);
  }

  /** Reports the tracked databases that the tree no longer has. One stays tracked if `onVanished` throws. */
  poll(onVanished: OnVanished): void {
    for (const [identity, { path, fd }] of this.#tracked) {
      if (this.#tree.byStats(fstatSync(fd, { bigint: true })) !== undefined) continue;
      withReader(process.pid, `/proc/self/fd/${fd}`, (reader) => onVanished(path, reader));
      this.forget(identity);
    }
  }

  close(): void {
    for (const identity of this.#tracked.keys()) this.forget(identity);
  }
}

/**
 * Reports the deleted databases that other visible processes have open, if `isReplicated` accepts their byte
 * path.
 */
export function findDeletedDatabases(isReplicated: (path: string) => boolean, onVanished: OnVanished): void {
  for (const pid of allProcesses().filter((one) => one !== process.pid)) {
    const descriptors = readDescriptors(pid, (handle) => ({ handle, target: readlinkSync(handle) }));
    for (const { handle, target } of descriptors ?? []) {
      const path = toBytePath(target.slice(0, -DELETED.length));
      if (!target.endsWith(DELETED) || !isReplicated(path) || !hasSameParent(pid, shown(path))) continue;
      withReader(pid, handle, (fd) => {
        if (isDatabase(fd)) onVanished(path, fd);
      });
    }
  }
}

/** In another container, the same path is another file. */
function hasSameParent(pid: number, path: string): boolean {
  const keyOf = (directory: string): string => {
    const stats = statSync(directory, { bigint: true });
    return `${stats.dev}/${identityOf(stats)}`;
  };
  const theirKey = (): string => keyOf(`/proc/${pid}/root${dirname(path)}`);
  return unlessInaccessible(() => inspectProcess(pid, theirKey) === keyOf(dirname(path)), false);
}

function withReader(pid: number, handle: string, act: (fd: number) => void): void {
  const open = (): number => openSync(handle, constants.O_RDONLY | constants.O_NONBLOCK);
  const fd = unlessInaccessible<number | undefined>(() => inspectProcess(pid, open), undefined);
  if (fd === undefined) return;
  try {
    act(fd);
  } finally {
    closeSync(fd);
  }
}

function isDatabase(fd: number): boolean {
  // The size spares most other files a read.
  const stats = fstatSync(fd);
  if (!stats.isFile() || stats.size % MIN_PAGE_BYTES !== 0) return false;
  try {
    return readAt(fd, Buffer.alloc(MAGIC.length), 0).toString('latin1') === MAGIC;
  } catch (error) {
    // No connection can read it either, and the scrub replaces it.
    if (isDiskError(error)) return false;
    throw error;
  }
}
