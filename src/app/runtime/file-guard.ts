/**
 * Keeps the record of who has used the application's own files up to date (`FileTrust`).
 *
 *     trusted ──► foreign    before an inactive version starts, and before a standby receives an entry
 *     any     ──► trusted    once the active version runs from a state that `decideStart` has accepted
 *
 * The record also names the only version that has used the files since they last matched the log (`used_by`).
 * A node that has lost its commit index does not know the active version, and takes its own to be that one, so
 * only this name reveals the mistake at the next start. It also lets a standby restart on its own files.
 *
 * Invariants:
 *
 * - The mark `foreign` is durable before the files can become so. A version may migrate its database as soon as
 *   it starts, so that precedes the start of the process.
 * - A `load` clears the mark only when it is acknowledged, because an interrupted one leaves the old files.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { ApplicationMetadata, FileTrust } from '../../journal/application-metadata.js';

export interface FileGuardOptions {
  readonly note: Pick<ApplicationMetadata, 'files' | 'used_by' | 'markFiles'>;
  /** Whether the local version is the active one. */
  readonly isActive: () => boolean;
  /** The local version; undefined if it is unknown. */
  readonly version: () => string | undefined;
  /** Called when `holds_entries` has ended. */
  readonly onStored: () => void;
  readonly log: Log;
}

/** What the connected application does with its files. */
export type FileUse = 'standby' | 'loading' | 'serving';

type FileRecord = Pick<ApplicationMetadata, 'files' | 'used_by'>;

const FOREIGN: FileRecord = { files: 'foreign', used_by: undefined };

/** The state of the files for a standby of this version. Its own earlier runs do not make them foreign. */
function foundBy(version: string | undefined, { files, used_by }: FileRecord): FileTrust {
  return version !== undefined && used_by === version ? 'trusted' : files;
}

/** The record that must be stored before a process of this version starts. */
function recordAtStart(before: FileRecord, version: string | undefined, is_active: boolean): FileRecord {
  const is_other = before.used_by !== undefined && version !== undefined && before.used_by !== version;
  return {
    files: is_active && !is_other ? before.files : 'foreign',
    used_by: foundBy(version, before) === 'trusted' ? version : undefined,
  };
}

export class FileGuard {
  readonly #options: FileGuardOptions;
  #before_start = FOREIGN;
  #pending_writes = 0;
  /** Whether the mark `foreign` may be missing on the disk. */
  #has_failed = false;

  constructor(options: FileGuardOptions) {
    this.#options = options;
  }

  /** The state of the files from which the current process would start. */
  get files(): FileTrust {
    const { note, isActive, version } = this.#options;
    // A standby's own start has marked them.
    return isActive() ? note.files : foundBy(version(), this.#before_start);
  }

  /**
   * Whether the application must receive no entry yet. That includes the clearing of a mark, because a crash
   * could otherwise leave correct files marked before the cluster has a snapshot.
   */
  get holds_entries(): boolean {
    return this.#pending_writes > 0 || this.#has_failed;
  }

  /**
   * Must be awaited before a process starts. `scanning` is set while its version is still being determined.
   * Rejects if the mark cannot be stored.
   */
  async beforeStart(scanning: Promise<void> | undefined): Promise<void> {
    const { note, isActive, version } = this.#options;
    const before = { files: note.files, used_by: note.used_by };
    this.#before_start = before;
    const record = (): FileRecord => recordAtStart(before, version(), isActive());
    if (scanning !== undefined) {
      await this.#store(FOREIGN);
      void scanning.then(() => {
        // Another version may have started during a slow scan.
        if (this.#before_start === before) this.#storeSoon(record());
      });
    } else if (!this.#isStored(record())) await this.#store(record());
  }

  #isStored({ files, used_by }: FileRecord): boolean {
    const { note } = this.#options;
    return files === note.files && used_by === note.used_by && !this.#has_failed;
  }

  /** Rejects if the mark cannot be stored. */
  markForeign(): Promise<void> {
    return this.#store({ files: 'foreign', used_by: this.#options.note.used_by });
  }

  /** Call before the application receives further entries. `use` is undefined if none is connected. */
  poll(use: FileUse | undefined): void {
    const { files, used_by } = this.#options.note;
    const version = this.#options.version();
    const is_trusted = files === 'trusted' && used_by === version;
    if (use === 'serving' && !is_trusted) this.#storeSoon({ files: 'trusted', used_by: version });
    const must_repeat = this.#has_failed && this.#pending_writes === 0;
    if (use === 'standby' && (files !== 'foreign' || must_repeat)) {
      this.#storeSoon({ files: 'foreign', used_by });
    }
  }

  #storeSoon(record: FileRecord): void {
    this.#store(record).catch((error: unknown) => {
      const text = `cannot record which version has used the application's files: ${describeError(error)}`;
      this.#options.log('warn', 'app-state-file', text);
    });
  }

  async #store({ files, used_by }: FileRecord): Promise<void> {
    this.#pending_writes++;
    try {
      await this.#options.note.markFiles(files, used_by);
      this.#has_failed = false;
    } catch (error) {
      // A mark that is not cleared only costs a `load`.
      this.#has_failed = files === 'foreign';
      throw error;
    } finally {
      this.#pending_writes--;
      if (!this.holds_entries) this.#options.onStored();
    }
  }
}
