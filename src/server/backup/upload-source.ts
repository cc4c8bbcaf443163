import { setTimeout } from 'node:timers/promises';
import type { AgentState } from '../../core/state/state.js';
import { formatAddress } from '../../core/types/address.js';
import { sameDecree, type Decree } from '../../core/types/decree.js';
import type { Event } from '../../core/types/event.js';
import { entry as entryOf } from '../../core/types/ids.js';
import { barrierEntry, hashCovering, hashOfBarrier, WINDOW_ENTRIES } from '../../core/types/log-hashes.js';
import { writeMembership } from '../../core/types/membership.js';
import type { Identity } from '../../journal/identity.js';
import type { AppSource } from '../../app/stream/app-stream.js';
import { listOf } from '../../cluster/members/member-lists.js';
import type { AgentOptions } from '../../options/options.js';
import { randomHex } from '../../common/platform.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import type { AttachmentStore } from '../../snapshots/attachment-store.js';
import type { BackupNote } from './note.js';
import type { UploadSource } from './protocol.js';

/** Small enough that one read does not delay clients. */
const READ_ENTRIES = 1024;
const READ_BYTES = 256 * 1024;

const BARRIER_POLL_MS = 10;
const BARRIER_TIMEOUT_MS = 5_000;

export interface UploadSourceOptions {
  readonly options: AgentOptions;
  readonly state: AgentState;
  readonly identity: Identity;
  readonly entries: Pick<AppSource, 'readLines'>;
  readonly snapshots: Pick<NodeSnapshots, 'forBackup' | 'hold' | 'release'> & {
    readonly attachments: Pick<AttachmentStore, 'verify' | 'bytesSince'>;
  };
  readonly dispatch: (event: Event) => void;
  readonly time_ms: () => number;
}

/** Serves the uploader's calls from a running node. */
export function uploadSource(
  node: UploadSourceOptions,
  known: () => BackupNote & { readonly retain_ms: number },
  askMembers: (end: number) => Promise<void>,
): UploadSource {
  const { options, state, identity, entries, snapshots } = node;
  const { learner } = state;
  return {
    state: () =>
      Promise.resolve({
        first: learner.first,
        committed: learner.committed,
        time_ms: node.time_ms(),
        active_version: learner.active_version,
        ...known(),
      }),
    cluster: () =>
      Promise.resolve({
        origin: listOf(state.config),
        agents: identity.agents.map(formatAddress),
        cluster: identity.cluster,
        before: identity.before ?? [],
        membership: writeMembership(learner.membership),
        round: Math.max(state.seen, state.proposer.used, 0),
        has_key: options.key !== undefined,
        has_program: options.backup?.has_program === true,
        log_format: learner.configuration?.format,
      }),
    read: async (first, end) => {
      if (first < learner.first || end > learner.committed) {
        throw new Error(`cannot read entries ${first} to ${end - 1}: they are not in this node's log`);
      }
      const limit = { entries: Math.min(end - first, READ_ENTRIES), bytes: READ_BYTES };
      return (await entries.readLines(entryOf(first), limit)).bytes;
    },
    barrier: (uploaded) => logAndAwait(node, uploaded),
    // The barrier is a timestamp in this node's log, by which it will recognize the members' upload.
    delegate: (end) => logAndAwait(node, end).then(() => askMembers(end)),
    // Responses may wait for the upload, so it does not wait for the barrier. One that is never chosen proves
    // nothing.
    logHash: (end, uploaded) =>
      Promise.resolve(hashCovering(learner.log_hashes, end) ?? hashOfBarrier(proposeBarrier(node, uploaded))),
    logHashes: () => Promise.resolve(learner.log_hashes.flatMap(({ hashes }) => hashes)),
    snapshot: (after, may_save) => snapshots.forBackup(entryOf(after), may_save),
    repair: () => snapshots.attachments.verify(),
    hold: (entry) => {
      snapshots.hold(entryOf(entry));
      return Promise.resolve();
    },
    release: (entry) => {
      snapshots.release(entryOf(entry));
      return Promise.resolve();
    },
  };
}

/**
 * Call before a leader stops. Its last upload comes too late for a barrier, and needs room in the window of
 * an earlier one.
 */
export function reserveLogHashes(node: UploadSourceOptions, uploaded: number): void {
  const used = node.state.learner.log_hashes.at(-1)?.hashes.length ?? WINDOW_ENTRIES;
  if (used > WINDOW_ENTRIES / 2) proposeBarrier(node, uploaded);
}

/** Returns a new barrier, which only a leader proposes. */
function proposeBarrier({ state, dispatch, time_ms }: UploadSourceOptions, uploaded: number): Decree {
  const decree = barrierEntry(time_ms(), randomHex(8), uploaded);
  if (state.proposer.term !== undefined) dispatch({ type: 'system-entry', decree });
  return decree;
}

async function logAndAwait(node: UploadSourceOptions, uploaded: number): Promise<void> {
  const { learner, proposer } = node.state;
  let next: number = learner.committed;
  if (proposer.term === undefined) throw new Error('cannot log a timestamp: this node is not the leader');
  const decree = proposeBarrier(node, uploaded);
  for (let waited_ms = 0; waited_ms < BARRIER_TIMEOUT_MS; waited_ms += BARRIER_POLL_MS) {
    await setTimeout(BARRIER_POLL_MS, undefined, { ref: false });
    for (; next < learner.committed; next++) {
      const chosen = learner.chosen.get(entryOf(next));
      if (chosen !== undefined && sameDecree(chosen, decree)) return;
    }
  }
  throw new Error('cannot log a timestamp: the cluster is not committing entries');
}
