/**
 * Decides whether a command of `paxosd exec` may use the program's files now. Only the primary's writes are
 * replicated, so a command starts only there, once the files are in place, and neither during a switchover
 * nor alongside the pre-start command. The program itself need not work, because the command may be the
 * schema migration that it lacks.
 */
import { formatAddress } from '../../core/types/address.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import type { Admission } from './session.js';
import type { ProgramState } from '../primary/state.js';
import { phaseOf } from '../../cluster/program/program-phase.js';

/** The result can be outdated after the next `await`. */
export function admission(
  { primary }: Pick<ProgramState, 'primary'>,
  peers: Pick<ReplicationPeers, 'members' | 'self'> | undefined,
  is_pre_start: boolean,
): Admission {
  const wait = (text: string): Admission => ({ type: 'wait', text });
  if (primary === undefined) {
    const self = peers?.members.find(({ node }) => node === peers.self);
    const other = peers?.members.find(
      (member) => member !== self && member.is_present && phaseOf(member) !== 'replica',
    );
    if (self === undefined || other === undefined) return wait('the cluster has no primary');
    return { type: 'replica', self: formatAddress(self.address), primary: formatAddress(other.address) };
  }
  if (primary.target !== undefined) return wait('a switchover is in progress');
  if (is_pre_start) return wait('the pre-start command is running');
  const are_files_ready = ['running', 'resting'].includes(primary.stage);
  return are_files_ready ? { type: 'ready' } : wait('this node is still becoming the primary');
}
