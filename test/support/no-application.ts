import type { ClusterApp } from '../../src/cluster/components.js';

/** What the membership code sees of a node that has no calls, no versions and no cluster time. */
export const NO_APPLICATION: ClusterApp = {
  is_fit: true,
  drainCalls: (onDrained) => {
    onDrained();
    return () => undefined;
  },
  scanSuccessors: () => undefined,
  clockAhead_ms: () => undefined,
};
