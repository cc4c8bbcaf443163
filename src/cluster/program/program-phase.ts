/** Interprets the fields `runs` and `health` of a member's report. Other files decide on the result. */

/**
 * - `replica`: the member is not the primary.
 * - `starting`: it is, and its program is about to accept clients.
 * - `serving`: its program accepts clients.
 * - `paused`: its program is suspended until the log confirms the epoch, and then continues without a
 *   restart.
 * - `unavailable`: its program is stopping or has failed, or the pre-start command is running.
 */
export type ProgramPhase = 'replica' | 'starting' | 'serving' | 'paused' | 'unavailable';

/** Early releases report no `health`. */
export function phaseOf(report: {
  readonly runs?: number;
  readonly health?: string | undefined;
}): ProgramPhase {
  const { runs = 0, health } = report;
  if (health === 'paused') return 'paused';
  if (runs > 0) return 'serving';
  if (health === undefined) return 'replica';
  return health === 'starting' ? 'starting' : 'unavailable';
}
