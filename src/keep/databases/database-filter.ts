/**
 * The part of the primary's capture that is specific to `--keep FILE`. It restricts the scan to the databases
 * and their journals, and holds one `PinnedDatabase` for each.
 *
 * No cut is committed after a pinned database was replaced or overwritten, or has lost its WAL: `endCut`
 * throws first, which ends the epoch and leaves the replicas with the acknowledged commits.
 */
import { KeepError } from '../common/errors.js';
import { resolveLinks } from '../sqlite/paths.js';
import type { DatabaseTree } from './database-tree.js';
import { Location } from '../capture/location.js';
import { shown, toBytePath } from '../fs/paths.js';
import { PinnedDatabase } from './pinned-database.js';
import type { LocalFile } from '../fs/tree.js';
import type { CaptureFilter } from '../capture/capture-filter.js';
import { DatabaseScanner } from './database-scanner.js';
import type { Scanner, ScannerOptions } from '../capture/scanner.js';
import type { UpgradeSettings } from '../legacy/mixed-cluster.js';

/** The settings of `--keep FILE`. */
export interface FilterSettings extends UpgradeSettings {
  /** The absolute paths of the databases as the user named them. */
  readonly configured_paths: readonly string[];
}

/** The state of one database on the primary. */
export interface DatabaseState {
  readonly is_pinned: boolean;
  /** Whether this request has switched it to WAL mode. */
  readonly was_switched: boolean;
  /** Whether a connection has used it since the last request. */
  readonly was_used: boolean;
  /** Why this request could not pin it. */
  readonly error?: Pick<KeepError, 'code' | 'message'> | undefined;
}

export class DatabaseFilter implements CaptureFilter {
  readonly tree: DatabaseTree;
  readonly settings: FilterSettings;
  readonly pins: readonly PinnedDatabase[];

  constructor(tree: DatabaseTree, settings: FilterSettings) {
    this.tree = tree;
    this.settings = settings;
    this.pins = tree.databases.map((path) => new PinnedDatabase(path));
  }

  get needs_fence(): boolean {
    return this.settings.needs_fence;
  }

  newLocation(): Location {
    return new DatabaseLocation(this);
  }

  newScanner(options: ScannerOptions): Scanner {
    return new DatabaseScanner({ ...options, tree: this.tree });
  }

  /** Pins the databases with the positions in `wanted`, and returns the state of all. */
  inspect(wanted: readonly number[]): DatabaseState[] {
    const { tree } = this;
    tree.watches.drain();
    const { used } = tree;
    tree.used = new Set();
    return this.pins.map((pin, number) => {
      const attempt = wanted.includes(number) && !pin.is_pinned ? pin.attach() : undefined;
      if (attempt !== undefined) {
        // Pinning causes events too, which must not count as a use by the program.
        tree.watches.drain();
        tree.used.delete(number);
      }
      const error =
        attempt instanceof KeepError ? { code: attempt.code, message: attempt.message } : undefined;
      return {
        is_pinned: pin.is_pinned,
        was_switched: attempt === 'switched',
        was_used: used.has(number),
        error,
      };
    });
  }

  isPinned({ identity }: LocalFile): boolean {
    return this.pins.some((pin) => pin.identity === identity);
  }

  /** Call before the first attempt of each cut. */
  beginCut(): void {
    for (const pin of this.pins) pin.beginCut();
  }

  /**
   * Call when a cut is valid, before its commit. Throws a KeepError that ends the epoch if a pinned database
   * was replaced or overwritten, because its WAL would then be applied to other contents.
   */
  endCut(isChanged: (file: LocalFile) => boolean): void {
    for (const [number, pin] of this.pins.entries()) {
      const file = this.tree.root.entries?.get(String(number));
      pin.endCut(file?.identity, file !== undefined && isChanged(file));
    }
  }

  /** See `PinnedDatabase.verifyWal`. */
  verifyWals(): void {
    for (const pin of this.pins) pin.verifyWal();
  }

  close(): void {
    for (const pin of this.pins) pin.close();
  }
}

/**
 * Checks that the configured paths still lead to the watched databases, and that none is a mount point.
 * Otherwise the program would write to files that the capture does not see (D14).
 */
class DatabaseLocation extends Location {
  readonly #filter: DatabaseFilter;

  constructor(filter: DatabaseFilter) {
    super(filter.tree, filter.tree.path);
    this.#filter = filter;
  }

  protected override get paths(): readonly string[] {
    const { tree, settings } = this.#filter;
    return [...tree.databases, ...settings.configured_paths].map(toBytePath);
  }

  protected override findReplaced(): string | undefined {
    const { tree, settings } = this.#filter;
    const linked = settings.configured_paths.find(
      (path, i) => path !== tree.databases[i] && resolveLinks(path) !== tree.databases[i],
    );
    return tree.findReplaced() ?? (linked && toBytePath(linked));
  }

  protected override whyMounted(mount: string): string | undefined {
    const is_replicated = [...this.#filter.tree.paths.values()].includes(mount);
    return is_replicated ? `${shown(mount)} is a mount point. Mount its directory instead` : undefined;
  }
}
