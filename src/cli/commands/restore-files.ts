/** Extracts a managed program's files from a backup, without a cluster. */
import { constants, existsSync } from 'node:fs';
import { copyFile, open } from 'node:fs/promises';
import { join } from 'node:path';
import { integrityCheck } from '../../backup/integrity-check.js';
import { replayReplica } from '../../backup/replay-replica.js';
import { readReplicaState, replicaPath } from '../../keep/replica/replica.js';
import { replicaCommand } from '../arguments/keep-flags.js';
import { CommandFailure } from '../terminal/failure.js';
import type { OpenBackup } from './backup-source.js';

export function hasProgram({ source }: OpenBackup): boolean {
  return source.state.learner.deciding?.version.startsWith('kept-') === true;
}

/** Replays the backup and returns the replica's directory. */
export async function replayProgram(backup: OpenBackup): Promise<string> {
  const { source, scratch, progress } = backup;
  if (!hasProgram(backup))
    throw new CommandFailure(
      'cannot extract files: this is not the backup of a --keep cluster. Restore it with --data-dir',
    );
  const { replica } = await replayReplica(source, replicaCommand(), scratch, (done, total) =>
    progress.update({ what: 'replaying the log', unit: 'entries', done, total }),
  );
  progress.end();
  return replica;
}

/** SQLite would apply a leftover WAL or journal to the new file. */
export function requireAbsent(targets: readonly string[]): void {
  const taken = targets
    .flatMap((path) => [path, `${path}-wal`, `${path}-journal`])
    .find((path) => existsSync(path));
  if (taken !== undefined)
    throw new CommandFailure(`cannot restore: ${taken} exists. Choose another name, or move it away`);
}

/** Writes the databases of a replica, in the order of `--keep`. */
export async function extractDatabases(replica: string, targets: readonly string[]): Promise<void> {
  const { has_files = false, files = 0 } = readReplicaState(replica)?.epochs ?? {};
  if (!has_files)
    throw new CommandFailure('cannot restore: the program had no database at that time. Choose a later time');
  if (files !== targets.length)
    throw new CommandFailure(
      `the backup has ${files} databases. Pass --database once for each, in the order of --keep`,
    );
  for (const [number, target] of targets.entries()) {
    await copyFile(
      replicaPath(replica, number),
      target,
      constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE,
    );
    const file = await open(target);
    await file.sync().finally(() => file.close());
  }
}

/** Runs SQLite's `integrity_check` on a replica's databases, and returns a summary. Rejects if it fails. */
export async function checkDatabases(replica: string, scratch: string): Promise<string> {
  const { has_files = false, files = 0 } = readReplicaState(replica)?.epochs ?? {};
  const paths = Array.from({ length: has_files ? files : 0 }, (_, number) =>
    join(scratch, `check-${number}.db`),
  );
  if (paths.length > 0) await extractDatabases(replica, paths);
  let checked = 0;
  for (const path of paths) {
    const result = await integrityCheck(path);
    if (result !== undefined && result !== 'ok')
      throw new CommandFailure(`a restored database fails integrity_check: ${result}`);
    if (result === 'ok') checked++;
  }
  const skipped =
    checked < paths.length
      ? ' The others are empty or encrypted, or sqlite3 and python3 are unavailable.'
      : '';
  return `${checked} of ${paths.length} databases passed integrity_check.${skipped}`;
}
