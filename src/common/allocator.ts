import { libc } from './linux.js';

/** Tuning of glibc's allocator. It has no effect with another C library. */

const M_ARENA_MAX = -8;

/**
 * Makes all threads allocate from one arena, unless the user has set a limit. Otherwise each thread of V8's
 * compiler retains its peak memory, together 10 MiB per node. Call this before those threads first run.
 * `MALLOC_ARENA_MAX` does the same, but the managed program would inherit it.
 */
export function shareArena(): void {
  if (process.env['MALLOC_ARENA_MAX'] === undefined) ifAvailable(() => libc.mallopt(M_ARENA_MAX, 1));
}

/** Returns the free pages inside the allocator's heap to the kernel. */
export function releaseFreeMemory(): void {
  ifAvailable(() => libc.mallocTrim(0));
}

function ifAvailable(call: () => void): void {
  try {
    call();
  } catch {
    // The function or the native module is missing. Code that needs the module reports that.
  }
}
