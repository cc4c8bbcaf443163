import { durationText } from '../../core/types/duration.js';
import type { RequestCounts } from '../../object-store/object-store.js';
import type { BackupOptions } from '../../options/backup-options.js';
import { joinWords } from '../../process/shell-words.js';

/** The state of the continuous backup, as one node sees it. Times ending in `_at_ms` are Unix times. */
export interface BackupStatus {
  readonly url: string;
  /** Null until the leader has reported the state of the store. */
  readonly timeline: string | null;
  /** The store has acknowledged all entries below this one. */
  readonly uploaded: number;
  /** The age of the oldest chosen entry that the store has not acknowledged. */
  readonly lag_ms: number;
  readonly restorable_from_at_ms: number | null;
  readonly verified_at_ms: number | null;
  /** Absent if the backup is not known to be on this machine. */
  readonly placement?: BackupPlacement | undefined;
  /** Each problem with its remedy. The backup is healthy if there is none. */
  readonly problems: readonly BackupProblem[];
  /** Requests sent by this node since it started. */
  readonly requests: Readonly<RequestCounts>;
}

/** Where a backup directory is, relative to the node's data directory. */
export type BackupPlacement = 'same-device' | 'same-machine';

/**
 * The state of the backup for the overview. It has no absolute times, because a browser's clock may be wrong.
 */
export interface BackupView extends Pick<BackupStatus, 'url' | 'lag_ms' | 'placement'> {
  readonly is_restorable: boolean;
  readonly is_healthy: boolean;
  readonly verified_ms_ago: number | null;
}

export interface BackupProblem {
  readonly text: string;
  readonly advice: string;
}

export const DAY_MS = 24 * 3_600_000;

/** Formats a time in a form that `--at` accepts. */
export function utcText(time_ms: number): string {
  return `${new Date(time_ms).toISOString().slice(0, -1).replace('T', ' ')} UTC`;
}

function lagText({ lag_ms }: BackupStatus): string {
  return lag_ms === 0 ? 'up to date' : `${durationText(Math.max(lag_ms, 1000))} behind`;
}

export function backupView(status: BackupStatus, now_ms: number): BackupView {
  const { url, lag_ms, placement, problems, restorable_from_at_ms, verified_at_ms } = status;
  return {
    url,
    lag_ms,
    placement,
    is_restorable: restorable_from_at_ms !== null,
    is_healthy: problems.length === 0,
    verified_ms_ago: verified_at_ms === null ? null : Math.max(0, now_ms - verified_at_ms),
  };
}

/** The summary for `/cluster` and `paxosd status --verbose`. */
export function backupText(status: BackupStatus, now_ms: number): string {
  const { url, restorable_from_at_ms: from_ms, verified_at_ms: verified_ms, requests } = status;
  return [
    `Backup to ${url}: ${lagText(status)}.`,
    from_ms === null ? 'Not restorable yet.' : `Restorable from ${utcText(from_ms)}.`,
    verified_ms === null ? 'Not verified yet.' : `Verified ${durationText(now_ms - verified_ms)} ago.`,
    `${requests.put.toLocaleString('en')} PUTs by this node.`,
  ].join(' ');
}

type Store = Pick<BackupOptions, 'url' | 'key_file'>;

/** A command that inspects the store, in the quotes of an advice. */
export function backupCommand(flag: '--list' | '--check', { url, key_file }: Store): string {
  const key = key_file === undefined ? [] : ['--backup-key', key_file];
  return `"paxosd backup ${joinWords([flag, url, ...key])}"`;
}

/** The problem to report during the first day of a timeline that was started for this reason. */
export function timelineProblem(reason: string, store: Store): BackupProblem | undefined {
  const list = backupCommand('--list', store);
  const problems: Readonly<Record<string, BackupProblem>> = {
    diverged: {
      text: "The backup differed from this cluster's log or could not be compared with it, so a new timeline was started.",
      advice: `A disk may have been rolled back, or a copy of this cluster may use the same URL. See ${list}.`,
    },
    gap: {
      text: 'The backup has a gap, because it was interrupted for too long or was switched off.',
      advice: `A new timeline was started. ${list} shows the restorable periods.`,
    },
    damaged: {
      text: 'The backup had missing or damaged objects, so a new timeline was started.',
      advice:
        'Check for lifecycle rules, other clients that delete objects, ' +
        `and a directory that is not mounted on every node. See ${list}.`,
    },
  };
  return problems[reason];
}
