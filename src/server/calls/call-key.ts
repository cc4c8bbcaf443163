import type { PendingCall } from '../../core/types/pending-action.js';
import type { Predecessor } from '../../journal/identity.js';

/**
 * By which whoever is called knows a call: the same for each try, on each node, and no other call of any cluster has it. One that was
 * wished in the log of an earlier cluster keeps the name of that one, as it may have been made there.
 */
export function callKey(
  { key }: Pick<PendingCall, 'key'>,
  cluster: string,
  before: readonly Predecessor[] = [],
): string {
  const wished_at = Number(key.split('.', 1)[0]);
  const owner = before.find(({ entry }) => wished_at < entry);
  return `${owner?.cluster ?? cluster}.${key}`;
}
