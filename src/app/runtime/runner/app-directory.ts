/**
 * The private directory of an application (spec.md, "Applications").
 *
 * A node runs one process at a time, whether active or standby, so one directory per node is never shared. It
 * outlives restarts and versions. The node does not read the files: `decideStart` judges them like any other
 * files of the application, after `setChangedFilesAside`.
 */
import { chown, mkdir, readdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { userNumber } from '../../../process/owner.js';

/** Its name in a node's data directory. */
const NAME = 'app-files';

const UNCHANGED_GROUP = -1;

export interface AppDirectory {
  /** An absolute path. */
  readonly path: string;
  /** The user that the application's command switches to (`--app-user`), if any. */
  readonly user?: string | undefined;
}

export function appDirectoryIn(data_dir: string, user: string | undefined): AppDirectory {
  return { path: resolve(data_dir, NAME), user };
}

/** Call before each start, because an operator may delete the directory to discard the application's files. */
export async function makeAppDirectory({ path, user }: AppDirectory): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  // Only root can give a directory away. Under any other user, the operator must.
  const owner = user !== undefined && process.getuid?.() === 0 ? await userNumber(user) : undefined;
  if (owner !== undefined) await chown(path, owner, UNCHANGED_GROUP);
}

/** Whether the application has stored anything there. False if the node cannot tell. */
export async function isAppDirectoryUsed({ path }: AppDirectory): Promise<boolean> {
  const names = await readdir(path).catch(() => []);
  return names.length > 0;
}
