import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/**
 * By how much the heap may grow between two collections of all of it, in percent of what was alive. The platform would let
 * it grow by more, which answers no more requests and takes a leader under overload some 30 MiB.
 */
const HEAP_GROWTH_PERCENT = 150;

/**
 * Room for young objects beyond which it doesn't grow. Node 24 goes up to 128 MB, which answers no more requests and is what
 * takes a leader's memory past 250 MB.
 */
const MAX_YOUNG_BYTES = 48 * 1024 * 1024;

/**
 * Fits the platform's heap to a node that runs for long, in this process.
 *
 * Node's documents warn of flags that change while a process runs. The platform reads these ones anew whenever it collects
 * memory, and lays out none by them. Nor can they be set earlier: a command has no flags of its own, Node takes none of these
 * from `NODE_OPTIONS`, and a second process, with the flags, would cost each node 40 MB.
 *
 * Young objects stay young. Where most of a kind outlive a collection, the platform makes them among the old ones from then
 * on. A node keeps its latest entries for a moment and then forgets them: each would lie there, dead, until all of the heap
 * is collected, and keep alive whatever it refers to.
 */
export function configureHeap(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`);
  limitYoungSpace(MAX_YOUNG_BYTES);
}

/**
 * Ends the growth of the room for young objects when it has reached `max_bytes`, and lets it come back there in one step
 * when the platform has shrunk it, as newer ones do after a quiet time. Its largest size can only be given to `node`
 * itself; the factor by which it grows may change while it runs.
 */
export function limitYoungSpace(max_bytes: number): void {
  let set = 0;
  const observer = new PerformanceObserver(() => {
    const factor = youngGrowth(youngSpace_bytes(), max_bytes);
    if (factor === set) return;
    set = factor;
    setFlagsFromString(`--semi-space-growth-factor=${factor}`);
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** How many times its size the room may be after it has grown once more. */
export function youngGrowth(bytes: number, max_bytes: number): number {
  return Math.max(1, Math.floor(max_bytes / bytes));
}

/** The room for young objects: two halves, of which one is in use at a time. Infinity where nothing is known of it. */
export function youngSpace_bytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
  return space === undefined ? Infinity : 2 * (space.space_used_size + space.space_available_size);
}
