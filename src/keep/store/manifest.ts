/**
 * Saves and loads the snapshots of a store.
 *
 * Copying all files for each snapshot would take time and space in proportion to the data. A snapshot is
 * therefore a small *manifest*, and one *object* for each file that is not empty. An object is normally a
 * hard link to the store's file, and is named by inode, version, size and checksum. If one of 10,000 files
 * has changed since the last snapshot, only one object is added.
 *
 * The manifest has these lines: a magic line, the object names, an empty line, the epoch state, the next
 * inode number, the table as chunks of records, an empty line, and the spooled chunks of the open
 * transaction.
 *
 * Saving has two phases:
 *
 * 1. While no entry is applied, `saveManifest` copies the table and the spool, and marks the files as shared.
 *    From then on, `Contents` replaces a file with a copy instead of overwriting it.
 * 2. While entries are applied again, the files are linked into a work directory, flushed, and given their
 *    object names. The manifest is written last.
 *
 * Invariants:
 *
 * - A snapshot has the store as it was at one log entry. A file that the store is about to replace or remove
 *   during phase 2 is therefore linked first.
 * - An object gets its name only when it is durable, because later snapshots reuse it without writing it
 *   again.
 * - Replicas with the same state save the same manifest, byte for byte.
 */
import { closeSync, openSync, readdirSync, rmdirSync, rmSync, statSync, unlinkSync } from 'node:fs';
import { mkdir, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackgroundSave } from 'paxosd/client';
import { describeError } from '../../common/errors.js';
import { pathExists, readFullySync } from '../../common/file-io.js';
import {
  OBJECT_LIST_MAGIC,
  objectName,
  objectsDirectory,
  parseObjectName,
  type SnapshotObject,
} from '../../snapshots/objects.js';
import { linesOf, piecesOf } from '../common/lines.js';
import { loadEpochs, saveEpochs, type Epochs } from '../common/log-entries.js';
import { runSliced, type Work } from '../common/work.js';
import { DamagedReplicaError } from './contents.js';
import { copyWithHoles, copyWithHolesSync, tryLink } from './copy.js';
import { flushFile, flushFiles } from './flush.js';
import { decodeRecords, encodeRecords, type Attributes, type ChangeRecord } from './records.js';
import type { Spool } from './spool.js';
import type { Store } from './store.js';
import { isShareable } from '../legacy/changeset-inodes.js';

/** Other events run after this many files. */
const FILES_PER_TURN = 200;

export function isManifest(path: string): boolean {
  const fd = openSync(path, 'r');
  try {
    const start = Buffer.alloc(OBJECT_LIST_MAGIC.length);
    readFullySync(fd, start, 0);
    return start.toString('latin1') === OBJECT_LIST_MAGIC;
  } finally {
    closeSync(fd);
  }
}

/** The store at one log entry. */
interface Frozen {
  readonly objects: SnapshotObject[];
  readonly header: readonly string[];
  readonly ignore: readonly string[];
  readonly inodes: readonly (readonly [id: number, Attributes, entries: [string, number][] | undefined])[];
}

/**
 * The store must not change until this resolves. The snapshot is complete when `written` resolves, and the
 * store may change meanwhile, so that responses wait for no flush.
 */
export async function saveManifest(path: string, store: Store, epochs: Epochs): Promise<BackgroundSave> {
  const { contents, table } = store;
  const directory = objectsDirectory(path);
  const work = join(dirname(store.spool.path), 'saving');
  await rm(work, { recursive: true, force: true });
  for (const one of [directory, work]) await mkdir(one, { recursive: true, mode: 0o700 });
  await runSliced(contents.finishCopies());
  const spool = await store.spool.copyTo(`${work}/spool`);
  const objects: SnapshotObject[] = [];
  for (const [id, content] of contents.all()) {
    if (content.is_unverified === true) await runSliced(contents.verify(id));
    const { version, size, checksum } = content;
    if (size === 0) continue;
    objects.push({ id, version, size, checksum });
    if (isShareable(id, store.has_root)) content.shared_bytes = Math.max(content.shared_bytes, size);
    else await copyWithHoles(contents.path(id), `${work}/${id}`);
  }
  const frozen: Frozen = {
    objects,
    header: ['', saveEpochs(epochs), String(table.next_id)],
    ignore: store.ignore,
    inodes: Array.from(table.all(), ([id, inode]) => [id, inode, inode.entries && [...inode.entries]]),
  };
  const write = async (): Promise<void> => {
    const added = await linkObjects(store, objects, directory, work);
    // An object gets its name only when it is durable, because an existing object is never written again.
    await flushFiles(work, added, ({ id }) => `${work}/${id}`).catch((error: unknown) => {
      // The kernel reports a failed writeback once, so the next snapshot would take these files for durable.
      if ((error as NodeJS.ErrnoException).syscall !== 'fsync') throw error;
      throw new DamagedReplicaError(
        `cannot flush the replica files in ${work}: ${describeError(error)}. Check the disk`,
      );
    });
    for (const [i, object] of added.entries()) {
      if (i % FILES_PER_TURN === 0) await nextTurn();
      const from = `${work}/${object.id}`;
      const to = `${directory}/${objectName(object)}`;
      if (!tryLink(from, to)) await copyObject(from, to, object.size);
    }
    await flushFile(directory);
    await writeFile(path, piecesOf(manifestLines(frozen, spool)), { mode: 0o600 });
  };
  return { written: write().finally(() => runSliced(removeWork(work))) };
}

