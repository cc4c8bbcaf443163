/**
 * Detects a change of the application's private directory while the node is stopped. An edited database still has a
 * valid token, so the application would resume from it, and serve clients until the next audit.
 *
 * A stopping node records a stamp of the files. If the next start finds another, it moves them aside. The
 * application then starts without files, as on a new node, and loads a snapshot. A crash leaves no stamp, so only
 * an audit finds an edit after it.
 */
import { hash } from 'node:crypto';
import { mkdir, readdir, realpath, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, hasCode } from '../../../common/errors.js';
import type { Log } from '../../../common/logging.js';
import type { ApplicationMetadata } from '../../../journal/application-metadata.js';
import { disk } from '../../../journal/storage.js';
import type { AppDirectory } from './app-directory.js';

type Note = Pick<ApplicationMetadata, 'files_stamp' | 'keep' | 'markFiles'>;

/** Replaces the stamp during a move, so that the next start completes the move and deletes nothing. */
const MOVING = 'moving';

const CHANGED = "another program has opened or changed the application's files while the node was stopped";

/** Call when the application has exited for the last time, if a snapshot could replace its files. */
export async function recordStoppedFiles({ path }: AppDirectory, note: Note): Promise<void> {
  await note.keep({ files_stamp: await stampOf(path) });
}

/** Call before the application's first start. */
export async function setChangedFilesAside({ path }: AppDirectory, note: Note, log: Log): Promise<void> {
  if (note.files_stamp === undefined) return;
  const stamp = await stampOf(path);
  // The stamp stays, because this start may fail, and the files may be edited before the next one.
  if (stamp === note.files_stamp) return;
  if (stamp !== undefined) {
    const changed = await moveAside(path, note).catch((error: unknown) => {
      const text = `${CHANGED}, and the node cannot move them: ${describeError(error)}. Move them out of ${path}`;
      throw new Error(text, { cause: error });
    });
    const text = `${CHANGED}, so they were moved to ${changed}, and a snapshot replaces them. Change data only through requests`;
    log('warn', 'app-files-changed', text);
  }
  await clearFilesStamp(note);
}

/** Call before each start of the application, whose own writes must not count as a change after a crash. */
export async function clearFilesStamp(note: Note): Promise<void> {
  if (note.files_stamp !== undefined) await note.keep({ files_stamp: undefined });
}

/**
 * Resolves to the new path. The directory itself stays, because the operator may have given it to the application's
 * user. It may also be a link to another disk, where the files must stay.
 */
async function moveAside(path: string, note: Note): Promise<string> {
  const real = await realpath(path);
  const changed = `${real}.changed`;
  if (note.files_stamp !== MOVING) await rm(changed, { recursive: true, force: true });
  // The token may be in a database elsewhere, which must not resume without these files.
  await note.markFiles('foreign', undefined);
  await note.keep({ files_stamp: MOVING });
  await mkdir(changed, { recursive: true, mode: 0o700 });
  const entries = await readdir(real, { withFileTypes: true });
  // Files come last, because only they show the next start that the move is incomplete.
  entries.sort((a, b) => Number(a.isFile()) - Number(b.isFile()));
  for (const { name } of entries) await rename(join(real, name), join(changed, name));
  await disk.syncDirectory(real);
  return changed;
}

/**
 * Covers the names, sizes and modification times of the files; undefined if there are none, or if only the
 * application's user may list them. Subdirectories are omitted, because walking them could delay a stop without
 * bound.
 */
async function stampOf(path: string): Promise<string | undefined> {
  const entries = await readdir(path, { withFileTypes: true }).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'EACCES')) return [];
    throw error;
  });
  const names = entries.filter((entry) => entry.isFile()).map(({ name }) => name);
  if (names.length === 0) return undefined;
  const lines: string[] = [];
  for (const name of names.sort()) {
    const { size, mtimeMs } = await stat(join(path, name));
    lines.push(`${name}/${size}/${mtimeMs}`);
  }
  return hash('sha256', lines.join('/'));
}
