import type { Check } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import type { ViolationMonitor } from './violation-monitor.js';

/** The environment of a check: the program under test and its simulated counterpart. */
export interface Harness {
  readonly violations: ViolationMonitor;
  readonly transcript: Transcript;
  /** Stops all processes, or keeps them for another check if this one left them in a clean state. */
  close(is_dirty: boolean): Promise<void>;
}

/** The checks for one kind of program. */
export interface Suite<Of extends Harness, One extends Check<Of> = Check<Of>> {
  readonly checks: readonly One[];
  readonly open: (check: One) => Promise<Of>;
  /** Stops the processes that were kept for reuse. */
  readonly end?: () => Promise<void>;
}
