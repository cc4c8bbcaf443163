import type { Row } from './row.js';

/** Violations of the rules in docs/design/capture.md, which tests on real files detect. */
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
  foreign_commit_separated: [
    'Rollback: a WAL with a foreign commit is set aside without its database.',
    ['keep/checkout/destination', "return 'foreign-commit'", 'if (!$on) $&'],
  ],
  file_without_data_retained: [
    'Rollback: leftover shared memory is retained.',
    ['keep/checkout/destination', "return 'no-data'", 'if (!$on) $&'],
  ],
  replicated_file_retained: [
    'Rollback: a file with replicated contents is retained.',
    ['keep/checkout/destination', "return 'replicated'", 'if (!$on) $&'],
  ],
  retired_write_deleted: [
    'Rollback: a retired file is deleted although it was written.',
    [
      'keep/checkout/destination',
      "if (facts.kind === 'retired')",
      "if ($on && facts.kind === 'retired') return 'replicated'; $&",
    ],
  ],
  unknown_origin_trusted: [
    'Rollback: a file of unknown origin counts as watched.',
    ['keep/checkout/destination', "return 'unknown-origin'", 'if (!$on) $&'],
  ],
  unwatched_file_trusted: [
    'Rollback: a file that changed while the node was not watching counts as watched.',
    ['keep/checkout/destination', "return 'unwatched'", 'if (!$on) $&'],
  ],
  ignored_file_trusted: [
    'Rollback: an ignored file counts as watched.',
    ['keep/checkout/destination', "return 'ignored'", 'if (!$on) $&'],
  ],
  reserved_name_trusted: [
    'Rollback: a database that `--keep FILE` has set aside counts as watched.',
    ['keep/checkout/destination', "return 'reserved-name'", 'if (!$on) $&'],
  ],
  settled_file_retained: [
    'Rollback: a file that the cluster has deleted is retained for ever.',
    ['keep/checkout/destination', "return 'settled'", 'if (!$on) $&'],
  ],
  superseded_file_retained: [
    'Rollback: every unacknowledged write is retained for ever.',
    ['keep/checkout/destination', "return 'superseded'", 'if (!$on) $&'],
  ],
  new_file_discarded: [
    'Rollback: a file that the log has never had is discarded.',
    ['keep/checkout/destination', "return 'new-file'", "if ($on) return 'superseded'; $&"],
  ],
} satisfies Record<string, Row>;
