/**
 * A scenario for each rule of the journal tracker, J1 to J9 in docs/design/capture.md, and for its verification.
 * The commands are those of program/journal_actor.py.
 */
import type { Scenario, Stage } from './stage.js';

type Step = string | ((stage: Stage) => Promise<void> | void);

/** The capture reads its events, and so opens the journal, but compares nothing. */
const HOLD: Step = (stage) => stage.observe();
/** A response after which the store must have the same bytes, with any comparison, a narrowed one, or a full one. */
const EXACT: Step = (stage) => stage.respondExactly();
const NARROWED: Step = (stage) => stage.respondExactly('narrowed');
const FULL: Step = (stage) => stage.respondExactly('full');

const COMMIT = 'sql("commit")';
const TRANSACTION = ['begin()', HOLD, COMMIT];
const REQUEST = ['update()', HOLD, 'close_all()'];
const FREE_PAGES = ['sql("delete from ballast where id between 100 and 160")', EXACT];
const RESTORE = ['update(5); close_all()', EXACT, 'restore_journal()', HOLD, 'restore_database()'];

/** A program crashes, and a restore writes the database while it has the remaining WAL open. */
const RESTORE_AFTER_CRASH = ['abandon(update)', HOLD, 'overwrite_with_open_wal()'];
/** A write without an event, in a later clock tick than the previous step. */
const MAPPED_WRITE: readonly Step[] = [(stage) => stage.runAndAge('pass'), 'store(); unmap()'];

const ROLLBACK = 'add_ballast()';
const WAL = 'actor.mode = "wal"; add_ballast(); close_all()';

/** Where the lock byte is in `journal_lock_page`, instead of at 1 GiB. */
export const MOVED_LOCK_BYTE = 2 ** 18;

async function perform(stage: Stage, steps: readonly Step[]): Promise<void> {
  for (const step of steps) {
    if (typeof step === 'string') stage.run(step);
    else await step(stage);
  }
}

/** Without the thread, the scenario decides which journals are held. */
function script(setup: string, ...steps: readonly Step[]): Scenario {
  return {
    actor: 'journals',
    lacks_threads: true,
    play: (stage) => perform(stage, [setup, () => stage.settle(), ...steps, EXACT]),
  };
}

/** Hides the scenario's changes from the timestamps (J9), so that another rule must reveal them. */
function withinOneTick(scenario: Scenario): Scenario {
  return { ...scenario, tick_ms: 24 * 3_600_000 };
}

/** Cuts before each write of SQLite in `command`. */
function stepThrough(command: string): Step {
  return async (stage) => {
    stage.start(command, 0);
    while (stage.is_at_gate) {
      await stage.respondExactly('narrowed');
      stage.passGate();
    }
  };
}

/** Runs `command` before each system call of a cut in turn. */
function duringCut(prepare: readonly Step[], command: string): Step {
  return (stage) =>
    stage.sweep(
      () => perform(stage, [EXACT, ...prepare]),
      () => stage.run(command),
    );
}

/** The write before this breaks an assumption, so that only verification can find it. */
const VERIFY: Step = (stage) => stage.awaitMissedWrite();

/** Commits so that the database is written in a later clock tick than its journal, as after a slow flush. */
const SLOW_COMMIT: readonly Step[] = [
  'begin()',
  HOLD,
  // The commit has written the record of page 1, in three calls.
  (stage) => stage.start(COMMIT, 3),
  (stage) => stage.age(),
  (stage) => stage.finish(),
];

function onZfs(scenario: Scenario): Scenario {
  return { ...scenario, is_zfs: true };
}

