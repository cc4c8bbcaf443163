/**
 * Keeps an unfinished snapshot of the application from replacing the log (spec.md, "Unfinished snapshots").
 *
 * Normally the application has closed the file when it acknowledges `save`, and the snapshot is accepted. If
 * it has not, the end of its state may still be in a buffer, and from outside such a file looks like one that
 * was flushed and left open. An empty file is what remains if the whole state was in that buffer.
 *
 *     the file is open, or it is empty although clients have written     reject this one
 *     the previous snapshot has grown                                    reject this and all later ones
 *     the file changes in a test                                         the same
 *
 * The test is for an application whose descriptors `/proc` does not show. Most runtimes write a buffer when its
 * handle is reused, or at a normal exit, though not on SIGTERM. So the node requests another file once, closes
 * the connection, lets the process exit, and looks at the first file again.
 *
 * Invariants:
 *
 * - A file counts as closed only if `/proc` shows that. Otherwise the application is tested.
 * - The log is compacted up to a snapshot when the next one is complete, so the previous snapshot is checked
 *   before the next is accepted.
 * - The test never replaces a correct state in memory by one from the file in question.
 * - The test is postponed if the program's files have been replaced, until the node stops. The new files would
 *   replay the log, under the old version's name if that is given.
 * - What is known about an application applies to its version, and ends when the node exits.
 */
import type { BigIntStats } from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { SavedFile } from '../../cluster/snapshots/snapshot-scheduler.js';
import { hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Entry } from '../../core/types/ids.js';
import { fileId, openFilesOfSession } from '../../process/open-files.js';

/** Time for an application that closes the file just after its response, as with a deferred `close`. */
const CLOSE_MS = 200;

/** The second file of a test. The name is fixed, so that the next test removes one that a crash has left. */
const TEST_FILE = 'test.app';

/** The faults of snapshots. Nodes exchange the names in their reports. A text follows "the application". */
export const SNAPSHOT_FAULTS = {
  changed: 'changed a snapshot file after it had acknowledged the save',
  open: 'acknowledged a save while the file was still open',
  empty: 'saved an empty snapshot although it had received requests',
} as const;

export type SnapshotFault = keyof typeof SNAPSHOT_FAULTS;

export function isSnapshotFault(name: string): name is SnapshotFault {
  return Object.hasOwn(SNAPSHOT_FAULTS, name);
}

export function snapshotRemedy(fault: SnapshotFault): string {
  const remedy = 'It must flush and close the file before it responds to "save"';
  return fault === 'empty' ? `${remedy}. If it has no state, let it write a single byte` : remedy;
}

/** Whether a process of the application has a file open for writing. */
export type FileAccess = 'open' | 'closed' | 'unknown';

/** Looks for `file` among the descriptors of the process `pid` and its session. */
export async function accessTo(file: string, pid: number): Promise<FileAccess> {
  const id = fileId(await stat(file, { bigint: true }));
  const found = await openFilesOfSession(pid);
  if (found?.files.some((open) => open.id === id) === true) return 'open';
  // Without the application's connection, only a wrapper is visible, as with the mount option `hidepid`.
  return found?.has_socket === true ? 'closed' : 'unknown';
}

/** The application whose snapshots are checked. */
export interface CheckedApp {
  readonly version: string | undefined;
  /** The first process of the current run; undefined if there is none. */
  readonly pid: number | undefined;
  /** Lets it save its current state to a file that will not be used. */
  saveUnchecked(file: string): Promise<unknown>;
  /** False if a restart would end a version that clients still need. */
  mayRestart(): Promise<boolean>;
  /** Resolves when the process has exited. The next one rebuilds its state without the snapshot `doubted`. */
  restartWithoutSignal(doubted: Entry): Promise<void>;
}

export interface SaveRequest {
  readonly entry: Entry;
  readonly file: string;
  /** Whether the entries below `entry` include a client's request. */
  readonly has_writes: boolean;
  /** Whether an empty file will not be used, so that it need not be reported. */
  readonly discards_empty?: boolean;
}

