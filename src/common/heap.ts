import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';

/**
 * For each kind of process: the heap growth between full collections, in percent of live data, and the
 * maximum size of the young generation.
 */
const HEAPS = {
  /**
   * V8's default growth costs an overloaded leader about 30 MiB, and its default young generation
   * pushes its memory above 250 MB. Neither adds throughput.
   */
  app: { growth_percent: 150, young_mib: 48 },
  /** A node with a managed program, and the child processes of any node, have few requests in flight. */
  program: { growth_percent: 30, young_mib: 4 },
  /** A witness serves no clients and may run on a small machine. */
  witness: { growth_percent: 20, young_mib: 2 },
} as const;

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
export function configureHeap(kind: keyof typeof HEAPS = 'app'): void {
  const { growth_percent, young_mib } = HEAPS[kind];
  setFlagsFromString('--no-allocation-site-pretenuring');
  usual_percent = growth_percent;
  setGrowth(growth_percent);
  // Waking the helper threads takes longer than collecting a small young generation.
  if (kind !== 'app') setFlagsFromString('--no-parallel-scavenge');
  // The optimizing compiler's code and working memory are a tenth of a witness's total.
  if (kind === 'witness') for (const flag of ['--optimize-for-size', '--no-opt']) setFlagsFromString(flag);
  limitYoungSpace(young_mib * 1024 * 1024);
}

/**
 * Stops the growth of the young generation until `configureHeap`. Call this before loading the program:
 * nearly all objects of that phase survive, so V8 would grow it to 16 MiB, and never shrink it in a process
 * that is not idle.
 */
export function holdYoungSpace(): void {
  setFlagsFromString('--semi-space-growth-factor=1');
}

/** Undefined in a process that has not configured its heap. */
let usual_percent: number | undefined;
let bulk_timer: NodeJS.Timeout | undefined;

/** The size of the large buffers that were allocated without a pause of `BULK.ms`. */
let bulk_bytes = 0;

/**
 * While large buffers are allocated, the heap may grow by this much between full collections. V8 retains that
 * limit until its next full collection, so the few buffers of a SQLite checkpoint must not raise it.
 */
const BULK = {
  min_buffer_bytes: 128 * 1024,
  min_total_bytes: 8 * 1024 * 1024,
  growth_bytes: 48 * 1024 * 1024,
  ms: 2_000,
};

function setGrowth(percent: number): void {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
}

/**
 * Call for a buffer of bulk data. Buffers count towards the growth of the heap, so with the usual limit a
 * small heap is collected in full every few megabytes, which costs more than the transfer.
 */
export function noteBulkBuffer(bytes: number): void {
  const usual = usual_percent;
  if (usual === undefined || bytes < BULK.min_buffer_bytes) return;
  bulk_timer ??= setTimeout(() => {
    bulk_bytes = 0;
    setGrowth(usual);
  }, BULK.ms).unref();
  bulk_timer.refresh();
  const was_bulk = bulk_bytes >= BULK.min_total_bytes;
  bulk_bytes += bytes;
  if (was_bulk || bulk_bytes < BULK.min_total_bytes) return;
  setGrowth(Math.max(usual, Math.round((100 * BULK.growth_bytes) / getHeapStatistics().used_heap_size)));
}

/**
 * Caps the young generation at `max_bytes`, and lets it regrow to that size in one step after V8 has shrunk
 * it in an idle period. The maximum size is a startup flag, but the growth factor can be
 * changed at run time.
 */
export function limitYoungSpace(max_bytes: number): void {
  let set = 0;
  const adjust = (): void => {
    const factor = youngGrowth(youngSpace_bytes(), max_bytes);
    if (factor === set) return;
    set = factor;
    setFlagsFromString(`--semi-space-growth-factor=${factor}`);
  };
  // The observer is notified only after a collection, which may already have doubled the size.
  adjust();
  new PerformanceObserver(adjust).observe({ entryTypes: ['gc'] });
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