export const JOURNAL_SCENARIOS = {
  journal_slow_commit: script(ROLLBACK, ...SLOW_COMMIT, NARROWED),
  journal_slow_commit_on_zfs: onZfs(
    script(ROLLBACK, ...SLOW_COMMIT, FULL, (stage) => stage.expectCause('when a journal is deleted')),
  ),
  journal_synced_on_zfs: onZfs(
    withinOneTick(
      script(`${ROLLBACK}; sql("pragma synchronous=full")`, ...TRANSACTION, (stage) =>
        stage.withoutPoolWaits(() => stage.respondExactly('narrowed')),
      ),
    ),
  ),
  journal_mapping_after_commit_on_zfs: onZfs(script(ROLLBACK, ...TRANSACTION, ...MAPPED_WRITE)),
  journal_commits: script(ROLLBACK, ...TRANSACTION, NARROWED, ...TRANSACTION, ...TRANSACTION, NARROWED),
  journal_coarse_timestamps: { ...script(ROLLBACK, ...TRANSACTION, NARROWED), tick_ms: 1_000 },
  journal_missed: script(ROLLBACK, 'update()'),
  journal_absent: withinOneTick(script(ROLLBACK, ...TRANSACTION, 'overwrite()')),
  journal_overflow: withinOneTick(script(ROLLBACK, ...TRANSACTION, 'overflow_queue(); overwrite()')),
  journal_renamed: script(
    ROLLBACK,
    'begin()',
    HOLD,
    'os.rename(f"{path}-journal", f"{path}-old"); overwrite()',
  ),
  journal_short_mapping: script(ROLLBACK, 'store(); unmap()'),
  journal_mapped_commit: withinOneTick(script(ROLLBACK, ...TRANSACTION, 'store(commits=1); unmap()')),
  journal_mapping_before_late_hold: script(
    ROLLBACK,
    ...MAPPED_WRITE,
    'begin()',
    // The commit has written the record of page 1, in three calls, and then that page.
    (stage) => stage.start(COMMIT, 4),
    HOLD,
    (stage) => stage.finish(),
  ),
  journal_mapping_after_commit: script(ROLLBACK, ...TRANSACTION, ...MAPPED_WRITE),
  journal_mapping_before_commit: script(ROLLBACK, ...MAPPED_WRITE, ...TRANSACTION),
  journal_mapping_between_commits: script(ROLLBACK, ...TRANSACTION, ...MAPPED_WRITE, ...TRANSACTION),
  journal_mapping_read_first: script(ROLLBACK, 'store(reads_first=True); unmap()'),
  journal_aio_after_commit: script(
    ROLLBACK,
    'begin()',
    HOLD,
    (stage) => stage.runAndAge(COMMIT),
    'write_with_aio()',
  ),
  /** Only the first write of a process that keeps the database open is visible in the timestamps. */
  journal_unreported_writer_closes: script(
    ROLLBACK,
    ...MAPPED_WRITE,
    FULL,
    'begin()',
    HOLD,
    'store(); unmap()',
    COMMIT,
    'close_all()',
    FULL,
    ...TRANSACTION,
    'close_all()',
    NARROWED,
  ),
  journal_readers_and_rollbacks: script(
    ROLLBACK,
    ...TRANSACTION,
    (stage) => stage.runAndAge('close_all()'),
    'connection(); close_all(); begin(); sql("rollback")',
    ...TRANSACTION,
    NARROWED,
  ),
  short_wal_mapping_after_request: script(WAL, ...REQUEST, ...MAPPED_WRITE),
  short_wal_mapping_before_request: script(WAL, ...MAPPED_WRITE, ...REQUEST),
  short_wal_mapping_after_crash: script(
    WAL,
    'abandon(update)',
    HOLD,
    ...MAPPED_WRITE,
    'connection(); close_all()',
  ),
  short_wal_mapping_before_new_hold: script(WAL, 'abandon(update)', HOLD, ...MAPPED_WRITE, ...REQUEST),
  short_wal_reopened: script(WAL, 'abandon(update)', HOLD, ...REQUEST, NARROWED),
  short_wal_coarse_timestamps: { ...script(WAL, ...REQUEST, ...REQUEST, NARROWED), tick_ms: 10 },
  short_wal_open_in_restore: script(WAL, ...RESTORE_AFTER_CRASH),
  short_wal_recovered_after_restore: script(WAL, ...RESTORE_AFTER_CRASH, 'connection(); close_all()'),
  short_wal_deleted_after_restore: script(
    WAL,
    ...RESTORE_AFTER_CRASH,
    'os.unlink(f"{path}-shm"); os.unlink(f"{path}-wal")',
  ),
  journal_long_mapping: script(ROLLBACK, 'store()', EXACT, 'begin()', HOLD, 'store(); unmap()', COMMIT),
  journal_mapping_ends_before_pause: script(ROLLBACK, 'begin()', HOLD, 'store()', COMMIT, (stage) =>
    stage.respondAcrossPause('unmap()'),
  ),
  journal_restored_with_database: script(ROLLBACK, 'begin(); back_up("-journal")', COMMIT, ...RESTORE),
  short_wal_restored_with_database: script(WAL, 'update(); back_up("-wal")', ...RESTORE),
  journal_reserved_bytes: script(`reserve_bytes(); ${ROLLBACK}`, ...TRANSACTION, FULL),
  journal_freelist: script(ROLLBACK, ...FREE_PAGES, 'begin(); insert(10)', HOLD, COMMIT, NARROWED),
  journal_unsynced_segment: script(
    ROLLBACK,
    ...FREE_PAGES,
    'sql("pragma synchronous=full", "pragma cache_size=20"); begin(20)',
    EXACT,
    'insert(40)',
  ),
  journal_long_file: script(ROLLBACK, 'lengthen()', EXACT, 'begin(); insert(10)', HOLD, COMMIT, NARROWED),
  journal_reused: script(ROLLBACK, 'sql("pragma locking_mode=exclusive")', ...TRANSACTION, 'begin()'),
  journal_emptied: script(ROLLBACK, 'sql("pragma journal_mode=truncate")', ...TRANSACTION),
  journal_abandoned: script(ROLLBACK, 'abandon(begin)', HOLD, 'overwrite()'),
  journal_abandoned_earlier: script(`${ROLLBACK}; abandon(begin)`, 'overwrite()'),
  journal_deleted_while_open: script(
    ROLLBACK,
    'begin()',
    HOLD,
    'overwrite()',
    (stage) => stage.respond(),
    'os.unlink(f"{path}-journal")',
  ),
  journal_cut_at_each_write: script(ROLLBACK, 'begin(3)', stepThrough(COMMIT)),
  journal_cut_during_rollback: script(
    ROLLBACK,
    'sql("pragma cache_size=5"); begin(12)',
    EXACT,
    stepThrough('sql("rollback")'),
  ),
  journal_comparison_retried: script(ROLLBACK, ...TRANSACTION, (stage) => stage.failComparison('app.db')),
  journal_verified: script(
    ROLLBACK,
    'sql("pragma cache_size=5"); begin(12)',
    EXACT,
    'overwrite()',
    COMMIT,
    VERIFY,
    ...TRANSACTION,
    FULL,
  ),
  short_wal_commits: script(WAL, ...REQUEST, NARROWED, ...REQUEST, ...REQUEST, NARROWED),
  short_wal_cut_at_each_write: script(WAL, 'update(3)', stepThrough('close_all()')),
  short_wal_reset: script(WAL, 'update()', HOLD, 'checkpoint("restart"); update(); close_all()'),
  /** The second truncation is that of a chunk-size hint, which Python cannot give. */
  short_wal_truncation: script(
    `${WAL}; size = os.path.getsize(path)`,
    'update()',
    HOLD,
    'sql("delete from ballast where id > 280", "vacuum")',
    'checkpoint("passive"); os.truncate(path, size); close_all()',
  ),
  short_wal_abandoned: script(WAL, 'abandon(update)', HOLD, 'overwrite(stays_open=True)'),
  short_wal_recovered: script(WAL, 'abandon(update)', HOLD, 'overwrite(); open_exclusively()'),
  wal_verified: script(
    `${WAL}; update()`,
    'update(); overwrite(stays_open=True); checkpoint("passive")',
    VERIFY,
    'update(); checkpoint("passive")',
    FULL,
  ),
} satisfies Record<string, Scenario>;

