import {
  appendFileSync,
  closeSync,
  existsSync,
  linkSync,
  openSync,
  readSync,
  rmSync,
  statSync,
} from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { OBJECT_LIST_MAGIC, objectName, objectsDirectory, parseObjectName } from '../../snapshots/objects.js';
import { linesOf, piecesOf } from '../common/lines.js';
import { loadEpochs, saveEpochs, type Epochs } from '../common/log-entries.js';
import { runSliced } from '../common/work.js';
import { DamagedReplicaError, type Content } from './contents.js';
import { copyWithHoles } from './copy.js';
import { flushFile, flushFiles } from './flush.js';
import { FIRST_FREE_INODE } from './inode-table.js';
import { decodeRecords, encodeRecords, type ChangeRecord } from './records.js';
import type { Store } from './store.js';

/**
 * Saves and loads the snapshot of a directory. The contents are snapshot objects, so only changed files are
 * written. After the object list, the snapshot has these lines: the epoch state, the next inode number, the
 * table as chunks of records, an empty line, and the spooled chunks.
 */

/** Other events run after this many files. */
const FILES_PER_TURN = 200;

export function isManifest(path: string): boolean {
  const fd = openSync(path, 'r');
  try {
    const start = Buffer.alloc(OBJECT_LIST_MAGIC.length);
    readSync(fd, start, 0, start.length, 0);
    return start.toString('latin1') === OBJECT_LIST_MAGIC;
  } finally {
    closeSync(fd);
  }
}

/** The store must not change until this resolves. */
export async function saveManifest(path: string, store: Store, epochs: Epochs): Promise<void> {
  const directory = objectsDirectory(path);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  // Every replica must save the same bytes for the same state, because backup verification compares them.
  const ids = Array.from(store.contents.all(), ([id]) => id)
    .filter((id) => store.contents.sizeOf(id) > 0)
    .sort((a, b) => a - b);
  const added: number[] = [];
  for (const [i, id] of ids.entries()) {
    if (i % FILES_PER_TURN === 0) await turn();
    if (store.contents.get(id)?.is_unverified === true) await runSliced(store.contents.verify(id));
    if (!existsSync(`${directory}/${objectOf(store, id)}`)) added.push(id);
  }
  await addObjects(store, added, directory);
  await flushFile(directory);
  await writeFile(path, piecesOf(manifestLines(ids, store, epochs)), { mode: 0o600 });
}

function objectOf({ contents }: Store, id: number): string {
  const { version, size, checksum } = contents.get(id) as Content;
  return objectName({ id, version, size, checksum });
}

/** An object gets its name only when it is durable, because an existing object is never written again. */
async function addObjects(store: Store, added: readonly number[], directory: string): Promise<void> {
  const { contents } = store;
  // A file that keeps changing is copied now, because copying it at its next write would block the replica.
  const isLinkable = (id: number): boolean => contents.get(id)?.sharing !== 'rewritten';
  await flushFiles(dirname(store.spool_path), added.filter(isLinkable), (id) => contents.path(id));
  for (const [i, id] of added.entries()) {
    const [from, to] = [contents.path(id), `${directory}/${objectOf(store, id)}`];
    const content = contents.get(id) as Content;
    if (i % FILES_PER_TURN === 0) await turn();
    if (isLinkable(id) && share(id, content, from, to)) continue;
    const temporary = `${to}.new`;
    try {
      await copyWithHoles(from, temporary);
      await flushFile(temporary);
      await rename(temporary, to);
    } finally {
      await rm(temporary, { force: true });
    }
  }
}

/** Makes `to` a hard link to `from`. Returns false if the file must be copied instead. */
function share(id: number, content: Content, from: string, to: string): boolean {
  // The descriptors of the databases must stay valid, so their files are never replaced by a copy.
  if (id < FIRST_FREE_INODE) return false;
  try {
    linkSync(from, to);
  } catch {
    return false;
  }
  content.sharing = 'linked';
  return true;
}

function* manifestLines(ids: readonly number[], store: Store, epochs: Epochs): Generator<string> {
  yield OBJECT_LIST_MAGIC.trimEnd();
  for (const id of ids) yield objectOf(store, id);
  yield* ['', saveEpochs(epochs), String(store.table.next_id)];
  yield* encodeRecords(recordsOf(store));
  yield '';
  yield* linesOf(store.spool_path);
}

function* recordsOf({ table, ignore }: Store): Generator<ChangeRecord> {
  yield { kind: 'settings', ignore };
  for (const [id, inode] of table.all()) yield { kind: 'inode', id, ...inode };
  for (const [parent, { entries }] of table.all())
    for (const [name, id] of entries ?? []) yield { kind: 'name', parent, name, id };
}

/** Fills an empty store. The objects are linked, not read: scrubbing and the checkout verify them. */
export async function loadManifest(path: string, store: Store): Promise<Epochs> {
  const lines = linesOf(path);
  const next = (): string => (lines.next().value as string | undefined) ?? '';
  try {
    next();
    let count = 0;
    for (let name; (name = next()) !== '';) {
      await loadObject(store, join(objectsDirectory(path), name), name);
      if (++count % FILES_PER_TURN === 0) await turn();
    }
    const epochs = loadEpochs(next());
    store.table.next_id = Number(next());
    for (let chunk; (chunk = next()) !== '';)
      for (const record of decodeRecords(chunk)) restore(store, record);
    for (const chunk of lines) appendFileSync(store.spool_path, `${chunk}\n`, { mode: 0o600 });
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
  if (object === undefined || source?.size !== BigInt(object.size))
    throw new DamagedReplicaError(`the snapshot object ${from} is missing or has the wrong size`);
  const { id, size, checksum, version } = object;
  const content: Content = { size, checksum, version, sharing: 'private' };
  const to = contents.path(id);
  const present = statSync(to, { bigint: true, throwIfNoEntry: false });
  if (present?.ino === source.ino && present.dev === source.dev) content.sharing = 'linked';
  else {
    if (present !== undefined) rmSync(to);
    if (!share(id, content, from, to)) await copyWithHoles(from, to);
  }
  contents.adopt(id, content);
}
