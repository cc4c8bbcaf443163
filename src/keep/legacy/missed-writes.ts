/**
 * Recovers the writes that release 0.4.0 failed to replicate (docs/appendix/upgrade-notes.md).
 *
 * That release could miss writes, so the directory of its last primary may have more than the store. If the
 * user starts that node with `--keep-adopt`, it is promoted first, and its files replace the store's instead
 * of the reverse. This is the only case in which local files override a replicated directory. It is therefore
 * refused unless the directory is shown to be as the program left it, and so to have every acknowledged
 * write.
 */
import { uptime } from 'node:os';
import { isRealDirectory, list, lstat, shown } from '../fs/paths.js';
import { statePathOf } from '../fs/state-directory.js';
import type { Tree } from '../fs/tree.js';
import type { Epochs } from '../common/log-entries.js';
import type { Log } from '../../common/logging.js';
import type { ReplicationMember } from '../../cluster/program/program-status.js';
import { readDirectoryMarker, type DirectoryMarker } from '../fs/directory-marker.js';

/**
 * A node records the end of its marker's period in advance, so after a crash that end is at most this much
 * too late.
 */
const MAX_LEASE_MS = 10_000;

/**
 * Whether release 0.4.0 wrote the marker. A file that differs from the store is then not proven redundant.
 */
export function isLegacyMarker(marker: DirectoryMarker | undefined): marker is DirectoryMarker {
  return marker !== undefined && marker.version === undefined;
}

/** Determines whether a node with `--keep-adopt` still has the directory that release 0.4.0 has left. */
export class AdoptionOffer {
  #is_open: boolean;

  constructor(has_adopt_flag: boolean) {
    this.#is_open = has_adopt_flag;
  }

  /**
   * `resolvePath` returns the directory, and may throw. The first checkout replaces the marker, which ends
   * the offer.
   */
  isOpen(resolvePath: () => string): boolean {
    try {
      this.#is_open &&= isLegacyMarker(readDirectoryMarker(statePathOf(resolvePath())));
    } catch {
      // An error proves nothing. The offer stays open, because the directory may have writes that no replica
      // has.
    }
    return this.#is_open;
  }
}

/** Returns only the last primary while it has an `AdoptionOffer`, and otherwise all `voters`. */
export function preferAdoptingPrimary(
  voters: readonly ReplicationMember[],
  epochs: Epochs,
): readonly ReplicationMember[] {
  const adopting = voters.filter(({ node, directory }) => node === epochs.node && directory === 'adopt');
  return adopting.length > 0 ? adopting : voters;
}

/** Whether the directory of a node that is being promoted with `--keep-adopt` may replace the store. */
export function mayReplaceStore(
  tree: Tree,
  marker: DirectoryMarker | undefined,
  { epochs, previous }: { readonly epochs: Epochs; readonly previous: Epochs },
  log: Log,
): boolean {
  if (!isLegacyMarker(marker)) return false;
  // A primary sends chunks only after its checkout is complete.
  const was_primary = previous.epoch === epochs.epoch - 1 && previous.node === epochs.node && previous.no > 0;
  const reason = was_primary ? whyNotIntact(tree, marker) : 'this node did not replicate the last writes';
  const path = shown(tree.path);
  if (reason !== undefined) {
    const text = `--keep-adopt has no effect on ${path}, because ${reason}. Files that differ from the replica are set aside`;
    log('warn', 'keep-aside', text);
    return false;
  }
  const text = `comparing all of ${path} with the replica, to add the writes that release 0.4.0 has missed`;
  log('info', 'keep-sends', text);
  return true;
}

export function logAdoptionComplete(log: Log): void {
  log('info', 'keep-sends', 'the replicas now have every write that release 0.4.0 had missed');
}

/** Returns why the directory may have less than the store, or undefined if it is as its program left it. */
function whyNotIntact(tree: Tree, marker: DirectoryMarker): string | undefined {
  // The marker records which directory the node watched, with which ignore patterns, and until when.
  const until_ms = marker.periods.at(-1)?.[1];
  if (until_ms === undefined || marker.top !== tree.root.identity || marker.ignore !== tree.ignore.key) {
    return 'it was not completely replicated, was replaced, or has other --keep-ignore patterns';
  }
  const boot_ms = Date.now() - 1_000 * uptime();
  if (until_ms - MAX_LEASE_MS < boot_ms) {
    return 'the machine has restarted, which can lose writes that were not flushed';
  }
  const paths = [tree.path];
  for (const path of paths) {
    if ((lstat(path)?.ctimeMs ?? Infinity) > until_ms) return 'it has changed since the node stopped';
    for (const name of isRealDirectory(path) ? list(path) : []) {
      if (!tree.isIgnored(`${path}/${name}`)) paths.push(`${path}/${name}`);
    }
  }
  return undefined;
}
