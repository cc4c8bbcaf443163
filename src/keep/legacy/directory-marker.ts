import type { DirectoryMarker } from '../fs/directory-marker.js';

/**
 * Whether release 0.4.0 wrote the marker. That release could miss writes, so a file that differs from the
 * store is then not proven redundant.
 */
export function isLegacyMarker(marker: DirectoryMarker | undefined): marker is DirectoryMarker {
  return marker !== undefined && marker.version === undefined;
}
