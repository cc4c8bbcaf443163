/**
 * Long file work is written as a generator that makes synchronous system calls and yields often. That is
 * several times cheaper than one promise per call, and other events still run between slices. Work is
 * interrupted only at a `yield`: there, other code may change shared state, and the work may be cancelled.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';

export type Work<T = void> = Generator<undefined, T, undefined>;

/** How long work may occupy the event loop. */
export const SLICE_MS = 4;

/** Advances `work` for one slice, or until `isEnough` returns true. */
export function runSlice<T>(work: Work<T>, isEnough?: () => boolean): IteratorResult<undefined, T> {
  const end_ms = performance.now() + SLICE_MS;
  for (;;) {
    const result = work.next();
    if (result.done === true || isEnough?.() === true || performance.now() >= end_ms) return result;
  }
}

/** Runs `work` to its end. If `signal` is aborted, its `finally` blocks run and the promise rejects. */
export async function runSliced<T>(
  work: Work<T>,
  signal?: AbortSignal,
  wait: () => Promise<unknown> = nextTurn,
): Promise<T> {
  for (;;) {
    if (signal?.aborted === true) {
      work.return(undefined as T);
      signal.throwIfAborted();
    }
    const result = runSlice(work);
    if (result.done === true) return result.value;
    await wait();
  }
}
