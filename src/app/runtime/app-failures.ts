import type { Entry } from '../../core/types/ids.js';
import type { AppProblem } from '../stream/app-problem.js';

/** Bounds of the time for which a leader stays with a failure that has caused a step-down before. */
const FIRST_STAY_MS = 20_000;
const MAX_STAY_MS = 160_000;

/**
 * Decides which application failures make the leader step down. An application that has exited, or has not
 * responded within the request timeout, serves no clients for a while, whereas another node's may. If only the
 * leader runs the application, a local restart is as fast as a failover, so only the second exit at the same
 * entry counts.
 *
 * Every application may fail alike, so a node that is elected again does not step down at once for the same
 * failure. If followers run the application, `Handover.transferIfStuck` finds one that works. Otherwise only a
 * trial can tell, so the node steps down again after a time that doubles with each repetition.
 *
 * A step-down may end the process, and the next leader replays the same entries. With several slow entries, no
 * replay would ever finish. After a step-down for a hang, there is therefore no other until a replay is complete.
 */
export class AppFailures {
  /** The entry at which a failure last caused a step-down. */
  #failed_at: Entry | 'start' | undefined;
  /** How long this node leads before that failure causes the next one. */
  #stay_ms = FIRST_STAY_MS;
  /** The entry at which the application last exited. */
  #ended_at: Entry | 'start' | undefined;
  /** The entry whose hang last caused a step-down, until a run has got past it and has finished its replay. */
  #hung_at: Entry | undefined;

  /**
   * Returns whether the leader should step down. `led_ms`: for how long this node has led; undefined if it must not
   * step down. `is_everywhere`: followers run the application too.
   */
  isReason({ kind, entry }: AppProblem, led_ms: number | undefined, is_everywhere: boolean): boolean {
    if (kind !== 'exited' && kind !== 'hanging') return false;
    const at = entry ?? 'start';
    const may_recover = !is_everywhere && kind === 'exited' && at !== this.#ended_at;
    if (kind === 'exited') this.#ended_at = at;
    if (may_recover || led_ms === undefined) return false;
    if (at === this.#failed_at) return kind === 'exited' && !is_everywhere && this.#endsStay(led_ms);
    if (kind === 'hanging' && this.#hung_at !== undefined) return false;
    if (kind === 'hanging') this.#hung_at = entry;
    this.#failed_at = at;
    this.#stay_ms = FIRST_STAY_MS;
    return true;
  }

  #endsStay(led_ms: number): boolean {
    if (led_ms < this.#stay_ms) return false;
    this.#stay_ms = Math.min(2 * this.#stay_ms, MAX_STAY_MS);
    return true;
  }

  /** Call when the application has responded to an entry. Its replay ends at `replay_end`. */
  onProcessed(entry: Entry, replay_end: Entry): void {
    if (entry >= Math.max(this.#hung_at ?? 0, replay_end - 1)) this.#hung_at = undefined;
    if (this.#failed_at === undefined) return;
    if (this.#failed_at === 'start' || entry >= this.#failed_at) this.#failed_at = undefined;
  }
}
