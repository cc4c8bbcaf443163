import { describeError, hasCode } from '../common/errors.js';
import { formatAddress, nameOf, type Address } from '../core/types/address.js';
import { isObsolete, isReplicaVersion } from '../core/types/app-version.js';
import { formatAfterSnapshot } from '../core/types/configuration.js';
import type { Decree } from '../core/types/decree.js';
import {
  entry as entryOf,
  round,
  agentOfId,
  type Entry,
  type Round,
  type MemberId,
} from '../core/types/ids.js';
import type { Membership } from '../core/types/membership.js';
import type { Predecessor } from '../journal/identity.js';
import { disk } from '../journal/storage.js';
import { fetchAttachment } from '../net/log/fetch-attachment.js';
import { fetchLog, type FetchOptions } from '../net/log/fetch-log.js';
import { objectsFromPeer } from '../net/log/fetch-objects.js';
import { listOf } from '../cluster/members/member-lists.js';
import { writeKeyMarker } from '../cluster/endpoint/security.js';
import { copySnapshot, type CopyOptions } from '../cluster/snapshots/snapshot-copy.js';
import { SnapshotTransfer, type TransferOptions } from '../cluster/snapshots/snapshot-transfer.js';
import { verifyAttachment } from '../snapshots/attachments.js';
import { entriesOfSnapshots } from '../snapshots/files.js';
import { NewDirectory } from './new-directory.js';
import { NO_PROGRESS, type OnProgress, type ProgressSink } from './progress.js';
import { readRecoverySource, startWarning } from './recovery-source.js';

/** The member from which a backup is taken. */
export interface Source {
  /** The address to connect to, which may be a host name. */
  readonly node: Address;
  readonly credentials?: FetchOptions['credentials'];
  /** Its address in the membership. */
  readonly address: Address;
  readonly member: MemberId;
  /** The initial members of the cluster. */
  readonly agents: readonly Address[];
  readonly membership: Membership;
  /** The cluster's name, if it was rebuilt. */
  readonly cluster: string | undefined;
  /** The clusters whose log this one continues. */
  readonly before?: readonly Predecessor[] | undefined;
  /** The commit index. The backup includes at least the entries below it. */
  readonly committed: Entry;
  /** The highest known round. */
  readonly round: Round;
  /** Whether a leader has confirmed `committed`. Otherwise later entries may have been acknowledged. */
  readonly is_all: boolean;
}

const PROGRESS_POLL_MS = 250;

const ignore = (): void => undefined;

/**
 * Copies the committed log of a running member into a new directory, and verifies the copy before it gets its
 * final name. Resolves to its commit index. On failure it leaves no files behind.
 */
export async function takeBackup(
  source: Source,
  directory: string,
  progress = NO_PROGRESS,
  onWarning: (text: string) => void = ignore,
): Promise<Entry> {
  const { address: self, agents, cluster, before = [], membership, member, is_all } = source;
  const joined = { id: membership.next, membership };
  const made = await NewDirectory.make(
    directory,
    { self, agents, cluster, before, joined, is_backup: true, is_all },
    agentOfId(member),
  );
  try {
    if (source.committed > 0) await fill(made, source, progress);
    const saved = await addVersionSnapshot(made, source);
    if (saved > made.next) await fill(made, { ...source, committed: saved }, progress);
    await made.finish(round(source.round));
    const copy = await readRecoverySource(made.part, progress);
    await copy.close();
    await copy.attachments.run(progress);
    const found = copy.state.learner.committed;
    if (found !== made.next) {
      throw new Error(`backup verification failed: only ${found} of ${made.next} entries are readable`);
    }
    const warning = startWarning(copy);
    if (warning !== undefined) onWarning(warning);
    // Credentials imply that the cluster has a key.
    if (source.credentials !== undefined) await writeKeyMarker(made.part);
    await made.publish();
    return found;
  } catch (error) {
    throw await made.discard(error);
  }
}

/**
 * Fetches the log, reconnecting as often as needed: a connection may break, or the member may compact the
 * next entries. Rejects if two streams make no progress.
 */
async function fill(made: NewDirectory, source: Source, progress: ProgressSink): Promise<void> {
  const transfer = newTransfer(made, source);
  const reached = (): string => `${made.next} ${transfer.status?.bytes ?? 0}`;
  const timer = setInterval(() => {
    const { bytes = 0, total_bytes } = transfer.status ?? {};
    if (total_bytes !== undefined) progress.of('copying the snapshot')(bytes, total_bytes);
  }, PROGRESS_POLL_MS);
  try {
    for (let idle = 0; ;) {
      const before = reached();
      const reason = await stream(made, source, transfer, progress.of('copying the log', 'entries'));
      if (reason === undefined) return;
      // The first failure may be that of an attachment whose entry the member has just compacted.
      idle = reached() === before ? idle + 1 : 0;
      if (idle > 1) throw new Error(`cannot fetch the complete log: ${reason}`);
    }
  } finally {
    clearInterval(timer);
  }
}

/**
 * The earliest snapshot that the backup needs besides its log; undefined if it needs none. A new application
 * version cannot replay the entries of its predecessor. And only a snapshot can replace an application's own
 * database, which may contain later entries when the backup is restored.
 */
