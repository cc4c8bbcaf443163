/** The mutants in tools/mutants/README.md, "SQLite journals", as source patches. */
import type { SourcePatch } from '../../support/build-mutant.js';
import type { FileSystem } from './file-systems.js';
import { MOVED_LOCK_BYTE, type JournalScenarioName } from './journal-scenarios.js';

interface JournalMutant {
  readonly patch: readonly SourcePatch[];
  /** The scenario that fails with it. */
  readonly scenario: JournalScenarioName;
  readonly file_system?: FileSystem;
}

/** This is no mistake. It lets a small database have a lock-byte page. */
export const LOCK_BYTE_MOVED: SourcePatch = [
  'LOCK_BYTE_OFFSET = 2 ** 30',
  `LOCK_BYTE_OFFSET = ${MOVED_LOCK_BYTE}`,
];

export const JOURNAL_MUTANTS: Readonly<Record<string, JournalMutant>> = {
  journal_marker_ignored: {
    patch: [
      [' || !this.#markers.has(marker)', ''],
      ['this.#markers.get(marker) === true', 'true'],
    ],
    scenario: 'journal_replaced_during_cut',
  },
  journal_name_unchecked: {
    patch: [['is_in_use && has_name', 'is_in_use']],
    scenario: 'journal_replaced_during_cut',
  },
  unlocked_journal_held: {
    patch: [['lockTypeOf(fd, range) !== F_UNLCK', 'true']],
    scenario: 'short_wal_restored_with_database',
  },
  missed_journal_skipped: {
    patch: [["return 'missed';", 'return undefined;']],
    scenario: 'journal_missed',
  },
  unjournaled_write_ignored: {
    patch: [["this.fail('unjournaled');", ';']],
    scenario: 'journal_absent',
  },
  journal_overflow_ignored: {
    patch: [['mask === IN.overflow || ', '']],
    scenario: 'journal_overflow',
  },
  journal_rename_ignored: {
    patch: [['else this.#abort(tracked);', '']],
    scenario: 'journal_renamed',
  },
  database_stamp_ignored: {
    patch: [['previous.stamp !== current.stamp', 'false']],
    scenario: 'journal_short_mapping',
  },
  change_counter_ignored: {
    patch: [['commits > journals.length', 'false']],
    scenario: 'journal_mapped_commit',
  },
  silent_database_narrowed: {
    patch: [['if (silent.has(file)) journals.forget(file);', '']],
    scenario: 'journal_mapping_ends_before_pause',
  },
  reserved_bytes_ignored: {
    patch: [['header[HEADER.reserved_bytes] === 0', 'true']],
    scenario: 'journal_reserved_bytes',
  },
  freelist_leaves_omitted: {
    patch: [['pages.add(leaf);', ';']],
    scenario: 'journal_freelist',
  },
  unsynced_segment_omitted: {
    patch: [['if (!is_synced) return Infinity;', 'if (!is_synced) return 0;']],
    scenario: 'journal_unsynced_segment',
  },
  lock_page_omitted: {
    patch: [['new Set([LOCK_BYTE_OFFSET / page_size + 1])', 'new Set()']],
    scenario: 'journal_lock_page',
  },
  page_count_ignored: {
    patch: [['if (page === 1) tail_after', 'if (false) tail_after']],
    scenario: 'journal_long_file',
  },
  journal_reuse_ignored: {
    patch: [['first.modifications === this.#modifications', 'true']],
    scenario: 'journal_reused',
  },
  wal_reuse_ignored: {
    patch: [['if (first.use === use) return list;', 'return list;']],
    scenario: 'short_wal_reset',
  },
  emptied_journal_skipped: {
    patch: [["return 'reused';", 'continue;']],
    scenario: 'journal_emptied',
  },
  first_frame_omitted: {
    patch: [['let at = WAL_HEADER_BYTES; at + frame', 'let at = 56 + page_size; at + frame']],
    scenario: 'short_wal_commits',
  },
  wal_tail_omitted: {
    patch: [['committed_pages !== 0', 'false']],
    scenario: 'short_wal_truncation',
  },
  closed_journal_trusted: {
    patch: [['if (journal.is_abandoned)', 'if (false)']],
    scenario: 'journal_abandoned',
  },
  older_journal_trusted: {
    patch: [['[IN.create, IN.close_write]', '[IN.create]']],
    scenario: 'journal_abandoned_earlier',
  },
  unclosed_deletion_ignored: {
    patch: [['journal.awaits_close || ', '']],
    scenario: 'journal_deleted_while_open',
  },
  late_failure_unmarked: {
    patch: [['this.is_narrowing && this.#failure === undefined', 'false']],
    scenario: 'journal_deleted_while_open',
  },
  wal_writer_unchecked: {
    patch: [['journal.lacksWriter(drain)', 'false']],
    scenario: 'short_wal_abandoned',
  },
  database_close_ignored: {
    patch: [["this.#live.get('-wal')?.awaits_close === true", 'false']],
    scenario: 'short_wal_recovered',
  },
  wal_connection_unchecked: {
    patch: [['this.#lacksConnection(fd)', 'false']],
    scenario: 'short_wal_open_in_restore',
  },
  wal_recovery_ignored: {
    patch: [['wal?.awaits_shutdown !== true', 'true']],
    scenario: 'short_wal_recovered_after_restore',
  },
  wal_shutdown_unchecked: {
    patch: [[' || journal.awaits_shutdown', '']],
    scenario: 'short_wal_deleted_after_restore',
  },
  ctime_after_journal_ignored: {
    patch: [['current.ctime_ns > explained_ns', 'false']],
    scenario: 'journal_mapping_after_commit',
  },
  ctime_before_journal_ignored: {
    patch: [['journal.ctime_before_writes_ns ?? 0n', '0n']],
    scenario: 'journal_mapping_between_commits',
  },
  late_hold_trusted: {
    patch: [['is_initial = !this.#has_writes', 'is_initial = false']],
    scenario: 'journal_mapping_before_late_hold',
  },
  unreported_writer_forgotten: {
    patch: [['this.#has_unreported_writer && ', 'false && ']],
    scenario: 'journal_unreported_writer_closes',
  },
  journals_without_timestamps: {
    patch: [[" && abilities.timestamps !== 'unreliable'", '']],
    scenario: 'journal_mapping_read_first',
    file_system: 'tmpfs',
  },
  only_new_entries_compared: {
    patch: [
      [
        'this.#unread.add(list);',
        'this.#unread.add({ ...list, pages: [...list.pages].filter((page) => !journal.old?.has(page)) }); journal.old = list.pages;',
      ],
    ],
    scenario: 'journal_cut_at_each_write',
  },
  unread_pages_dropped: {
    patch: [
      [
        'const previous = this.#sample;',
        'const previous = this.#sample; this.#unread = new ChangedRanges(Infinity);',
      ],
    ],
    scenario: 'journal_comparison_retried',
  },
  missed_write_trusted_again: {
    patch: [['databases.distrusted.add(file);', '']],
    scenario: 'journal_verified',
  },
};
