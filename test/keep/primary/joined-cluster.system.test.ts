import { expect } from 'chai';
import type { ReplicationPeers } from '../../../src/cluster/program/node/replication-peers.js';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { JoinedCluster } from '../../../src/keep/primary/joined-cluster.js';
import { newProgramState } from '../../../src/keep/primary/state.js';

/** Whether node 1, as the leader, takes its replacement of node 3 in epoch 4 for a failover. */
function isFailover(crashed: number | undefined): boolean {
  const contacts = [{ node: 3, report: { is_failing: true, crashed } }];
  const peers = { leader_timeout_ms: 400, heartbeat_ms: 200, contacts } as unknown as ReplicationPeers;
  const cluster = new JoinedCluster(peers, 5_000, () => undefined);
  let is_failover = false;
  cluster.failovers.onPromote = () => (is_failover = true);
  const state = newProgramState(1);
  state.epochs = { ...NO_EPOCH, epoch: 4, node: 3, session: 9 };
  state.promotion = { request_id: 1, epoch: 5, node: 1, session: 7 };
  cluster.notePromotion(state, false);
  return is_failover;
}

describe('keep, the record of a promotion', () => {
  it('is no failover on the leader either if the primary has ended that epoch on request', () => {
    expect([4, 3, undefined].map(isFailover)).to.eql([false, true, true]);
  });
});
