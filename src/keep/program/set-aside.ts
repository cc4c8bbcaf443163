import { existsSync, readdirSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { sizeOf } from '../replica/snapshot.js';

/** Names and moves the databases that are displaced from a `--keep` path. */

/** A node with this many `DATABASE.before-N` files moves no more aside. It never deletes them. */
export const MAX_SET_ASIDE = 10;

/** The journals of a database, which may hold committed transactions. */
export const JOURNALS = ['-wal', '-journal'] as const;

/** The leftover of the last epoch that ended with unacknowledged commits. */
export function discardedPath(database: string): string {
  return `${database}.discarded`;
}

/** Returns the `DATABASE.before-N` files, oldest first. */
export function setAsidePaths(database: string): string[] {
  if (!existsSync(dirname(database))) return [];
  const prefix = `${basename(database)}.before-`;
  return readdirSync(dirname(database))
    .filter((name) => name.startsWith(prefix) && /^\d+$/.test(name.slice(prefix.length)))
    .sort((a, b) => a.length - b.length || a.localeCompare(b))
    .map((name) => join(dirname(database), name));
}

/** The size of a database and its journals. */
export function bytesWithJournals(database: string): number {
  return JOURNALS.reduce((sum, suffix) => sum + sizeOf(database + suffix), sizeOf(database));
}

/** Returns an unused `DATABASE.before-N`. After an interrupted `moveDatabase` this is the same name again. */
export function nextSetAsidePath(database: string): string {
  for (let i = 1; ; i++) {
    const path = `${database}.before-${i}`;
    const conflicts = JOURNALS.some((suffix) => existsSync(path + suffix) && existsSync(database + suffix));
    if (!existsSync(path) && !conflicts) return path;
  }
}

/** Moves the journals first, so that the database never leaves a journal behind. */
export async function moveDatabase(from: string, to: string): Promise<void> {
  for (const suffix of [...JOURNALS, ''])
    if (existsSync(from + suffix)) await rename(from + suffix, to + suffix);
  await rm(`${from}-shm`, { force: true });
}

/** Removes the journals first, so that a crash cannot leave one to be applied to the next database. */
export async function removeDatabase(database: string): Promise<void> {
  for (const suffix of [...JOURNALS, '-shm', '']) await rm(database + suffix, { force: true });
}