/**
 * Links the files of the objects that `directory` lacks into `work`, and returns these objects. A file that
 * the store is about to replace or remove is linked out of turn.
 */
async function linkObjects(
  { contents, has_root }: Store,
  objects: readonly SnapshotObject[],
  directory: string,
  work: string,
): Promise<SnapshotObject[]> {
  const pending = new Map(objects.map((object) => [object.id, object]));
  const added: SnapshotObject[] = [];
  const link = (id: number): void => {
    const object = pending.get(id);
    pending.delete(id);
    if (object === undefined || pathExists(`${directory}/${objectName(object)}`)) return;
    const from = contents.path(id);
    const to = `${work}/${id}`;
    if (isShareable(id, has_root) && !tryLink(from, to)) copyWithHolesSync(from, to);
    added.push(object);
  };
  contents.beforeUnlink = link;
  try {
    for (const [i, { id }] of objects.entries()) {
      if (i % FILES_PER_TURN === 0) await nextTurn();
      link(id);
    }
    return added;
  } finally {
    contents.beforeUnlink = undefined;
  }
}

async function copyObject(from: string, to: string, size: number): Promise<void> {
  const temporary = `${to}.new`;
  try {
    await copyWithHoles(from, temporary);
    await truncate(temporary, size);
    await flushFile(temporary);
    await rename(temporary, to);
  } finally {
    await rm(temporary, { force: true });
  }
}

function* removeWork(work: string): Work {
  for (const name of readdirSync(work)) {
    unlinkSync(`${work}/${name}`);
    yield;
  }
  rmdirSync(work);
}

function* manifestLines(frozen: Frozen, spool: Spool): Generator<string> {
  yield OBJECT_LIST_MAGIC.trimEnd();
  // Every replica must save the same bytes for the same state, because backup verification compares them.
  for (const object of frozen.objects.sort((a, b) => a.id - b.id)) yield objectName(object);
  yield* frozen.header;
  yield* encodeRecords(recordsOf(frozen));
  yield '';
  yield* spool.chunks();
}

function* recordsOf({ inodes, ignore }: Frozen): Generator<ChangeRecord> {
  yield { kind: 'settings', ignore };
  for (const [id, inode] of inodes) yield { kind: 'inode', id, ...inode };
  for (const [parent, , entries] of inodes) {
    for (const [name, id] of entries ?? []) yield { kind: 'name', parent, name, id };
  }
}

/** Fills an empty store. The objects are linked, not read: scrubbing and the checkout verify them. */
export async function loadManifest(path: string, store: Store): Promise<Epochs> {
  const lines = linesOf(path);
  const next = (): string => {
    const line = lines.next();
    if (line.done === true) throw new DamagedReplicaError(`the snapshot ${path} is missing or truncated`);
    return line.value;
  };
  try {
    // Skip the magic line.
    next();
    let count = 0;
    for (let name = next(); name !== ''; name = next()) {
      await loadObject(store, join(objectsDirectory(path), name), name);
      count++;
      if (count % FILES_PER_TURN === 0) await nextTurn();
    }
    const epochs = loadEpochs(next());
    store.table.next_id = Number(next());
    for (let chunk = next(); chunk !== ''; chunk = next()) {
      for (const record of decodeRecords(chunk)) restore(store, record);
    }
    for (const chunk of lines) store.spool.append(decodeRecords(chunk));
    for (const [id] of store.contents.all()) if (!isShareable(id, store.has_root)) store.contents.unshare(id);
    store.contents.sweep();
    store.loaded();
    return epochs;
  } finally {
    lines.return(undefined);
  }
}

function restore(store: Store, record: ChangeRecord): void {
  if (record.kind === 'inode') store.table.set(record.id, record);
  else if (record.kind === 'name') store.table.link(record);
  else if (record.kind === 'settings') store.ignore = record.ignore;
}

async function loadObject({ contents }: Store, from: string, name: string): Promise<void> {
  const object = parseObjectName(name);
  const source = object && statSync(from, { bigint: true, throwIfNoEntry: false });
  if (object === undefined || source === undefined || source.size < BigInt(object.size)) {
    throw new DamagedReplicaError(`the snapshot object ${from} is missing or has the wrong size`);
  }
  const { id, size, checksum, version } = object;
  const to = contents.path(id);
  const present = statSync(to, { bigint: true, throwIfNoEntry: false });
  let is_linked = present?.ino === source.ino && present.dev === source.dev;
  if (!is_linked) {
    if (present !== undefined) rmSync(to);
    is_linked = tryLink(from, to);
    if (!is_linked) await copyWithHoles(from, to);
  }
  // A linked file may belong to a backup, which even an append must not change, so all offsets count as
  // shared.
  contents.adopt(
    id,
    { size, checksum, version, shared_bytes: is_linked ? Infinity : 0 },
    Number(source.size),
  );
}
