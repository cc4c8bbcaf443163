import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/**
 * Heap growth between full collections, in percent of live data. V8's default is larger: it adds no
 * throughput and costs an overloaded leader about 30 MiB.
 */
const HEAP_GROWTH_PERCENT = 150;

/**
 * Maximum size of the young generation. Node 24 allows 128 MB, which adds no throughput and pushes a leader's
 * memory above 250 MB.
 */
const MAX_YOUNG_BYTES = 48 * 1024 * 1024;

/** A witness serves no clients and may run on a small machine, so it trades throughput for memory. */
const WITNESS_HEAP_GROWTH_PERCENT = 20;
const WITNESS_YOUNG_BYTES = 2 * 1024 * 1024;

/**
 * Tunes the V8 heap for a long-running node.
 *
 * The Node.js documentation warns against changing flags at run time. These are safe: V8 reads them at each
 * collection and bases no memory layout on them. They cannot be set earlier, because an npm executable cannot
 * pass flags to `node`, `NODE_OPTIONS` rejects them, and re-executing with the flags would cost each node 40
 * MB.
 *
 * Pretenuring is disabled. V8 allocates directly in the old generation when most objects of an allocation
 * site survive a collection. A node caches recent entries only briefly, so pretenured entries would retain
 * memory until the next full collection.
 */
export function configureHeap(is_witness = false): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
  setFlagsFromString(
    `--heap-growing-percent=${is_witness ? WITNESS_HEAP_GROWTH_PERCENT : HEAP_GROWTH_PERCENT}`,
  );
  limitYoungSpace(is_witness ? WITNESS_YOUNG_BYTES : MAX_YOUNG_BYTES);
}

/**
 * Caps the young generation at `max_bytes`, and lets it regrow to that size in one step after V8 has shrunk
 * it, as newer versions do when idle. The maximum size is a startup flag, but the growth factor can be
 * changed at run time.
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

/** Returns the largest growth factor that keeps the young generation within `max_bytes`. */
export function youngGrowth(bytes: number, max_bytes: number): number {
  return Math.max(1, Math.floor(max_bytes / bytes));
}

/** Returns the size of both semi-spaces of the young generation, or Infinity if V8 does not report it. */
export function youngSpace_bytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
  return space === undefined ? Infinity : 2 * (space.space_used_size + space.space_available_size);
}
