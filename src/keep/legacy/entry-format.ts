/**
 * Releases up to 0.4.0 replicate `--keep FILE` with changesets. This release applies them, but writes only
 * trees, and after the first committed tree the log rejects every promotion for changesets. During a rolling
 * upgrade, an epoch therefore gets the format `tree` only when that is known to be right; otherwise its
 * primary converts it.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import { contentsOf, entryFormatOf, type EntryFormat, type Epochs } from '../common/log-entries.js';

/**
 * The time that the leader may take to raise the format of the log. A leader of 0.4.0 must first be replaced.
 */
const CONVERT_MS = 10_000;
const RETRY_MS = 10;

/** The format of the next epoch, for a member that may run any release. */
export function inheritedEntryFormat(epochs: Epochs): EntryFormat {
  switch (contentsOf(epochs)) {
    case 'empty':
      return entryFormatOf(epochs);
    case 'changesets':
      return 'changesets';
    case 'databases':
    case 'directory':
      return 'tree';
  }
}

/**
 * Replaces this node's epoch for changesets with one for a tree, once the log excludes the releases that
 * cannot read trees. Resolves when `isWanted` returns false, which it does after the epoch has ended.
 */
export async function convertEpoch(
  peers: ReplicationPeers,
  isWanted: () => boolean,
  promoteAgain: () => void,
): Promise<void> {
  const end_ms = performance.now() + CONVERT_MS;
  while (isWanted()) {
    const unsupported = peers.raiseFormat();
    if (unsupported === undefined) promoteAgain();
    else if (performance.now() > end_ms) throw new Error(`cannot start the program: ${unsupported}`);
    await pause(RETRY_MS);
  }
}

/**
 * The number of databases that a new epoch takes over from changesets, so that they need not be sent again.
 */
export function convertedDatabases(epochs: Epochs): number {
  return entryFormatOf(epochs) === 'tree' && contentsOf(epochs) !== 'empty' ? epochs.files : 0;
}
