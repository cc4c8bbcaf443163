import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { disk } from '../../journal/storage.js';

/** A node's record of its backup. It is only a hint: the uploader compares the store with the log. */
export interface BackupNote {
  /** The store that this node has used; absent in a directory that was just restored. */
  readonly url?: string | undefined;
  /** The timeline last seen in use, or restored from. */
  readonly timeline?: string | undefined;
  /** Whether that timeline was in the store at `url`. One that it was restored from may be elsewhere. */
  readonly is_stored?: boolean;
  /** Whether entries were logged without timestamps since then. */
  readonly was_interrupted?: boolean;
}

const FILE = 'backup.json';

/** Returns an empty note if the file is missing or damaged. */
export async function readBackupNote(data_dir: string): Promise<BackupNote> {
  try {
    return { ...(JSON.parse(await readFile(join(data_dir, FILE), 'utf8')) as BackupNote) };
  } catch {
    return {};
  }
}

export async function writeBackupNote(data_dir: string, note: BackupNote): Promise<void> {
  await disk.replace(join(data_dir, FILE), `${JSON.stringify(note)}\n`);
  await disk.syncDirectory(data_dir);
}
