import { randomBytes } from 'node:crypto';
import type { BackupNote } from '../../server/backup/note.js';
import type { Archive } from './archive.js';
import {
  chooseRestorePoint,
  hasBackup,
  noteOfRestore,
  readCatalog,
  type Catalog,
  type RestorePoint,
} from './restore-point.js';

/** Tests the four operations and the key, and returns the contents of the store. */
export async function testStore(archive: Archive, needs_delete: boolean): Promise<Catalog> {
  const catalog = await readCatalog(archive);
  const key = `write-test/${randomBytes(8).toString('hex')}`;
  await archive.putJson(key, {});
  await archive.getJson(key);
  const { objects } = await archive.store.list(key);
  if (objects.length !== 1) {
    throw new Error(`${archive.store.url} does not list the object that it has just stored`);
  }
  await archive.delete(key).catch((error: unknown) => {
    if (!needs_delete) return;
    if (error instanceof Error) {
      error.message += '. Without permission to delete, use --backup-retain forever';
    }
    throw error;
  });
  return catalog;
}

/**
 * The point that `--restore-if-empty` restores; undefined if the store has no log entries.
 * Rejects if an operator must choose.
 */
export async function automaticRestorePoint(
  archive: Archive,
  catalog: Catalog,
): Promise<RestorePoint | undefined> {
  if (catalog.histories.length === 0 && !hasBackup(catalog)) return undefined;
  return chooseRestorePoint(archive, catalog, {});
}

/**
 * The note of a directory that `--restore-if-empty` has downloaded up to `point`. Its cluster takes the place
 * of the previous one, and like that one may not replace entries that it lacks. Rejects if the backup has
 * grown since.
 */
export async function noteOfAutomaticRestore(archive: Archive, point: RestorePoint): Promise<BackupNote> {
  const note = noteOfRestore(point);
  const { url } = archive.store;
  if (noteOfRestore(await chooseRestorePoint(archive, await readCatalog(archive), {})).head !== note.head) {
    throw new Error(
      `cannot restore: another node is still uploading to ${url}. Stop it, then start this one again`,
    );
  }
  return { ...note, url, is_stored: true };
}
