/** Opens a one-off or continuous backup for `restore`, `backup --check` and `start --restore-if-empty`. */
import { mkdir, mkdtemp } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { removeOnSignal } from '../../backup/cleanup-on-signal.js';
import { Archive } from '../../backup/continuous/archive.js';
import { download } from '../../backup/continuous/download.js';
import { chooseRestorePoint, readCatalog, type RestorePoint } from '../../backup/continuous/restore-point.js';
import { isComplete } from '../../backup/continuous/succession.js';
import { readRecoverySource, type RecoverySource } from '../../backup/recovery-source.js';
import type { RetryPolicy } from '../../object-store/s3-store.js';
import { pathExists } from '../../common/file-io.js';
import { tryRemove } from '../../common/partial-output.js';
import { OptionError } from '../../index.js';
import { SCRATCH_PREFIX } from '../../backup/new-directory.js';
import { identityPath } from '../../journal/segment.js';
import { utcText } from '../../server/backup/status.js';
import { standardError } from '../../common/output.js';
import { storeUrl } from '../arguments/backup-flags.js';
import { parseTime } from '../arguments/times.js';
import { CommandFailure } from '../terminal/failure.js';
import { barOn, linesIn, ProgressWatch } from '../terminal/progress.js';
import { canDraw, columnsOfTerminal } from '../terminal/terminal.js';

export interface SourceFlags {
  readonly at?: string;
  readonly timeline?: string;
  readonly backupKey?: string | undefined;
}

export interface OpenBackup {
  readonly source: RecoverySource;
  /** Undefined for a one-off backup. */
  readonly point: RestorePoint | undefined;
  /** A temporary directory. */
  readonly scratch: string;
  readonly progress: ProgressWatch;
}

/** A restore retries longer than the uploader, because a failure discards its work. */
const RETRIES: RetryPolicy = {
  delays_ms: [100, 500, 1_000, 2_000, 4_000, 8_000, 15_000],
  deadlines_ms: [5_000, 10_000, 20_000, 40_000, 80_000, 160_000],
};

export function isOneOffBackup(text: string): boolean {
  return !text.startsWith('s3://') && pathExists(identityPath(text));
}

export function openArchive(text: string, { backupKey }: SourceFlags): Promise<Archive> {
  const url = storeUrl(text, 'the backup');
  if (!url.startsWith('s3:') && !pathExists(url)) {
    throw new CommandFailure(`${text} does not exist; create one with "paxosd backup" or --backup-to`);
  }
  return Archive.open(url, backupKey, RETRIES);
}

/** Shows the progress of a long command on standard error: as a bar on a terminal, otherwise as lines. */
function commandProgress(): ProgressWatch {
  const lines = linesIn((_level, _code, line) => standardError.write(`paxosd: ${line}\n`));
  return new ProgressWatch(canDraw() ? barOn(standardError, columnsOfTerminal) : lines);
}

export function withProgress<T>(work: (progress: ProgressWatch) => Promise<T>): Promise<T> {
  const progress = commandProgress();
  return work(progress).finally(() => progress.stop());
}

/** Calls `use` with a local copy of the backup. Temporary files are created in `parent`, and removed. */
export async function withBackup<T>(
  text: string,
  flags: SourceFlags & { readonly is_extraction?: true },
  parent: string,
  report: (line: string) => void,
  use: (backup: OpenBackup) => Promise<T>,
): Promise<T> {
  const at_ms = flags.at === undefined ? undefined : parseTime(flags.at);
  const is_one_off = isOneOffBackup(text);
  if (is_one_off && (flags.at ?? flags.timeline ?? flags.backupKey) !== undefined) {
    throw new OptionError(
      `--at, --timeline and --backup-key need a continuous backup, but ${text} is a single copy`,
    );
  }
  const archive = is_one_off ? undefined : await openArchive(text, flags);
  return withScratch(parent, (scratch) =>
    withProgress(async (progress) => {
      const directory = archive === undefined ? text : join(scratch, 'backup');
      const point =
        archive &&
        (await fetchInto(archive, directory, { at_ms, name: flags.timeline }, { report, progress }));
      // Extraction verifies each file. Only a one-off backup can have a second snapshot to replace a damaged
      // one.
      const options = {
        is_temporary: !is_one_off,
        skips_objects: !is_one_off && flags.is_extraction === true,
      };
      const source = await readRecoverySource(directory, progress, options);
      progress.end();
      try {
        if (source.identity.is_backup !== true) {
          throw new CommandFailure(`${text} is a data directory, not a backup; see "paxosd recover --help"`);
        }
        return await use({ source, point, scratch, progress });
      } finally {
        await closeSource(source);
      }
    }),
  );
}

/** Calls `use` with a temporary directory in `parent`. */
export async function withScratch<T>(parent: string, use: (scratch: string) => Promise<T>): Promise<T> {
  await mkdir(parent, { recursive: true });
  const scratch = await mkdtemp(join(resolve(parent), SCRATCH_PREFIX));
  const cancelCleanup = removeOnSignal(scratch);
  try {
    return await use(scratch);
  } finally {
    if (!tryRemove(scratch)) {
      standardError.write(
        `paxosd: cannot remove the temporary directory ${scratch}. Check the disk, and delete it\n`,
      );
    }
    cancelCleanup();
  }
}

/** A source is only read, so a failed close must not turn a complete result into a failure. */
export function closeSource(source: RecoverySource): Promise<void> {
  return source.close().catch(() => undefined);
}

/** The location of temporary files for a restore into a directory, which may be a mount point. */
export function scratchParent(data_dir: string): string {
  return pathExists(data_dir) ? data_dir : dirname(resolve(data_dir));
}

async function fetchInto(
  archive: Archive,
  directory: string,
  { at_ms, name }: { readonly at_ms: number | undefined; readonly name: string | undefined },
  { report, progress }: { readonly report: (line: string) => void; readonly progress: ProgressWatch },
): Promise<RestorePoint> {
  if (at_ms !== undefined) report(`Restoring the state at ${utcText(at_ms)}.`);
  const catalog = await readCatalog(archive);
  const point = await chooseRestorePoint(archive, catalog, { at_ms, name });
  const { history, end, last_ms, is_ambiguous } = point;
  report(`Using timeline ${history.name} up to ${utcText(last_ms)}.`);
  if (is_ambiguous === true) {
    report(
      "Warning: the cluster's clock was corrected, and passed this time more than once. Check the restored data.",
    );
  }
  if (!isComplete(history)) {
    report('Warning: the first upload of this timeline did not finish, so it lacks writes.');
  }
  const { ancestors = [] } = history.timeline.info ?? {};
  const isUnrelated = ({ id }: { readonly id: string }): boolean =>
    id < history.timeline.id && !ancestors.includes(id);
  if (name === undefined && catalog.histories.some(({ timeline }) => isUnrelated(timeline))) {
    report(
      'The backup also has earlier timelines that this one does not continue; see "paxosd backup --list URL".',
    );
  }
  await download(archive, directory, {
    history,
    end,
    onProgress: progress.of('downloading the backup'),
    onSkipped: ({ message }) => report(`Warning: ${message}. Replaying from another state instead.`),
  });
  return point;
}
