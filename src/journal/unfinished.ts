import { open, readdir, rm, rmdir, stat, type FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { hasCode } from '../common/errors.js';
import { readFully } from '../common/file-io.js';
import { MAX_SEGMENT_HEADER_BYTES, NEWLINE } from './format.js';
import { JournalError } from './journal-error.js';
import { tryClaim } from './native-lock.js';
import { identityPath, journalPath } from './segment.js';
import { unreadable, unwritable } from './storage.js';

/**
 * Names that exist during initialisation, before the identity file: the journal and the identity's temporary
 * files.
 */
const EARLY_NAME = /^(journal|identity\.json\.\d+)$/;

/** The only segment of a member that has never run, or its temporary file. */
const FIRST_SEGMENT = /^0{9}1\.log(\.new)?$/;

/**
 * Locked by the process that initialises the directory. If left behind, it counts as a temporary identity
 * file.
 */
export const claimPath = (directory: string): string => `${identityPath(directory)}.0`;

/**
 * Locks the directory for initialisation. Otherwise a second process would mistake the new files for
 * leftovers and remove them.
 */
export async function claimDirectory(directory: string): Promise<FileHandle> {
  const path = claimPath(directory);
  const file = await open(path, 'a', 0o640).catch((error: unknown) => {
    throw unwritable(path, error);
  });
  try {
    if (tryClaim(file.fd) && (await leadsTo(path, file))) return file;
    const text = `${directory} is being initialised by another process.`;
    throw new JournalError('in-use', text, directory);
  } catch (error) {
    await file.close();
    throw error;
  }
}

async function leadsTo(path: string, file: FileHandle): Promise<boolean> {
  try {
    return (await stat(path)).ino === (await file.stat()).ino;
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return false;
    throw unreadable(path, error);
  }
}

/**
 * Cleans up after a failed initialisation: removes the member's files, and the directories from `outermost`
 * down.
 */
export async function removeMember(directory: string, outermost?: string): Promise<void> {
  await rm(identityPath(directory), { force: true });
  await rm(journalPath(directory), { force: true, recursive: true });
  await rm(claimPath(directory), { force: true });
  if (outermost === undefined) return;
  // A program that checks for the directory should not find it. A non-empty directory is shared with others
  // and stays.
  const last = resolve(outermost);
  for (let path = resolve(directory); path.startsWith(last); path = dirname(path)) {
    if (!(await isRemoved(path))) return;
  }
}

function isRemoved(path: string): Promise<boolean> {
  return rmdir(path).then(
    () => true,
    () => false,
  );
}

/** Removes the remains of an interrupted initialisation, and returns whether `names` were only that. */
export async function removeUnfinished(directory: string, names: readonly string[]): Promise<boolean> {
  if (!(await isUnfinished(directory, names))) return false;
  for (const name of names) await rm(join(directory, name), { recursive: true });
  return true;
}

/**
 * Whether `names` are only the remains of an interrupted initialisation. Such a directory has no identity and
 * no record, so it has never voted.
 */
export async function isUnfinished(directory: string, names: readonly string[]): Promise<boolean> {
  return mayBeUnfinished(names) && (!names.includes('journal') || (await isBlank(journalPath(directory))));
}

/** Whether these names could be the remains of an interrupted initialisation. */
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

/** The segment header is followed immediately by records, or by zeros if there are none. */
async function hasRecords(path: string): Promise<boolean> {
  const file = await open(path);
  try {
    const buffer = Buffer.alloc(MAX_SEGMENT_HEADER_BYTES + 1);
    const length = await readFully(file.fd, buffer, 0);
    const bytes = buffer.subarray(0, length);
    return bytes.subarray(bytes.indexOf(NEWLINE) + 1).some((byte) => byte !== 0);
  } finally {
    await file.close();
  }
}
