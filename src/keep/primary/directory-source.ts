import { formatAddress } from '../../core/types/address.js';
import type { ReplicationMember } from '../../cluster/members/program-status.js';

/** Whether `--keep` names a directory on some member, so that the cluster is meant to replicate one. */
export function wantsDirectory(members: readonly ReplicationMember[]): boolean {
  return members.some(({ directory }) => directory !== undefined && directory !== 'missing');
}

/**
 * Returns the members whose directory may become the cluster's, or the reason to wait. The files of the other
 * members are set aside, so the choice is never a guess.
 */
export function directorySources(
  voters: readonly ReplicationMember[],
): readonly ReplicationMember[] | string {
  const names = (members: readonly ReplicationMember[]): string =>
    members.map(({ address }) => formatAddress(address)).join(' and ');
  const others = voters.filter(({ directory }) => directory === undefined);
  if (others.length > 0) {
    return `--keep names no directory on ${names(others)}, or the migration has failed there (see that node's log). Upgrade paxosd there if necessary, and use the same --keep flags on all nodes`;
  }
  const chosen = voters.filter(({ directory }) => directory === 'adopt' || directory === 'copying');
  if (chosen.length > 1) return `${names(chosen)} have --keep-adopt. Remove it from all nodes but one`;
  const owners = chosen.length > 0 ? chosen : voters.filter(({ directory }) => directory === 'files');
  if (owners.length > 1) {
    return `${names(owners)} have files in the --keep directory. Restart the node whose files are to be replicated with --keep-adopt; the others then set theirs aside`;
  }
  return owners.length > 0 ? owners : voters;
}
