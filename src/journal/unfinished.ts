import { open, readdir, rm, rmdir, stat, type FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { MAX_SEGMENT_HEADER_BYTES, NEWLINE } from './format.js';
import { JournalError } from './journal-error.js';
import { tryClaim } from './native-lock.js';
import { identityPath, journalPath } from './segment.js';
import { unreadable, unwritable } from './storage.js';

/** What a new member's directory holds before its identity is there, with what that is written to first. */
const EARLY_NAME = /^(journal|identity\.json\.\d+)$/;

/** Segments that a member which never ran has: the first one, or what was to become it. */
const FIRST_SEGMENT = /^0{9}1\.log(\.new)?$/;

/** Who makes a member has this file locked. Left over, it counts as one that the identity was written to first. */
export const claimPath = (directory: string): string => `${identityPath(directory)}.0`;

/** Has this process alone make a member there: another one would take the files for left over, and remove them. */
export async function claimDirectory(directory: string): Promise<FileHandle> {
  const path = claimPath(directory);
  const file = await open(path, 'a', 0o640).catch((error: unknown) => {
    throw unwritable(path, error);
  });
  try {
    const there = tryClaim(file.fd) ? await stat(path).catch(() => undefined) : undefined;
    if (there?.ino === (await file.stat()).ino) return file;
    const text = `${directory} is being initialised by another process.`;
    throw new JournalError('in-use', text, directory);
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Removes the files of a member that is being made, for when that fails, and the directories from `outermost` on. */
export async function removeMember(directory: string, outermost?: string): Promise<void> {
  await rm(identityPath(directory), { force: true });
  await rm(journalPath(directory), { force: true, recursive: true });
  await rm(claimPath(directory), { force: true });
  if (outermost === undefined) return;
  // A program that looks whether the directory is there is to find none. A directory that isn't empty belongs to others,
  // too, and stays.
  const last = resolve(outermost);
  for (let path = resolve(directory); path.startsWith(last); path = dirname(path))
    if (!(await isRemoved(path))) return;
}

function isRemoved(path: string): Promise<boolean> {
  return rmdir(path).then(
    () => true,
    () => false,
  );
}

/**
 * Removes what was left where the making of a member was broken off, and returns whether `names` were just that. It
 * has no identity yet, and no record: nobody has ever had a vote from it.
 */
export async function removeUnfinished(directory: string, names: readonly string[]): Promise<boolean> {
  if (!mayBeUnfinished(names)) return false;
  if (names.includes('journal') && !(await isBlank(journalPath(directory)))) return false;
  for (const name of names) await rm(join(directory, name), { recursive: true });
  return true;
}

/** Whether a directory with these names may be one in which the making of a member was broken off. */
export function mayBeUnfinished(names: readonly string[]): boolean {
  return names.every((name) => EARLY_NAME.test(name));
}

async function isBlank(journal: string): Promise<boolean> {
  const names = await readdir(journal).catch((error: unknown) => {
    throw unreadable(journal, error);
  });
  if (!names.every((name) => FIRST_SEGMENT.test(name))) return false;
  for (const name of names) if (await hasRecords(join(journal, name))) return false;
  return true;
}

/** Records follow a segment's header at once; zeros do where there is none. */
async function hasRecords(path: string): Promise<boolean> {
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(MAX_SEGMENT_HEADER_BYTES + 1));
    const bytes = buffer.subarray(0, bytesRead);
    return bytes.subarray(bytes.indexOf(NEWLINE) + 1).some((byte) => byte !== 0);
  } finally {
    await file.close();
  }
}
