/**
 * Keeps the record of who has used the application's own files up to date (`FileTrust`).
 *
 *     trusted ──► foreign    before an inactive version starts, and before a standby receives an entry
 *     any     ──► trusted    once the active version runs from a state that `decideStart` has accepted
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
  readonly note: Pick<ApplicationMetadata, 'files' | 'markFiles'>;
  /** Whether the local version is the active one. */
  readonly isActive: () => boolean;
  /** Called when `holds_entries` has ended. */
  readonly onStored: () => void;
  readonly log: Log;
}

/** What the connected application does with its files. */
export type FileUse = 'standby' | 'loading' | 'serving';

export class FileGuard {
  readonly #options: FileGuardOptions;
  #before_start: FileTrust = 'foreign';
  #pending_writes = 0;
  /** Whether the mark `foreign` may be missing on the disk. */
  #has_failed = false;

  constructor(options: FileGuardOptions) {
    this.#options = options;
  }

  /** The state of the files from which the current process would start. */
  get files(): FileTrust {
    const { note, isActive } = this.#options;
    // A standby's own start has marked them.
    return isActive() ? note.files : this.#before_start;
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
    const { note, isActive } = this.#options;
    const before = note.files;
    this.#before_start = before;
    if (scanning === undefined && isActive()) return;
    await this.markForeign();
    void scanning?.then(() => this.#storeSoon(isActive() ? before : 'foreign'));
  }

  /** Rejects if the mark cannot be stored. */
  markForeign(): Promise<void> {
    return this.#store('foreign');
  }

  /** Call before the application receives further entries. `use` is undefined if none is connected. */
  poll(use: FileUse | undefined): void {
    const { files } = this.#options.note;
    if (use === 'serving' && files !== 'trusted') this.#storeSoon('trusted');
    const must_repeat = this.#has_failed && this.#pending_writes === 0;
    if (use === 'standby' && (files !== 'foreign' || must_repeat)) this.#storeSoon('foreign');
  }

  #storeSoon(files: FileTrust): void {
    this.#store(files).catch((error: unknown) => {
      const text = `cannot record which version has used the application's files: ${describeError(error)}`;
      this.#options.log('warn', 'app-state-file', text);
    });
  }

  async #store(files: FileTrust): Promise<void> {
    this.#pending_writes++;
    try {
      await this.#options.note.markFiles(files);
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
