/**
 * Chooses the member whose local files become the cluster's at the first start.
 *
 * Usually one machine has the user's data and the others have none, so that one is chosen. If no member has
 * data, any may start. If several have data that may differ, none is chosen until the user has decided.
 *
 * A member's report describes its files in the field `directory`:
 *
 *     empty     the directory has nothing to replicate
 *     files     it has files
 *     adopt     the user has chosen it with `--keep-adopt`
 */
import { formatAddress } from '../../core/types/address.js';
import type { ReplicationMember } from '../../cluster/program/program-status.js';

/**
 * The members that may supply the files. If the choice must wait, there are none, and `wait` is the reason.
 */
export interface Sources {
  readonly members: readonly ReplicationMember[];
  readonly wait?: string;
}

export function waitFor(reason: string): Sources {
  return { members: [], wait: reason };
}

/**
 * Returns the members whose directory may become the cluster's, or the reason to wait. The files of the other
 * members are set aside, so the choice is never a guess.
 */
export function directorySources(voters: readonly ReplicationMember[]): Sources {
  const names = (members: readonly ReplicationMember[]): string =>
    members.map(({ address }) => formatAddress(address)).join(' and ');
  const others = voters.filter(({ directory }) => directory === undefined);
  if (others.length > 0) {
    return waitFor(`--keep names no directory on ${names(others)}. Use the same --keep flag on all nodes`);
  }
  const chosen = voters.filter(({ directory }) => directory === 'adopt');
  if (chosen.length > 1) {
    return waitFor(`${names(chosen)} have --keep-adopt. Remove it from all nodes but one`);
  }
  const owners = chosen.length > 0 ? chosen : voters.filter(({ directory }) => directory === 'files');
  if (owners.length > 1) {
    return waitFor(
      `${names(owners)} have files in the --keep directory. Restart the node whose files are ` +
        'to be replicated with --keep-adopt; the others then set theirs aside',
    );
  }
  return { members: owners.length > 0 ? owners : voters };
}
