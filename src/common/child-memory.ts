import { releaseFreeMemory, shareArena } from './allocator.js';
import { configureHeap } from './heap.js';
import { atEveryTick } from './ticks.js';

/** Buffers for changes and uploads leave several MiB of free memory in the allocator. */
const RELEASE_INTERVAL_MS = 10_000;

/**
 * Call first in every Node.js process that a node starts for its own work. These processes pass large
 * buffers on and retain few objects. With the defaults of V8 and glibc, each would grow larger than the node.
 */
export function limitChildMemory(): void {
  shareArena();
  configureHeap('program');
  atEveryTick(RELEASE_INTERVAL_MS, releaseFreeMemory);
}
