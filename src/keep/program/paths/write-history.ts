/** Distinguishes a database that serves requests from a copy, by counting its commits. */
import { headOf, toBytePath } from '../../fs/paths.js';
import { lastWriteOf, statOf } from './outside-files.js';

/** A database is in use if it has this many commits within this time. Writing one copy shows at most two. */
const IN_USE = { commits: 3, within_ms: 60_000 };

/** The offsets of SQLite's counters of commits, in the database and in its wal-index. */
const COUNTERS = [
  ['', 24],
  ['-shm', 8],
] as const;
const COUNTER_BYTES = 4;

interface Observation {
  /** The inode and its birth time, because a file system reuses the number for a file of the same name. */
  readonly identity: string;
  readonly write_ms: number;
  readonly bytes: number;
  readonly counters: string;
  /** Whether it has neither a journal nor a WAL with frames, so that no transaction is in progress. */
  readonly is_at_rest: boolean;
}

export class WriteHistory {
  readonly #file: string;
  #last: Observation | undefined;
  #commits_ms: number[] = [];

  constructor(file: string) {
    this.#file = file;
    this.#last = observe(file);
  }

  /** The Unix time of the last commit that `isInUse` has seen; 0 if there is none. */
  get last_commit_ms(): number {
    return this.#commits_ms.at(-1) ?? 0;
  }

  /** Looks for another commit. `hasOtherWriter` is slow, and so is called only if the result depends on it. */
  isInUse(hasOtherWriter: () => boolean): boolean {
    if (lastWriteOf(this.#file) !== this.#last?.write_ms) this.#noteChange();
    if (this.#commits_ms.length < IN_USE.commits) return false;
    if (!hasOtherWriter()) return true;
    this.#commits_ms = [];
    return false;
  }

  #noteChange(): void {
    const before = this.#last;
    const now = observe(this.#file);
    this.#last = now;
    if (now === undefined || now.identity !== before?.identity) this.#commits_ms = [];
    else if (isCommit(before, now)) {
      const recent = this.#commits_ms.filter((one) => now.write_ms - one <= IN_USE.within_ms);
      this.#commits_ms = [...recent, now.write_ms];
    }
  }
}

/**
 * The counters miss a commit in WAL mode whose connection has closed, and those of other databases. Such a commit
 * differs from the progress of a copy in that the file has not grown.
 */
function isCommit(before: Observation, now: Observation): boolean {
  return (
    now.counters !== before.counters || (before.is_at_rest && now.is_at_rest && now.bytes <= before.bytes)
  );
}

function observe(file: string): Observation | undefined {
  const stats = statOf(file);
  if (stats === undefined) return undefined;
  return {
    identity: `${stats.ino} ${stats.birthtimeMs}`,
    write_ms: lastWriteOf(file),
    bytes: stats.size,
    counters: COUNTERS.map(([suffix, offset]) => counterAt(file + suffix, offset)).join(),
    is_at_rest: ['-journal', '-wal'].every((suffix) => (statOf(file + suffix)?.size ?? 0) === 0),
  };
}

/** Returns 0 if the file is missing, short or unreadable. */
function counterAt(path: string, offset: number): number {
  try {
    return headOf(toBytePath(path), offset + COUNTER_BYTES).readUInt32BE(offset);
  } catch {
    return 0;
  }
}
