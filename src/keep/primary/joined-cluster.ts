/** The cluster as the replication of a program sees it. It exists once this node has joined. */
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import type { Log } from '../../common/logging.js';
import { Candidates } from './candidates.js';
import type { Member } from './events.js';
import { Failovers } from './failovers.js';
import type { ProgramState } from './state.js';

export class JoinedCluster {
  readonly peers: ReplicationPeers;
  readonly candidates: Candidates;
  readonly failovers: Failovers;

  constructor(peers: ReplicationPeers, grace_ms: number, log: Log) {
    this.peers = peers;
    this.candidates = new Candidates(peers, log);
    this.failovers = new Failovers(peers, grace_ms, log);
  }

  /** The best eligible member other than this node. */
  successor({ node, epochs }: ProgramState): Member | undefined {
    return this.candidates.eligible(epochs).find((one) => one.node !== node);
  }

  /** Whether another node runs the program or could start it. */
  hasOtherCandidate({ node, epochs }: ProgramState): boolean {
    const others = [this.peers.primary, ...this.candidates.eligible(epochs)];
    return this.candidates.has_majority && others.some((one) => one !== undefined && one.node !== node);
  }

  /**
   * Records the promotion that this node proposes, if it is a failover. A primary names its successor in a
   * switchover, and also after its program or its replication has failed.
   */
  notePromotion(state: ProgramState, is_stopping: boolean): void {
    const { epochs, promotion, primary, node } = state;
    const has_failed =
      epochs.node === node &&
      state.last_primary_epoch === epochs.epoch &&
      (primary === undefined || primary.target?.is_failover === true);
    // A leader may propose a successor before the crashed primary's own proposal has arrived.
    const reported = this.peers.contacts.find((voter) => voter.node === epochs.node)?.report?.crashed;
    const is_requested = (epochs.node === node ? state.last_crashed_epoch : reported) === epochs.epoch;
    const is_planned = is_stopping || is_requested || (primary?.target !== undefined && !has_failed);
    if (promotion !== undefined && !is_planned) this.failovers.onPromote(epochs, promotion, has_failed);
  }
}
