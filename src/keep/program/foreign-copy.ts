/**
 * Keeps a new cluster from silently starting with files that an earlier cluster has left.
 *
 * For example, a user deletes all volumes but one, and the nodes initialize themselves again. The remaining directory
 * looks like the user's original data, but was a replica and lacks the last writes. Its role marker (marker.ts) shows
 * that. The marker of a primary proves no more, because another node may have taken over since, unless the cluster had
 * no other copy.
 */
import { readMarker } from './marker.js';

/** Whether the role marker of `path` was written by another cluster, which may have had newer files elsewhere. */
export function isForeignCopy(path: string, isMemberJournal: (journal: string) => boolean): boolean {
  const marker = readMarker(path);
  return marker !== undefined && !marker.is_only_copy && !isMemberJournal(marker.journal);
}

/** This must fit into a greeting. `consent` tells how to start from these files nevertheless. */
export function foreignCopyText(consent: string): string {
  return `its files come from another cluster and may be outdated. Use those of that cluster's last primary, or ${consent}`;
}
