/**
 * Explains, when a node stops, whether its copy of the program's files is current. A user who removes paxosd
 * must start the program from the files of the last primary, because a replica may never have received the
 * last writes. The primary moves by itself, and no node answers afterwards, so each one logs what it knows.
 */
import type { ReplicationMember } from '../../../cluster/program/program-status.js';
import { formatAddress } from '../../../core/types/address.js';
import type { Epochs } from '../../common/log-entries.js';

export class LastRole {
  /** The epoch in which this node was last promoted; 0 if it was not since its start. */
  #promoted_epoch = 0;
  /** The latest primary that this node has seen serve. */
  #primary: ReplicationMember | undefined;

  notePromoted(epoch: number): void {
    this.#promoted_epoch = epoch;
  }

  notePrimary(primary: ReplicationMember | undefined): void {
    if (primary !== undefined && primary.runs >= (this.#primary?.runs ?? 0)) this.#primary = primary;
  }

  /** `files` names the replicated paths, and `latest` is the last epoch that this node knows of. */
  describe(files: string, self: number, latest: Pick<Epochs, 'epoch' | 'node'>): string {
    const primary = this.#primary;
    if (this.#promoted_epoch > 0 && this.#promoted_epoch >= (primary?.runs ?? 0)) {
      // A successor may accept writes before this node has seen it serve, or may never start.
      if (latest.epoch > this.#promoted_epoch && latest.node !== self) {
        return (
          `stopped after member ${latest.node} was appointed for epoch ${latest.epoch}, so the data in ${files} ` +
          'may be outdated. To run the program without paxosd, use the data of the last primary. If no ' +
          'node logs that role, start the cluster again, and stop the replicas first'
        );
      }
      return (
        `stopped as the primary of epoch ${this.#promoted_epoch}. The data in ${files} is current, ` +
        'and becomes outdated only if another node is the primary in a later epoch'
      );
    }
    const source =
      primary === undefined
        ? 'the node that was the primary in the latest epoch'
        : `${formatAddress(primary.address)}, the primary of epoch ${primary.runs}, or of a later primary`;
    return (
      `stopped as a replica, so the data in ${files} may be outdated. ` +
      `To run the program without paxosd, use the data of ${source}`
    );
  }
}
