/** Extracts a managed program's files from a backup or from data directories, without a cluster. */
import { mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { integrityCheck, isSqliteFile } from '../../backup/integrity-check.js';
import { rebuild } from '../../backup/rebuild.js';
import { readRecoverySource, type RecoverySource } from '../../backup/recovery-source.js';
import { replayReplica } from '../../backup/replay-replica.js';
import { pathExists } from '../../common/file-io.js';
import { removePartialOutput } from '../../common/partial-output.js';
import { runSliced } from '../../keep/common/work.js';
import { extractDatabase } from '../../backup/legacy/extract-database.js';
import { writeFlat, type ExtractOptions } from '../../keep/checkout/extract.js';
import { exportReplica } from '../../keep/replica/export.js';
import type { Replica } from '../../keep/replica/replica.js';
import { CommandFailure } from '../terminal/failure.js';
import type { ProgressWatch } from '../terminal/progress.js';
import { closeSource, withScratch, type OpenBackup } from './backup-source.js';
import { isReplicaVersion } from '../../core/types/app-version.js';

export function hasProgram({ source }: Pick<OpenBackup, 'source'>): boolean {
  const { active_version } = source.state.learner;
  return active_version !== undefined && isReplicaVersion(active_version);
}

/** A replica that has applied a backup. */
interface Replayed {
  readonly replica: Replica;
  readonly scratch: string;
  readonly options: ExtractOptions;
}

export async function replayProgram(backup: Omit<OpenBackup, 'point'>): Promise<Replayed> {
  const { source, scratch, progress } = backup;
  if (!hasProgram(backup)) {
    throw new CommandFailure(
      "cannot extract files: this is not the data of a --keep cluster. For an application's state, pass --state and --app instead",
    );
  }
  const replica = await replayReplica(source, scratch, progress.of('replaying the log', 'entries'));
  progress.end();
  const options = {
    is_store_temporary: true,
    is_snapshot_temporary: source.is_temporary === true,
    onProgress: progress.of('writing the files'),
  };
  return { replica, scratch, options };
}

/** SQLite would apply a leftover WAL or journal to the new file. */
export function requireAbsent(targets: readonly string[]): void {
  const taken = targets
    .flatMap((path) => [path, `${path}-wal`, `${path}-journal`])
    .find((path) => pathExists(path));
  if (taken !== undefined) {
    throw new CommandFailure(`cannot restore: ${taken} exists. Choose another name, or move it away`);
  }
}

/**
 * Writes the databases of a replica, in the order of `--keep`: all or none. Returns the rollback journals
 * among the files.
 */
export async function extractDatabases(
  { replica, scratch, options }: Replayed,
  targets: readonly string[],
): Promise<string[]> {
  const { databases, files: count } = replica.state;
  const files = databases ?? count;
  if (replica.log_contents === 'directory') {
    throw new CommandFailure(
      'cannot extract a single database: the cluster has replicated a directory. Use --directory for a backup, and --data-dir for data directories',
    );
  }
  if (replica.log_contents === 'empty') {
    throw new CommandFailure('cannot restore: the program had no database at that time. Choose a later time');
  }
  if (files !== targets.length) {
    throw new CommandFailure(
      `the cluster has replicated ${files} ${files === 1 ? 'database' : 'databases'}. Pass --database once for each, in the order of --keep`,
    );
  }
  const published: string[] = [];
  try {
    for (const [number, target] of targets.entries()) {
      await mkdir(dirname(target), { recursive: true });
      await runSliced(extractDatabase(replica.store, number, target, scratch, options, published));
    }
  } catch (error) {
    throw removePartialOutput(published, error);
  }
  return published.filter((path) => !targets.includes(path));
}

/** As `extractDatabases`, for the log that the data directories have together. They are not modified. */
export function recoverDatabases(
  sources: readonly RecoverySource[],
  targets: readonly string[],
  progress: ProgressWatch,
): Promise<string[]> {
  return withScratch(dirname(targets[0] ?? ''), async (scratch) => {
    const directory = join(scratch, 'log');
    // No node starts from this directory, so its address does not matter.
    await rebuild(sources, { address: '127.0.0.1', port: '1' }, directory, false, undefined, progress);
    const source = await readRecoverySource(directory, progress, { is_temporary: true });
    try {
      return await extractDatabases(await replayProgram({ source, scratch, progress }), targets);
    } finally {
      await closeSource(source);
    }
  });
}

/** Writes the directory of `--keep DIR`. The scratch directory must be on the file system of `target`. */
export async function extractDirectory(
  { replica, scratch, options }: Replayed,
  target: string,
): Promise<void> {
  if (replica.log_contents !== 'directory') {
    throw new CommandFailure(
      'cannot restore: the cluster replicated no directory at that time. Use --database, or a later time',
    );
  }
  await exportReplica(replica, resolve(target), join(scratch, 'tree'), options);
}

/** Extracts all files, and returns their names for messages, by path. */
async function extractAll(replayed: Replayed): Promise<Map<string, string>> {
  const { files, databases = files } = replayed.replica.state;
  const target = join(replayed.scratch, 'check');
  if (replayed.replica.log_contents !== 'directory') {
    const paths = Array.from(
      { length: replayed.replica.log_contents === 'empty' ? 0 : databases },
      (_, number) => `${target}-${number}.db`,
    );
    if (paths.length > 0) await extractDatabases(replayed, paths);
    return new Map(paths.map((path, number) => [path, `number ${number + 1}`]));
  }
  await mkdir(target);
  return runSliced(writeFlat(replayed.replica.store, target, replayed.options));
}

/** Runs SQLite's `integrity_check` on the program's databases, and returns a summary. Rejects if it fails. */
export async function checkDatabases(replayed: Replayed): Promise<string> {
  const files = await extractAll(replayed);
  const has_other_files = replayed.replica.log_contents === 'directory';
  const paths: string[] = [];
  for (const path of files.keys()) if (!has_other_files || (await isSqliteFile(path))) paths.push(path);
  let checked = 0;
  for (const path of paths) {
    const result = await integrityCheck(path);
    if (result !== undefined && result !== 'ok') {
      throw new CommandFailure(`the restored database ${files.get(path)} fails integrity_check: ${result}`);
    }
    if (result === 'ok') checked++;
  }
  const skipped =
    checked < paths.length
      ? ' The others are empty or encrypted, or sqlite3 and python3 are unavailable.'
      : '';
  return `${checked} of ${paths.length} databases passed integrity_check.${skipped}`;
}
