import { randomBytes } from 'node:crypto';
import type { Archive } from './archive.js';
import { readCatalog, type Catalog } from './restore-point.js';

/** Tests the four operations and the key, and returns the contents of the store. */
export async function testStore(archive: Archive, needs_delete: boolean): Promise<Catalog> {
  const catalog = await readCatalog(archive);
  const key = `write-test/${randomBytes(8).toString('hex')}`;
  await archive.putJson(key, {});
  await archive.getJson(key);
  const { objects } = await archive.store.list(key);
  if (objects.length !== 1)
    throw new Error(`${archive.store.url} does not list the object that it has just stored`);
  await archive.delete(key).catch((error: unknown) => {
    if (!needs_delete) return;
    if (error instanceof Error)
      error.message += '. Without permission to delete, use --backup-retain forever';
    throw error;
  });
  return catalog;
}