function leastSnapshot({ active_version, first }: NewDirectory): Entry | undefined {
  if (active_version === undefined) return undefined;
  const { from, at } = active_version;
  const has_start = from === undefined || from === first;
  if (has_start) return first === 0 && !isReplicaVersion(active_version) ? entryOf(1) : undefined;
  // The application could not continue from a snapshot before the start of the copied log.
  return from < first ? entryOf(at + 1) : from;
}

/** Resolves to the entry of the added snapshot, or to 0 if none is needed or available. */
async function addVersionSnapshot(made: NewDirectory, source: Source): Promise<Entry> {
  const { active_version } = made;
  const least = leastSnapshot(made);
  if (least === undefined) return entryOf(0);
  const beforeAdopting = (entry: Entry): Promise<void> =>
    isObsolete(active_version, entry)
      ? Promise.reject(new Error(`the snapshot of entry ${entry} belongs to the previous version`))
      : Promise.resolve();
  const { credentials } = source;
  const { signal } = new AbortController();
  for (const peer of peersOf(source)) {
    const transfer = newTransfer(made, source, { beforeAdopting });
    try {
      await copySnapshot({ ...peer, credentials, least, transfer, signal });
      return entryOf(Math.max(...(await entriesOfSnapshots(disk, made.part))));
    } catch (error) {
      await transfer.abort();
      if (isLocalFailure(error)) throw error;
    }
  }
  return entryOf(0);
}

/**
 * A failure of this machine's disk does not show that the member lacks a snapshot. Network errors arrive as
 * plain text.
 */
function isLocalFailure(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return hasCode(error, 'unreadable') || 'syscall' in error || isLocalFailure(error.cause);
}

function newTransfer(made: NewDirectory, source: Source, options: TransferOptions = {}): SnapshotTransfer {
  const { credentials } = source;
  return new SnapshotTransfer(made.snapshots, ignore, {
    ...options,
    sources: (snapshot) => peersOf(source).map((peer) => objectsFromPeer({ ...peer, credentials }, snapshot)),
  });
}

/** The source member, then the others, which can replace what is missing or damaged there. */
function peersOf(source: Source): Pick<CopyOptions, 'peer' | 'name' | 'members'>[] {
  const { node, agents, member, membership } = source;
  const others = membership.members.filter(({ id }) => id !== member);
  return [{ id: member, address: node }, ...others].map(({ id, address: peer }) => {
    return { peer, name: nameOf(agents, agentOfId(id)), members: listOf(source) };
  });
}

/** Copies an attachment from the first member that has it intact. Resolves to the reason if none has. */
async function copyAttachment(made: NewDirectory, source: Source, name: string): Promise<string | undefined> {
  const faults: string[] = [];
  for (const peer of peersOf(source)) {
    let bytes: Buffer;
    try {
      bytes = await fetchAttachment({ ...peer, credentials: source.credentials }, name);
      verifyAttachment(name, bytes, `from ${formatAddress(peer.peer)}`);
    } catch (error) {
      faults.push(describeError(error));
      continue;
    }
    await made.addAttachment(name, bytes);
    return undefined;
  }
  return (
    `no member has an intact attachment ${name} for entry ${made.next} (${faults.join('; ')}). ` +
    'Retry when all members are running'
  );
}

/** Resolves to the reason why the stream ended early, or to undefined if the log is complete. */
function stream(
  made: NewDirectory,
  source: Source,
  transfer: SnapshotTransfer,
  onProgress: OnProgress,
): Promise<string | undefined> {
  const { node, credentials, agents, member, committed } = source;
  /** The processing of the latest snapshot chunk or attachment. */
  let taking: Promise<unknown> = Promise.resolve();
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      fetch.cancel();
      reject(error instanceof Error ? error : new Error(String(error)));
    };
    const end = (reason?: string): void => {
      fetch.cancel();
      resolve(reason);
    };
    const isOver = (): boolean => {
      onProgress(made.next, Math.max(made.next, committed));
      if (made.next >= committed) end();
      return made.next >= committed;
    };
    /** Returns whether the stream may continue at once. */
    const append = (decree: Decree): boolean => {
      try {
        made.append(decree);
      } catch (error) {
        fail(error);
        return false;
      }
      if (isOver()) return false;
      if (!made.is_full) return true;
      fetch.pause();
      made.drained().then(() => fetch.resume(), fail);
      return false;
    };
    const fetch = fetchLog({
      peer: node,
      credentials,
      name: nameOf(agents, agentOfId(member)),
      first: made.next,
      members: listOf(source),
      onEntry: (_entry, decree) => {
        const name = made.missingAttachment(decree);
        if (name === undefined) return void append(decree);
        fetch.pause();
        taking = copyAttachment(made, source, name)
          .then((reason) => (reason === undefined ? append(decree) && fetch.resume() : end(reason)))
          .catch(fail);
      },
      onEnded: (reason) => void taking.then(() => resolve(reason)),
      snapshots: {
        partial: transfer.partial,
        onPart: (part) => {
          fetch.pause();
          taking = transfer
            .take(part)
            .then(async (snapshot) => {
              if (snapshot !== undefined) {
                await made.startAfterSnapshot(snapshot.entry, formatAfterSnapshot(snapshot));
              }
              if (snapshot === undefined || !isOver()) fetch.resume();
            })
            .catch(fail);
        },
      },
    });
  });
}