/** What is known about one version of the application. */
interface Findings {
  readonly version: string | undefined;
  /** Whether a file has remained the same in a test. */
  is_tested: boolean;
  /** The fault of the last snapshot. */
  fault: SnapshotFault | undefined;
  /** The last completed snapshot. */
  previous: SavedFile | undefined;
}

export type SnapshotChecker = Pick<SnapshotCheck, 'fault' | 'save' | 'onSaved'>;

export class SnapshotCheck {
  #known: Findings | undefined;

  constructor(
    private readonly app: CheckedApp,
    private readonly log: Log,
    private readonly findAccess: typeof accessTo = accessTo,
  ) {}

  get #findings(): Findings {
    const { version } = this.app;
    if (this.#known === undefined || this.#known.version !== version) {
      this.#known = {
        version,
        is_tested: false,
        fault: undefined,
        previous: undefined,
      };
    }
    return this.#known;
  }

  get fault(): SnapshotFault | undefined {
    return this.#findings.fault;
  }

  /**
   * Calls `saves` at once, which lets the application write the file, and rejects if the result may be
   * unfinished.
   */
  async save<Result>(request: SaveRequest, saves: () => Promise<Result>): Promise<Result> {
    const findings = this.#findings;
    const { pid } = this.app;
    if (findings.fault === 'changed') throw rejection(findings.fault);
    const result = await saves();
    const fault = await this.#inspect(findings, request, pid);
    if (fault === 'empty' && request.discards_empty === true) return result;
    findings.fault = fault;
    if (fault !== undefined) throw rejection(fault);
    return result;
  }

  /** Call when the snapshot of the last `save` is complete, with its final path and size. */
  onSaved(saved: SavedFile): void {
    this.#findings.previous = saved;
  }

  async #inspect(
    findings: Findings,
    request: SaveRequest,
    pid: number | undefined,
  ): Promise<SnapshotFault | undefined> {
    const { file, has_writes } = request;
    if (findings.previous !== undefined && (await hasGrown(findings.previous))) return 'changed';
    const access = await this.#access(file, pid, findings.is_tested);
    const before = await stat(file, { bigint: true });
    const is_empty = before.size === 0n;
    if (access !== 'closed' && this.app.pid !== pid) {
      throw new Error('the application exited, and may not have closed the file');
    }
    if (access === 'open') return 'open';
    if (access === 'unknown' && !findings.is_tested && (await this.app.mayRestart())) {
      if (await this.#changesInTest(request, before)) return 'changed';
      // An application that has not written anything yet has passed no test.
      findings.is_tested = has_writes || !is_empty;
    }
    return is_empty && has_writes ? 'empty' : undefined;
  }

  async #access(file: string, pid: number | undefined, is_tested: boolean): Promise<FileAccess> {
    if (pid === undefined) return 'unknown';
    const access = await this.findAccess(file, pid);
    if (access === 'closed' || (access === 'unknown' && is_tested)) return access;
    await setTimeout(CLOSE_MS);
    const later = await this.findAccess(file, pid);
    return later === 'unknown' ? access : later;
  }

  async #changesInTest({ entry, file }: SaveRequest, before: BigIntStats): Promise<boolean> {
    const text =
      'the application may not have closed its snapshot file; restarting it once to test whether the file is complete';
    this.log('info', 'snapshot-test', text);
    const second = join(dirname(file), TEST_FILE);
    await rm(second, { force: true });
    try {
      await this.app.saveUnchecked(second);
      await this.app.restartWithoutSignal(entry);
    } finally {
      await rm(second, { force: true });
    }
    const after = await stat(file, { bigint: true });
    return after.size !== before.size || after.mtimeNs !== before.mtimeNs;
  }
}

function rejection(fault: SnapshotFault): Error {
  return new Error(
    `the application ${SNAPSHOT_FAULTS[fault]}, so the log is retained. ${snapshotRemedy(fault)}`,
  );
}

/**
 * Whether the application has written to a completed snapshot. If a closed file is overwritten without
 * growing, that is damage from another source, which its checksums detect.
 */
async function hasGrown({ app_file, app_bytes }: SavedFile): Promise<boolean> {
  const now = await stat(app_file, { bigint: true }).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw error;
  });
  // A snapshot that has been removed or quarantined no longer replaces any entry.
  return now !== undefined && now.size > app_bytes;
}
