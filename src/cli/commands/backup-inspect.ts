/** `paxosd backup --list`, and `--check` for a continuous backup. */
import { restorableFrom } from '../../backup/continuous/history.js';
import { hasLostLog, lastTime, readCatalog } from '../../backup/continuous/restore-point.js';
import { isComplete } from '../../backup/continuous/succession.js';
import { startWarning, type RecoverySource } from '../../backup/recovery-source.js';
import { rehearse } from '../../backup/rehearsal.js';
import { utcText } from '../../server/backup/status.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { sizeText } from '../terminal/task.js';
import { openArchive, withBackup, type SourceFlags } from './backup-source.js';
import { checkDatabases, hasProgram, replayProgram } from './restore-files.js';
import { describeSecondRun, hasFailed } from './second-run.js';
import { temporaryDirectory } from '../../common/utilities.js';

const APP_TIMEOUT_MS = 600_000;

const ORIGINS = {
  first: 'a new backup',
  restored: 'a restored cluster',
  diverged: 'the log differed from the previous timeline',
  gap: 'GAP before this timeline',
  damaged: 'the previous timeline was damaged',
} as const;

export async function listBackup(url: string, flags: SourceFlags): Promise<void> {
  const archive = await openArchive(url, flags);
  const { timelines, histories, latest } = await readCatalog(archive);
  if (histories.length === 0 && !timelines.some(hasLostLog)) {
    throw new CommandFailure(`${archive.store.url} contains no continuous backup`);
  }
  for (const timeline of timelines) {
    const info = timeline.info;
    const lines = [
      `Timeline ${timeline.id} (${info ? ORIGINS[info.reason] : 'DAMAGED: no description'}), ${sizeText(timeline.bytes)}`,
    ];
    const own = histories
      .filter((history) => history.timeline === timeline)
      .sort((a, b) => a.first - b.first);
    for (const [i, history] of own.entries()) {
      const { name, first, end } = history;
      const { end: previous = first } = own[i - 1] ?? {};
      if (previous < first) lines.push(`  GAP: entries ${previous} to ${first - 1} are missing`);
      const from_ms = restorableFrom(history);
      const period =
        from_ms === undefined ? 'NOT restorable: no snapshot' : `restorable from ${utcText(from_ms)}`;
      const branch = name === timeline.id ? '' : ` (--timeline ${name})`;
      const mark = latest.includes(history) ? (latest.length > 1 ? ', CONFLICT' : ', latest') : '';
      const last = `last write ${utcText(lastTime(history))}, entries below ${end.toLocaleString('en')}`;
      if (isComplete(history)) lines.push(`  ${period}, ${last}${mark}${branch}`);
    }
    if (hasLostLog(timeline)) lines.push('  NOT restorable: its segments are missing');
    else if (!own.some(isComplete)) lines.push('  NOT restorable: its first upload has not finished');
    const verified_ms = Math.max(0, ...timeline.verified.map(({ time_ms }) => time_ms));
    lines.push(verified_ms === 0 ? '  not verified yet' : `  verified ${utcText(verified_ms)}`);
    print(`${lines.join('\n')}\n`);
  }
}

/** Replays the backup twice, and fails if the responses or the states of the two runs differ. */
export async function checkApplication(backup: RecoverySource, app: string): Promise<void> {
  const { compared, second_run } = await rehearse({
    backup,
    app,
    timeout_ms: APP_TIMEOUT_MS,
    log: () => undefined,
  });
  print(
    `The application replayed ${compared.toLocaleString('en')} requests.\n${describeSecondRun(second_run, app)}`,
  );
  if (hasFailed(second_run)) {
    throw new CommandFailure('two replays of the backup differ: the application is not deterministic');
  }
}

/** Restores into a temporary directory. */
export function checkBackup(url: string, flags: SourceFlags & { readonly app?: string }): Promise<void> {
  const report = (line: string): void => print(`${line}\n`);
  return withBackup(url, flags, temporaryDirectory(), report, async (backup) => {
    const { app } = flags;
    const fault = startWarning(backup.source);
    if (fault !== undefined) throw new CommandFailure(fault);
    if (hasProgram(backup)) report(await checkDatabases(await replayProgram(backup)));
    else if (app !== undefined) await checkApplication(backup.source, app);
    report(
      `The backup is restorable, with all entries below ${backup.source.state.learner.committed.toLocaleString('en')}.`,
    );
  });
}
