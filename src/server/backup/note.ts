import { join } from 'node:path';
import { hasCode } from '../../common/errors.js';
import { readWholeFile } from '../../common/file-io.js';
import { disk, unreadable } from '../../journal/storage.js';
import type { AgentOptions } from '../../options/options.js';

/**
 * A node's record of its backup. Whether it may continue a timeline also depends on a comparison with its
 * log.
 */
export interface BackupNote {
  /** The store that this node has used; absent in a directory that `paxosd restore` has just created. */
  readonly url?: string | undefined;
  /** The timeline last seen in use, or restored from. */
  readonly timeline?: string | undefined;
  /** After a restore of that timeline's end: its abbreviated chain hash there. */
  readonly head?: string | undefined;
  /** Whether that restore was of the latest state, without `--at` or `--timeline`. */
  readonly is_latest?: boolean;
  /** Whether that timeline was in the store at `url`. One that it was restored from may be elsewhere. */
  readonly is_stored?: boolean;
  /** Whether entries were logged without timestamps since then. */
  readonly was_interrupted?: boolean;
  /**
   * The first timeline of a cluster that an operator has restored or recovered replaces the backup in the
   * store. This is false if the cluster has had its first timeline in another store, or if its note was
   * damaged.
   */
  readonly may_replace?: boolean;
}

/** The note of a node that starts with this store, or with none. */
export function noteAtStart(note: BackupNote, url: string | undefined): BackupNote {
  if (url === undefined) {
    return (note.url ?? note.timeline) === undefined ? note : { ...note, was_interrupted: true };
  }
  if (note.url === undefined || note.url === url) return { ...note, url };
  return { url, may_replace: note.is_stored !== true && note.may_replace !== false };
}

/** Returns why a node with this note must not start with these options. A witness never uploads. */
export function whyBackupIsMissing(
  { url }: BackupNote,
  { backup, backup_off, witness }: Pick<AgentOptions, 'backup' | 'backup_off' | 'witness'>,
): string | undefined {
  if (url === undefined || backup !== undefined || backup_off === true || witness === true) return undefined;
  return `--backup-to: missing, but this node was backed up to ${url}. Add it again, or add --backup-off to run without a backup`;
}

export const NOTE_FILE = 'backup.json';

/** Returns an empty note if the file is missing, and rejects if it is unreadable. */
export async function readBackupNote(data_dir: string): Promise<BackupNote> {
  const path = join(data_dir, NOTE_FILE);
  try {
    return { ...(JSON.parse((await readWholeFile(path)).toString()) as BackupNote) };
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return {};
    // An empty note would entitle a cluster that was once restored to replace every timeline.
    if (error instanceof SyntaxError) return { may_replace: false };
    throw unreadable(path, error);
  }
}

export async function writeBackupNote(data_dir: string, note: BackupNote): Promise<void> {
  await disk.replace(join(data_dir, NOTE_FILE), `${JSON.stringify(note)}\n`);
  await disk.syncDirectory(data_dir);
}
