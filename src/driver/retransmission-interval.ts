/**
 * The interval of the leader's `accept` timer. A proposal is repeated at its second
 * tick, and all later entries wait for it, so a fixed interval would make one lost datagram cost hundreds of
 * round trips on a fast network.
 *
 * While proposals are in flight, the interval is the mean time until a group is chosen plus four deviations, as
 * in RFC 6298. It grows while nothing is chosen. An idle leader uses the configured interval.
 *
 * That mean takes dozens of samples to follow a change of load. A burst of long values would meanwhile be sent
 * several times, so the interval also grows at once with the bytes that a retransmission would repeat.
 */
import type { AgentState } from '../core/state/state.js';
import { MAX_RETRANSMITTED_ENTRIES } from '../core/types/limits.js';

/** Below this, timers are too coarse, and an ordinary pause of a peer would cause retransmissions. */
const MIN_INTERVAL_MS = 10;

/** A rate at which even a busy follower receives and stores values. */
const STORED_BYTES_PER_MS = 10_000;

/** The weights of a sample in the mean and in the deviation. */
const MEAN_WEIGHT = 1 / 8;
const DEVIATION_WEIGHT = 1 / 4;
const DEVIATIONS = 4;

/** Doubling would make a second loss of the same proposal too expensive. */
const BACK_OFF = 1.5;

export class RetransmissionInterval {
  #mean_ms: number | undefined;
  #deviation_ms = 0;
  /** The group that is being timed: one past its last entry, and when it was sent. */
  #timed: { readonly end: number; readonly sent_ms: number } | undefined;
  /** The commit index and the interval at the last tick; undefined if nothing was in flight. */
  #last: { readonly committed: number; readonly interval_ms: number } | undefined;

  constructor(
    private readonly state: Pick<AgentState, 'config' | 'learner' | 'proposer'>,
    private readonly now_ms: () => number,
  ) {}

  /** Whether the timer was last set while nothing was in flight. */
  get is_idle(): boolean {
    return this.#last === undefined;
  }

  /** Call when a group of proposals is sent. */
  onSent(): void {
    const { term } = this.state.proposer;
    if (term !== undefined) this.#timed ??= { end: term.next, sent_ms: this.now_ms() };
  }

  /** Call after each batch of events. */
  observe(): void {
    const { proposer, learner } = this.state;
    if (proposer.term === undefined) {
      this.#timed = undefined;
      this.#last = undefined;
    }
    if (this.#timed === undefined || learner.committed < this.#timed.end) return;
    this.#addSample(this.now_ms() - this.#timed.sent_ms);
    this.#timed = undefined;
  }

  #addSample(took_ms: number): void {
    const mean_ms = this.#mean_ms ?? took_ms;
    // The time of a group that needed a retransmission says little, so a sample counts as at most twice the mean.
    const sample_ms = Math.min(took_ms, 2 * mean_ms + 1);
    this.#deviation_ms += DEVIATION_WEIGHT * (Math.abs(sample_ms - mean_ms) - this.#deviation_ms);
    this.#mean_ms = mean_ms + MEAN_WEIGHT * (sample_ms - mean_ms);
  }

  /** The time that the followers may need for the proposals that the next retransmission would repeat. */
  #least_ms(): number {
    const { config, proposer } = this.state;
    let count = 0;
    let bytes = 0;
    for (const { decree } of proposer.term?.in_flight.values() ?? []) {
      bytes += decree.value.length;
      count++;
      if (count === MAX_RETRANSMITTED_ENTRIES) break;
    }
    return Math.max(MIN_INTERVAL_MS, Math.min(bytes / STORED_BYTES_PER_MS, config.retransmit_ms));
  }

  /** Returns the time until the next tick. Call whenever the timer is set. */
  next_ms(): number {
    const { config, learner, proposer } = this.state;
    if ((proposer.term?.in_flight.size ?? 0) === 0) {
      this.#last = undefined;
      return config.retransmit_ms;
    }
    const usual_ms =
      this.#mean_ms === undefined
        ? config.retransmit_ms
        : Math.max(this.#least_ms(), this.#mean_ms + DEVIATIONS * this.#deviation_ms);
    const wanted_ms =
      this.#last?.committed === learner.committed ? BACK_OFF * this.#last.interval_ms : usual_ms;
    // The last limit leaves a stalled leader several attempts before it steps down.
    const interval_ms = Math.min(
      wanted_ms,
      Math.max(usual_ms, config.retransmit_ms),
      config.leader_timeout_ms / 2,
    );
    this.#last = { committed: learner.committed, interval_ms };
    return interval_ms;
  }
}
