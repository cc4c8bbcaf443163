/**
 * Chooses the remedy that `keep-costly` offers for a file that is compared in full.
 *
 * Ignoring the file always removes the delay, but loses the file at the next failover. Its name does not show
 * whether that is acceptable: Redis's append-only file, PostgreSQL's WAL and LevelDB's `000003.log` are all
 * logs, and hold the only copy of acknowledged writes. `--keep-ignore` is therefore suggested only if the
 * contents or the use of a file show that it is diagnostic output, and every remedy states the loss.
 */
import { linkTarget } from '../../process/processes.js';
import { IGNORED_IS_LOST } from '../common/errors.js';
import { isDatabase } from '../fs/ignore.js';
import { headOf, shown } from '../fs/paths.js';
import { FULL_CAUSES, type FullCause } from './journals/journal-tracker.js';
import type { Silence } from './silence.js';

/** The start of a line in the Common Log Format, which Apache, nginx, Gunicorn and Gitea write. */
const ACCESS_LOG_LINE = /^\S+ \S+ \S+ \[\d\d\/\w{3}\/\d{4}[: ][^\]\n]+\] "[^"\n]*" \d{3} /;
const ACCESS_LOG_SAMPLE_BYTES = 4_096;

/** This byte of a SQLite database is 2 in WAL mode. */
const WRITE_VERSION = { offset: 18, wal: 2 } as const;

const DO_NOT_IGNORE = `Do not ignore a file that the program needs: ${IGNORED_IS_LOST}`;

const DATA_FILE_ADVICE = `If the program has a setting that compacts or splits the file, use it. ${DO_NOT_IGNORE}`;

/** MariaDB allocates its redo log in full, with 96 MiB by default, and writes to it at each commit. */
const REDO_LOG = {
  suffix: '/ib_logfile0',
  advice: `Make this redo log smaller, as with --innodb-log-file-size=4M. ${DO_NOT_IGNORE}`,
} as const;

/** The remedy for a file that can change without an event. The message names the cause first. */
export function adviceForSilence({ remedy }: Silence): string {
  return `${remedy}. ${DO_NOT_IGNORE}`;
}

/**
 * `path` is a byte path. `processes` lists the processes of the program. `cause` comes from the journal
 * tracker.
 */
export function adviceFor(path: string, processes: () => readonly number[], cause?: FullCause): string {
  if (path.endsWith(REDO_LOG.suffix)) return REDO_LOG.advice;
  try {
    const database = path.replace(/-(wal|journal)$/, '');
    if (isDatabase(database)) return `${databaseAdvice(database, cause)}. ${DO_NOT_IGNORE}`;
    const evidence = evidenceOfDiagnostics(path, processes());
    if (evidence === undefined) return DATA_FILE_ADVICE;
    return `${evidence}. If you can do without it, add it to --keep-ignore: ${IGNORED_IS_LOST}`;
  } catch {
    // A file or process that cannot be examined gives no evidence, and a warning is not worth the end of an
    // epoch.
    return DATA_FILE_ADVICE;
  }
}

function databaseAdvice(path: string, cause: FullCause | undefined): string {
  if (cause === undefined) return databaseSettings(path);
  const alternative = cause === 'missed' ? ', or to use synchronous=FULL' : '';
  return `The cause is that ${FULL_CAUSES[cause]}. ${databaseSettings(path)}${alternative}`;
}

function databaseSettings(path: string): string {
  const is_wal = headOf(path, WRITE_VERSION.offset + 1)[WRITE_VERSION.offset] === WRITE_VERSION.wal;
  return is_wal
    ? 'Configure the program to keep a connection open, with locking_mode=NORMAL and without wal_checkpoint(TRUNCATE)'
    : 'Configure the program to use journal_mode=WAL and to keep a connection open';
}

/** Standard output is no evidence, because a script may redirect data to a file. */
function evidenceOfDiagnostics(path: string, pids: readonly number[]): string | undefined {
  const head = headOf(path, ACCESS_LOG_SAMPLE_BYTES).toString('latin1');
  if (ACCESS_LOG_LINE.test(head)) return 'It has the format of an HTTP access log';
  const is_stderr = pids.some((pid) => linkTarget(`/proc/${pid}/fd/2`) === shown(path));
  return is_stderr ? "It receives the program's standard error" : undefined;
}
