import type { Row } from './row.js';

/** Violations of the rules in docs/design/replication.md, which tests on real files detect. */
export const DIRECTORY_MUTANTS = {
  staged_bytes_stay: [
    'D5: bytes that an earlier epoch staged remain in the store.',
    ['keep/store/store', 'begin(databases: number): void {', '$& if (!$on)'],
  ],
  cut_unvalidated: [
    'D2: an attempt counts as a cut although files changed while it was read.',
    ['keep/capture/attempt', 'return findChanged(', 'if ($on) return undefined; $&'],
  ],
  overflow_unnoticed: [
    'D4: lost events cause no rescan.',
    ['keep/fs/tree', '#noteOverflow(): void {', '$& if ($on) return;'],
  ],
  new_directory_unlisted: [
    'D3: a new directory is watched but not listed.',
    ['keep/capture/scanner', 'list(`/proc', '$on ? [] : $&'],
  ],
  mappings_ignored: [
    'D12: files with a writable shared mapping are compared only after an event.',
    ['keep/capture/attempt', '!open.mayHaveWriter(file)) continue', '$on || $&'],
  ],
  missed_frames_unnoticed: [
    'D7: checkpointed pages are taken from the frames that were seen, although some were missed.',
    ['keep/capture/journals/wal-tracker', 'if (!is_gapless', 'if (!$on) $&'],
  ],
  rollback_by_stamp: [
    'D8: a file with an unchanged stamp is reused although the store has a later version.',
    [
      'keep/checkout/file-writer',
      'if (stats.nlink >',
      'if ($on && !this.#deltas.has(file)) file.content = contentOf(file.id, inode); $&',
    ],
  ],
  snapshot_object_overwritten: [
    'D10: a write to the store also changes the snapshot object that shares the file.',
    ['keep/store/contents', 'content.shared_bytes > (', '!$on && $&'],
  ],
} satisfies Record<string, Row>;
