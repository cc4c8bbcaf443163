/**
 * Chooses the member whose local files become the cluster's, at the first start or in a migration to
 * `--keep DIR`.
 *
 * Usually one machine has the user's data and the others have none, so that one is chosen. If no member has
 * data, any may start. If several have data that may differ, none is chosen until the user has decided.
 *
 * A member's report describes its files in two fields. `file` has a digest for each database, separated by
 * commas, which is empty if the member lacks that database. `directory` is absent without `--keep DIR`, and
 * otherwise:
 *
 *     missing   the path does not exist, and may become a database or a directory
 *     empty     the directory has nothing to replicate
 *     files     it has files
 *     adopt     the user has chosen it with `--keep-adopt`
 *     copying   a migration has already chosen it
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

/** Whether `--keep` names a directory on some member, so that the cluster is meant to replicate one. */
export function wantsDirectory(members: readonly ReplicationMember[]): boolean {
  return members.some(({ directory }) => directory !== undefined && directory !== 'missing');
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
    return waitFor(
      `--keep names no directory on ${names(others)}, or the migration has failed there (see ` +
        "that node's log). Upgrade paxosd there if necessary, and use the same --keep flags on all nodes",
    );
  }
  const chosen = voters.filter(({ directory }) => directory === 'adopt' || directory === 'copying');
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

/** Returns the number of databases in a list of digests. */
function countIn(digests: string): number {
  return digests.split(',').length;
}

/** Returns the members that have the initial databases, or the reason to wait. */
export function databaseSources(voters: readonly ReplicationMember[]): Sources {
  const odd = voters.find(({ file }) => countIn(file) !== countIn(voters[0]?.file ?? ''));
  if (odd !== undefined) {
    const [one, other] = [voters[0] ?? odd, odd].map(
      ({ address, file }) => `${countIn(file)} on ${formatAddress(address)}`,
    );
    return waitFor(
      `the number of --keep flags differs: ${one}, and ${other}. Use the same flags on all nodes`,
    );
  }

  const owners = voters.filter(({ file }) => /[^,]/.test(file));
  const other = owners.find(({ file }) => file !== owners[0]?.file);
  if (owners[0] !== undefined && other !== undefined) {
    const names = [owners[0], other].map(({ address }) => formatAddress(address)).join(' and ');
    return waitFor(
      `${names} have different databases at the --keep path. Move one of them away, together with its -wal file`,
    );
  }
  return { members: owners.length > 0 ? owners : voters };
}
