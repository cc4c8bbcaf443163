import { nameOf, type Address } from '../core/types/address.js';
import { formatAfterSnapshot } from '../core/types/configuration.js';
import { round, type Entry, type Round } from '../core/types/ids.js';
import { indexOf, type Membership } from '../core/types/membership.js';
import type { Predecessor } from '../journal/identity.js';
import { fetchLog, type FetchOptions } from '../net/log/fetch-log.js';
import { listOf } from '../server/common/member-lists.js';
import { writeKeyMarker } from '../server/common/security.js';
import { SnapshotTransfer } from '../server/snapshots/snapshot-transfer.js';
import { NewDirectory } from './new-directory.js';
import { readSurvivor } from './survivor.js';

/** Whose log is copied. */
export interface Source {
  /** Where it is reached: perhaps by a name. */
  readonly node: Address;
  /** What is shown there. */
  readonly credentials?: FetchOptions['credentials'];
  /** By which the others know it. */
  readonly address: Address;
  /** Its id. */
  readonly member: number;
  /** The members that the cluster began with, and those of today. */
  readonly agents: readonly Address[];
  readonly membership: Membership;
  /** Its name, if it was rebuilt. */
  readonly cluster: string | undefined;
  /** The clusters whose log it goes on with. */
  readonly before?: readonly Predecessor[] | undefined;
  /** All entries below it are chosen. The backup has them, and perhaps more. */
  readonly committed: Entry;
  /** The highest that is known. */
  readonly round: Round;
  /** Whether a leader has said how much there is: otherwise more may have been answered. */
  readonly is_all: boolean;
}

const silent = (): void => undefined;

/**
 * Copies all that is chosen from a running member into a new directory, and reads it back before that gets its name.
 * Resolves to how many entries it stands for. Rejects, with nothing left, if the log doesn't come whole.
 */
export async function takeBackup(
  source: Source,
  directory: string,
  onProgress: (done: number, total: number) => void = silent,
): Promise<Entry> {
  const { address: self, agents, cluster, before = [], membership, member, is_all } = source;
  const joined = { id: membership.next, membership };
  const made = await NewDirectory.make(
    directory,
    { self, agents, cluster, before, joined, is_backup: true, is_all },
    indexOf({ id: member }),
  );
  try {
    if (source.committed > 0) await fill(made, source, onProgress);
    await made.finish(round(source.round));
    const copy = await readSurvivor(made.part);
    await copy.close();
    const found = copy.state.learner.committed;
    if (found !== made.next) throw new Error(`of ${made.next} entries only ${found} can be read back`);
    // Who had to show something has copied a cluster with a key.
    if (source.credentials !== undefined) await writeKeyMarker(made.part);
    await made.keep();
    return found;
  } catch (error) {
    await made.giveUp();
    throw error;
  }
}

/**
 * Gets all that is missing, over as many streams as it takes: a connection may break, and the member give up what would have come
 * next, as a snapshot has taken its place. Rejects with the reason if a stream brings nothing new.
 */
async function fill(
  made: NewDirectory,
  source: Source,
  onProgress: (done: number, total: number) => void,
): Promise<void> {
  const transfer = new SnapshotTransfer(made.snapshots, silent);
  const reached = (): string => `${made.next} ${transfer.status?.bytes ?? 0}`;
  for (;;) {
    const before = reached();
    const reason = await stream(made, source, transfer, onProgress);
    if (reason === undefined) return;
    if (reached() === before) throw new Error(`the log did not come whole: ${reason}`);
  }
}

/** Resolves to why the stream has ended too soon; undefined: it hasn't. */
function stream(
  made: NewDirectory,
  { node, credentials, agents, member, committed, ...source }: Source,
  transfer: SnapshotTransfer,
  onProgress: (done: number, total: number) => void,
): Promise<string | undefined> {
  /** What is done with the last part of a snapshot. */
  let taking: Promise<unknown> = Promise.resolve();
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      fetch.cancel();
      reject(error instanceof Error ? error : new Error(String(error)));
    };
    const isOver = (): boolean => {
      onProgress(made.next, Math.max(made.next, committed));
      if (made.next < committed) return false;
      fetch.cancel();
      resolve(undefined);
      return true;
    };
    const fetch = fetchLog({
      peer: node,
      credentials,
      name: nameOf(agents, indexOf({ id: member })),
      first: made.next,
      members: listOf({ agents, ...source }),
      onEntry: (_entry, decree) => {
        try {
          made.put(decree);
        } catch (error) {
          return fail(error);
        }
        if (isOver() || !made.isFull) return;
        fetch.pause();
        made.room().then(() => fetch.resume(), fail);
      },
      onEnded: (reason) => void taking.then(() => resolve(reason)),
      snapshots: {
        begun: transfer.begun,
        onPart: (part) => {
          fetch.pause();
          taking = transfer
            .take(part)
            .then(async (snapshot) => {
              if (snapshot !== undefined) await made.begin(snapshot.entry, formatAfterSnapshot(snapshot));
              if (snapshot === undefined || !isOver()) fetch.resume();
            })
            .catch(fail);
        },
      },
    });
  });
}
