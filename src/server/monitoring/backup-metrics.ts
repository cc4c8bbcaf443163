import type { BackupStatus } from '../backup/status.js';
import type { Metric } from './exposition.js';

/** Empty if the node runs without `--backup-to`. */
export function backupMetrics(backup: BackupStatus | undefined): Metric[] {
  if (backup === undefined) return [];
  const { lag_ms, problems, uploaded, restorable_from_at_ms, verified_at_ms, requests } = backup;
  const gauge = (name: string, help: string, value: number): Metric => ({
    type: 'gauge',
    name: `paxosd_backup_${name}`,
    help,
    values: [{ value }],
  });
  return [
    gauge('healthy', 'Whether the continuous backup has no problem.', Number(problems.length === 0)),
    gauge(
      'lag_seconds',
      'Age of the oldest chosen entry that the store has not acknowledged.',
      lag_ms / 1000,
    ),
    gauge('uploaded_entries', 'Log entries that the store has acknowledged.', uploaded),
    gauge(
      'restorable_from_timestamp_seconds',
      'Earliest restorable time of the current timeline; 0 if none.',
      (restorable_from_at_ms ?? 0) / 1000,
    ),
    gauge(
      'verified_timestamp_seconds',
      'Time of the last successful verification; 0 if none.',
      (verified_at_ms ?? 0) / 1000,
    ),
    {
      type: 'counter',
      name: 'paxosd_backup_requests_total',
      help: 'Requests that this node has sent to the store, by operation.',
      values: Object.entries(requests).map(([operation, value]) => ({ value, labels: { operation } })),
    },
  ];
}
