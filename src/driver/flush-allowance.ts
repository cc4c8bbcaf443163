/**
 * Extends the timeouts that wait for flushes while a quorum cannot flush quickly (spec.md, "Slow machines").
 *
 * A leader steps down if nothing is chosen for two leader timeouts, so that a node with a better disk can
 * lead. If all disks are slow, there is no such node, and the election needs several flushes in a row. Fixed
 * timeouts would then end every term and every campaign before its first flush completes.
 */
import type { ElectionState } from '../core/state/election-state.js';
import type { TimerName } from '../core/types/event.js';

/**
 * The flushes for which each timer allows. A record may wait for a flush in progress, so each step can take
 * two.
 *
 * - `progress`: a leader steps down after two or three of these intervals, and a vote is one step.
 * - `try`: a candidate records its round, and then a voter its promise.
 * - `leader`: after that promise, the candidate records its own.
 */
const FLUSHES: Partial<Record<TimerName, number>> = { progress: 1.5, try: 4, leader: 4 };

export class FlushAllowance {
  /** The time by which each running timer has been extended. */
  readonly #granted_ms = new Map<TimerName, number>();

  /** Call when the core sets a timer. */
  onSet(timer: TimerName): void {
    if (this.#granted_ms.size > 0) this.#granted_ms.delete(timer);
  }

  /**
   * Returns the time by which to extend an expired timer, or 0 if it fires. Each extension is at most
   * `step_ms`, so that the timer fires soon after the disks have recovered.
   */
  extend(
    timer: TimerName,
    election: Pick<ElectionState, 'leader' | 'confirmed'>,
    flush_ms: () => number,
    step_ms: number,
  ): number {
    const flushes = FLUSHES[timer];
    // The heartbeats of an elected leader wait for no disk.
    const awaits_candidate = election.leader !== undefined && !election.confirmed;
    if (flushes === undefined || (timer === 'leader' && !awaits_candidate)) return 0;
    const granted_ms = this.#granted_ms.get(timer) ?? 0;
    const extension_ms = Math.min(step_ms, flushes * flush_ms() - granted_ms);
    if (extension_ms <= 0) return 0;
    this.#granted_ms.set(timer, granted_ms + extension_ms);
    return extension_ms;
  }
}
