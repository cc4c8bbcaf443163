import { rmSync } from 'node:fs';
import { describeError } from './errors.js';

/**
 * Removes the paths that a failed command has created, the last one first, so that none passes for its result
 * or blocks a repetition. Returns the error to report: `cause`, with the remaining paths if the disk prevents
 * this.
 */
export function removePartialOutput(created: readonly (string | Buffer)[], cause: unknown): unknown {
  const remaining = [...created];
  for (const path of created.toReversed()) {
    if (!tryRemove(path)) break;
    remaining.pop();
  }
  if (remaining.length === 0) return cause;
  const advice = `Incomplete output remains. Delete it before you repeat the command: ${remaining.join(', ')}`;
  return new Error(`${describeError(cause)}\n${advice}`, { cause });
}

/** Returns whether `path` is known to be gone. */
export function tryRemove(path: string | Buffer): boolean {
  try {
    rmSync(path, { recursive: true, force: true });
    return true;
  } catch {
    return false;
  }
}
