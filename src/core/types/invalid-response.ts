import type { Entry } from './ids.js';

/** A message that the application sent in place of a response, and that the node rejected. */
export interface InvalidResponse {
  /** The entry whose response was due; undefined for a read. */
  readonly entry: Entry | undefined;
  readonly reason: string;
}

/** Completes a sentence that begins with "the application". */
export function describeInvalidResponse({ entry, reason }: InvalidResponse): string {
  return `sent an invalid response to ${entry === undefined ? 'a read' : `entry ${entry}`} (${reason})`;
}
