import { entryOfKey, type PendingCall } from '../../core/types/pending-action.js';
import type { Predecessor } from '../../journal/identity.js';

/**
 * Returns the idempotency key of a call: the same for every attempt on every node, and unique across
 * clusters. A call scheduled in the log of a predecessor cluster keeps that cluster's name, because it may
 * already have been made there.
 */
export function callKey(
  { key }: Pick<PendingCall, 'key'>,
  cluster: string,
  before: readonly Predecessor[] = [],
): string {
  const owner = before.find(({ entry }) => entryOfKey(key) < entry);
  return `${owner?.cluster ?? cluster}.${key}`;
}
