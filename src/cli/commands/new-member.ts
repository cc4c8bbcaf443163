/** Creates the data directory for `restore`, `recover` and `start --restore-if-empty`. */
import type { ProgressSink } from '../../backup/progress.js';
import { rebuild } from '../../backup/rebuild.js';
import type { RecoverySource } from '../../backup/recovery-source.js';
import { needsKey } from '../../cluster/endpoint/security.js';
import { list } from '../../common/english-list.js';
import { formatAddress, type Address } from '../../index.js';
import { ownCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import type { BackupNote } from '../../server/backup/note.js';
import { reachableMembers } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { runningMembers } from './running-members.js';

export interface NewMemberFlags {
  readonly listen: Address;
  readonly dataDir: string;
  readonly key?: string | undefined;
  readonly ignoreRunningMembers?: true;
  /** No operator has decided that the original cluster is gone, so it must have had one member, which is not running. */
  readonly restoreIfEmpty?: true;
}

/** `readNote` is called after the check for running members, when the backup can no longer grow. */
export async function createMember(
  sources: readonly RecoverySource[],
  { listen, dataDir, key, ignoreRunningMembers, restoreIfEmpty }: NewMemberFlags,
  progress: ProgressSink,
  readNote?: () => BackupNote | undefined | Promise<BackupNote>,
): ReturnType<typeof rebuild> {
  reachableMembers(listen, []);
  const keyring = key === undefined ? undefined : await readKeyring(key);
  const memberships = sources.map(({ state }) => state.learner.membership);
  if (ignoreRunningMembers !== true) {
    const running = await runningMembers(
      listen,
      memberships,
      keyring && ownCredentials(keyring),
      restoreIfEmpty,
    );
    const nodes = list(running.map(formatAddress));
    if (running.length > 0) {
      throw new CommandFailure(restoreIfEmpty ? stillRunning(nodes) : splitWarning(listen, nodes));
    }
  }
  const size = Math.max(
    ...memberships.map(({ members }) => members.filter(({ role }) => role !== 'gone').length),
  );
  if (restoreIfEmpty && size > 1) throw new CommandFailure(severalMembers(size));
  const has_key = key !== undefined || sources.some(({ directory }) => needsKey(directory));
  return rebuild(sources, listen, dataDir, has_key, await readNote?.(), progress);
}

function stillRunning(nodes: string): string {
  return (
    `--restore-if-empty: the cluster of this backup is still running at ${nodes}, and a restore would create a second one. ` +
    'To rejoin it, run "paxosd replace" and start this node with --join instead. Otherwise stop those nodes first'
  );
}

function severalMembers(size: number): string {
  return (
    `--restore-if-empty: the cluster of this backup has ${size} members, which may be running although they are unreachable. ` +
    'To rejoin it, run "paxosd replace" and start this node with --join instead. If all are lost, run "paxosd restore"'
  );
}

function splitWarning(listen: Address, nodes: string): string {
  return (
    `cannot create a new cluster at ${formatAddress(listen)}: ` +
    'this address belongs to the original cluster, which is still running at ' +
    `${nodes}. Clients that use its member list would be split between two clusters.\n` +
    'Stop those nodes or choose another --listen address. To replace one lost member, use "paxosd replace" instead. ' +
    'To run both clusters deliberately, pass --ignore-running-members'
  );
}
