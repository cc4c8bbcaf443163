/**
 * Keeps a new cluster from silently starting with files that an earlier cluster has left.
 *
 * For example, a user deletes all volumes but one, and the nodes initialize themselves again. The remaining
 * directory looks like the user's original data, but was a replica and lacks the last writes. Its role marker
 * (marker.ts) shows that. The marker of a primary proves no more, because another node may have taken over
 * since, unless the cluster had no other copy.
 *
 * The earlier cluster may have replicated a directory or only databases, so both kinds of marker count.
 */
import { basename, dirname, join } from 'node:path';
import { pathExists } from '../../../common/file-io.js';
import { possibleStatePaths } from '../../fs/state-directory.js';
import { forStatus } from '../../common/for-status.js';
import { readMarker, rolePath, type Marker } from '../locks/marker.js';
import { markerPath } from '../../common/reserved-names.js';

/** A greeting truncates a long text, and a truncated path would name another file. */
const MAX_SHOWN_MARKER = 60;

/** Returns the paths whose role marker would cover `path`: its own, and those of the directories above it. */
export function markedPathsAround(path: string): string[] {
  const paths = [path];
  for (let top = path; top !== dirname(top); top = dirname(top)) {
    paths.push(...possibleStatePaths(top).map(rolePath));
  }
  return paths;
}

/**
 * Returns the first marker of these paths that another cluster has written, which may have had newer files
 * elsewhere.
 */
export function findForeignMarker(
  paths: readonly string[],
  isMemberJournal: (journal: string) => boolean,
): string | undefined {
  const found = paths.find((path) => {
    const marker = readMarker(path);
    // A failed update empties the marker of a directory. That of a database is also a lock file, and may be
    // new.
    if (marker === undefined) {
      return path === rolePath(dirname(path)) && forStatus(() => pathExists(markerPath(path)), false);
    }
    return !isOnlyPrimary(marker) && !isMemberJournal(marker.journal);
  });
  return found && markerPath(found);
}

/** Release 0.6.0 also set `is_only_copy` on a learner, and on the demoted half of a pair. */
function isOnlyPrimary({ is_only_copy, state }: Marker): boolean {
  return is_only_copy && state !== 'replica' && state !== 'superseded';
}

/** A greeting has room only for a short text. `consent` is how to start from these files nevertheless. */
export function foreignCopyText(consent: string): string {
  return `its files come from another cluster and may be outdated. Use those of that cluster's last primary, or ${consent}`;
}

/** The consent where `--keep-adopt` is not available: in `paxosd cluster`. */
export function consentByDeleting(marker: string): string {
  const name = join(basename(dirname(marker)), basename(marker));
  return `to start from these, delete ${name.length < MAX_SHOWN_MARKER ? name : 'their .held file'}`;
}
