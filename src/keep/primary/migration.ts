/**
 * The migration of a running cluster from `--keep FILE` to `--keep DIR`.
 *
 * The user adds `--keep DIR` on one node after another, while the cluster continues to replicate only the
 * databases. When all voters have the flag:
 *
 * 1. The primary switches over to the source, the member whose directory has the other files (`poll`). That
 *    may be the primary itself.
 * 2. The source restores the databases from its store, because its own may be outdated (`beginCopy`).
 * 3. It replicates the rest of the directory. The program starts after that copy is committed.
 * 4. Every node removes the markers of the databases (`cleanUp`).
 *
 * Until the commit in step 3, the log has only the databases, so any member can take over with them, and an
 * interrupted migration loses nothing. Each attempt pauses the service, however. The next one is therefore
 * delayed, and a node gives up after an error or three interruptions.
 */
import type { ReplicationMember, ReplicationReport } from '../../cluster/program/program-status.js';
import type { Log } from '../../common/logging.js';
import type { LogContents } from '../common/log-entries.js';
import type { KeptDatabases } from '../databases/node/kept-databases.js';
import type { UpgradeSettings } from '../legacy/mixed-cluster.js';
import { removePlaceholders } from '../legacy/placeholder.js';
import type { KeptDirectory } from '../program/files/kept-directory.js';
import type { Mode } from '../program/files/mode.js';
import { canBePromoted, type Candidates } from './candidates.js';
import type { Member } from './events.js';
import { waitFor } from './first-primary.js';
import { WaitLog } from './wait-log.js';

/** After an interrupted copy, the program serves for this long and the source's replica catches up. */
const RETRY_MS = 30_000;
const MAX_COPIES = 3;

export interface MigrationOptions {
  readonly databases: Pick<KeptDatabases, 'paths' | 'restore' | 'removeMarkers'>;
  /** Undefined without `--keep DIR`. As the primary, such a node still reports why the migration waits. */
  readonly directory: Pick<KeptDirectory, 'report' | 'shown_path'> | undefined;
  readonly self: () => number;
  readonly contents: () => LogContents;
  /** The mode of the epoch in which this node was last promoted. */
  readonly epochMode: () => Mode;
  readonly log: Log;
}

export class Migration {
  readonly #options: MigrationOptions;
  readonly #wait_log: WaitLog;
  #wait: string | undefined;
  #is_switching_over = false;
  /** The epochs in which this node has begun the copy. */
  readonly #copies = new Set<number>();
  #is_abandoned = false;
  #is_cleaned_up = false;

  constructor(options: MigrationOptions) {
    this.#options = options;
    this.#wait_log = new WaitLog((reason) => options.log('warn', 'keep-migration', reason));
  }

  /** Why the migration could not start at the last `poll`, although a member has `--keep DIR`. */
  get wait(): string | undefined {
    return this.#wait;
  }

  /** Whether this node's last epoch is to add the directory to databases that the log has. */
  get is_copying(): boolean {
    const contents = this.#options.contents();
    return (
      this.#options.epochMode() === 'directory' && (contents === 'changesets' || contents === 'databases')
    );
  }

  #sources(candidates: Candidates): readonly ReplicationMember[] {
    let sources = candidates.directorySources();
    if (sources.wait === undefined && performance.now() - candidates.copying_ms < RETRY_MS) {
      sources = waitFor('the copy was interrupted, and starts again shortly');
    }
    this.#wait = sources.wait && `the directory is not replicated yet: ${sources.wait}`;
    this.#wait_log.note(this.#wait);
    return sources.members;
  }

  /** Whether this node's directory may become the cluster's now. */
  isSource(candidates: Candidates): boolean {
    return this.#sources(candidates).some(({ node }) => node === this.#options.self());
  }

  /** Called periodically on a primary of `--keep FILE`. Starts the switchover once there is a source. */
  poll(candidates: Candidates, switchOver: (to: Member) => Promise<void>): void {
    const { self, log } = this.#options;
    const able = this.#sources(candidates).filter(canBePromoted);
    const source = able.find(({ node }) => node === self()) ?? able[0];
    if (source === undefined || this.#is_switching_over) return;
    const { node, session } = source;
    this.#is_switching_over = true;
    log('info', 'keep-restarts', `stopping the program to replicate the directory of member ${node}`);
    void switchOver({ node, session, entry_format: 'tree' }).finally(() => (this.#is_switching_over = false));
  }

  /** Call before the directory is promoted. Resolves to false if the replica is not in `epoch`. */
  async beginCopy(epoch: number, upgrade: UpgradeSettings): Promise<boolean> {
    const is_restored = await this.#options.databases.restore(epoch, upgrade);
    if (is_restored) this.#copies.add(epoch);
    return is_restored;
  }

  /** Call at the end of each epoch of this node. */
  endEpoch(): void {
    if (this.#copies.size < MAX_COPIES) return;
    this.abandon(
      `The copy was interrupted ${MAX_COPIES} times. If the machines are overloaded, raise --leader-timeout-ms`,
    );
  }

  /** Prevents another copy until the node restarts. Returns false if there was no copy to abandon. */
  abandon(remedy = 'Remove the cause logged above'): boolean {
    const { directory, log } = this.#options;
    if (!this.is_copying || this.#is_abandoned || directory === undefined) return false;
    const text =
      `cannot start to replicate ${directory.shown_path}; only the databases are replicated. ` +
      `${remedy}, and restart this node to try again`;
    log('error', 'keep-failed', text);
    this.#is_abandoned = true;
    return true;
  }

  /**
   * The `directory` field of this node's report. Without it, the other members wait as if the node lacked the
   * flag.
   */
  report(is_primary: boolean): ReplicationReport['directory'] {
    const { directory, contents } = this.#options;
    if (this.#is_abandoned && contents() !== 'directory') return undefined;
    const report = directory?.report;
    return report !== undefined && is_primary && this.is_copying ? 'copying' : report;
  }

  /**
   * Called periodically. Once the log has the directory, its marker takes the place of those of the
   * databases.
   */
  cleanUp(): void {
    const { databases, directory, contents } = this.#options;
    if (this.#is_cleaned_up || directory === undefined || contents() !== 'directory') return;
    removePlaceholders(databases.paths);
    databases.removeMarkers();
    this.#is_cleaned_up = true;
  }
}
