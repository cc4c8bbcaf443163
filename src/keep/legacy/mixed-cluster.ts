/**
 * The choice of the primary while some members still run release 0.4.0 or an earlier one.
 *
 * Such a legacy member replicates `--keep FILE` with changesets, and cannot run the program once an upgraded
 * primary has logged the databases as a tree. Upgraded members therefore take over as late as possible, and
 * from then on no legacy member is promoted. None of this applies once the log has `ATTACHMENTS_FORMAT`,
 * which excludes them.
 */
import type { ReplicationMember } from '../../cluster/program/program-status.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import { ATTACHMENTS_FORMAT, DIRECTORY_FORMAT } from '../../core/types/configuration.js';
import { contentsOf, entryFormatOf, isTree, type Epochs } from '../common/log-entries.js';

/** The settings with which a primary takes over the databases from a legacy member. */
export interface UpgradeSettings {
  /** Whether legacy members may read the log (`fence.ts`). */
  readonly needs_fence: boolean;
  /** The file modes on the last primary, which changesets do not contain. */
  readonly modes: readonly number[];
}

/** The settings of a replica, which takes over nothing. */
export const NO_UPGRADE: UpgradeSettings = { needs_fence: false, modes: [] };

export class MixedCluster {
  readonly #peers: ReplicationPeers;
  #modes: readonly number[] = [];

  constructor(peers: ReplicationPeers) {
    this.#peers = peers;
  }

  /** Whether a member may run a release that writes changesets. */
  isLegacy(node: number): boolean {
    return this.#peers.format < ATTACHMENTS_FORMAT && !this.#peers.supports(node, ATTACHMENTS_FORMAT);
  }

  /** Whether a member can be promoted directly in an epoch for a tree. */
  writesTrees(node: number): boolean {
    return !this.isLegacy(node) && this.#peers.format >= DIRECTORY_FORMAT;
  }

  /** Whether a member cannot be the primary, because the log has, or is receiving, databases as a tree. */
  excludes(node: number, epochs: Epochs, is_first_directory: boolean): boolean {
    const contents = contentsOf(epochs);
    const is_receiving = contents === 'empty' && entryFormatOf(epochs) === 'tree' && !is_first_directory;
    return (contents === 'databases' || is_receiving) && this.isLegacy(node);
  }

  /** Why this node is the last choice at a failover: a legacy member among `voters` could still take over. */
  upgradeWait(epochs: Epochs, voters: () => readonly ReplicationMember[]): string | undefined {
    if (contentsOf(epochs) !== 'changesets' || this.#peers.format >= ATTACHMENTS_FORMAT) return undefined;
    const other = voters().find(({ node, is_failing }) => {
      const is_spare = node !== epochs.node && !is_failing;
      return this.isLegacy(node) && (is_spare || !this.#peers.supports(node, DIRECTORY_FORMAT));
    });
    return other && `it is the last choice at a failover until member ${other.node} is upgraded too`;
  }

  /**
   * Throws if the databases must not become a tree, because release 0.4.0 would take that for its
   * `--keep DIR`.
   */
  requireConvertible(epochs: Epochs): void {
    if (isTree(contentsOf(epochs))) return;
    const other = this.#peers.members.find(
      ({ node, directory }) => this.isLegacy(node) && (directory === 'files' || directory === 'adopt'),
    );
    if (other === undefined) return;
    throw new Error(
      `member ${other.node} runs an earlier release with --keep DIR. Upgrade it, or remove that flag there`,
    );
  }

  /** A legacy primary has the file modes in its report. */
  notePrimary({ modes }: ReplicationMember): void {
    if (modes !== undefined) this.#modes = modes.split(',').map((mode) => Number.parseInt(mode, 8));
  }

  get settings(): UpgradeSettings {
    return { needs_fence: this.#peers.format < ATTACHMENTS_FORMAT, modes: this.#modes };
  }
}
