/**
 * Restricts a capture to some files instead of a whole directory. `--keep FILE` uses the same capture as
 * `--keep DIR`, and `DatabaseFilter` supplies the parts that differ. A method that throws ends the epoch.
 */
import type { Location } from './location.js';
import type { Scanner, ScannerOptions } from './scanner.js';
import type { LocalFile } from '../fs/tree.js';

export interface CaptureFilter {
  /** Whether the first commit must include `fenceRecords`. */
  readonly needs_fence: boolean;
  /** Returns the check that the configured paths still lead to the watched files. */
  newLocation(): Location;
  /** Returns a scanner that finds only the selected files. */
  newScanner(options: ScannerOptions): Scanner;
  /** Whether this process holds the database open in WAL mode, until `close`. */
  isPinned(file: LocalFile): boolean;
  /** Called before the first attempt of each cut. */
  beginCut(): void;
  /** Called when a cut is valid, before its commit. Throws if the changes must not be replicated. */
  endCut(isChanged: (file: LocalFile) => boolean): void;
  /** Throws if the program may be committing to a WAL that the capture does not see. */
  verifyWals(): void;
  close(): void;
}