/** These repeat a cut for each of its system calls. */
export const JOURNAL_SWEEPS = {
  journal_replaced_during_cut: withinOneTick(
    script(ROLLBACK, 'begin()', duringCut([COMMIT, EXACT, 'begin()'], `${COMMIT}; begin()`)),
  ),
  journal_emptied_during_cut: script(
    ROLLBACK,
    duringCut(
      [
        'close_all(); sql("pragma journal_mode=truncate", "pragma cache_size=5"); begin()',
        EXACT,
        'update(9)',
        EXACT,
        'update(9)',
      ],
      COMMIT,
    ),
  ),
  short_wal_reset_during_cut: script(
    WAL,
    duringCut(['update(3); checkpoint("passive")'], 'update(3); close_all()'),
  ),
  journal_mapping_during_cut: script(
    ROLLBACK,
    duringCut(['begin()', HOLD, (stage) => stage.runAndAge(COMMIT)], 'store(); unmap()'),
  ),
  journal_failing_calls: script(ROLLBACK, (stage) =>
    stage.failEachCall('ENOMEM', () => perform(stage, [EXACT, ...TRANSACTION, EXACT, ...TRANSACTION])),
  ),
} satisfies Record<string, Scenario>;

/** This passes only with the patch `lock_byte_moved`. */
export const PATCHED_SCENARIOS = {
  journal_lock_page: script(
    `move_lock_byte(${MOVED_LOCK_BYTE}); plan["page_size"] = 16384; ${ROLLBACK}; lock_usual_range()`,
    'sql("pragma temp_store=memory", "pragma cache_size=-20000", "pragma page_size=4096")',
    (stage) => stage.start('sql("vacuum")', 1),
    HOLD,
    (stage) => stage.finish(),
  ),
} satisfies Record<string, Scenario>;

export type JournalScenarioName = keyof (typeof JOURNAL_SCENARIOS &
  typeof JOURNAL_SWEEPS &
  typeof PATCHED_SCENARIOS);
