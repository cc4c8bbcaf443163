import type { LoggedTime } from '../../core/state/learner-state.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';

/** Clocks within this distance agree. Clocks synchronized by NTP do, and users do not notice a second. */
export const AGREEMENT_MS = 1_000;

/** How long a member's clock reading stays valid. Greetings arrive at least once per second. */
export const VALID_MS = 10_000;

/** Interval at which the local wall clock is read again. */
const POLL_MS = 1_000;

/** The rate at which the time advances while the clock is behind the log. */
const SLOW = 1 / 2;

export interface ClusterClockOptions {
  readonly self: AgentIndex;
  readonly voters: () => readonly AgentIndex[];
  /** The time in the log, if it has one. */
  readonly logged: () => LoggedTime | undefined;
  /** A monotonic clock. */
  readonly now_ms: () => number;
  /** The local wall clock, in Unix milliseconds. */
  readonly wall_ms: () => number;
}

/**
 * The cluster time (spec.md, "Time"). It advances with a monotonic clock and is set to the median of the wall
 * clocks that agree, if they are a majority, so one clock that jumps has no effect. It never decreases.
 */
export class ClusterClock {
  readonly #options: ClusterClockOptions;
  /** Offset of each member's wall clock from the local monotonic clock, and when it was reported. */
  readonly #shown = new Map<AgentIndex, { readonly ahead_ms: number; readonly at_ms: number }>();
  /**
   * The same offset for the cluster time. Until the clocks of a majority are known, only the log supplies the
   * time.
   */
  #ahead_ms = -Infinity;
  /** Whether a majority has agreed since this node started. */
  #is_agreed = false;
  #polled_ms: number;
  /** The last time returned, and when. */
  #last: { readonly time_ms: number; readonly at_ms: number };

  constructor(options: ClusterClockOptions) {
    this.#options = options;
    const at_ms = options.now_ms();
    this.#last = { time_ms: 0, at_ms };
    this.#polled_ms = at_ms;
    this.#set(at_ms);
  }

  /**
   * Whether the clocks of a majority have been known at any point. A node that has just started cannot trust
   * its own.
   */
  get is_set(): boolean {
    return this.#ahead_ms > -Infinity;
  }

  /** Records a member's wall clock reading. */
  record(member: AgentIndex, time_ms: number): void {
    const at_ms = this.#options.now_ms();
    this.#shown.set(member, { ahead_ms: time_ms - at_ms, at_ms });
    this.#set(at_ms);
  }

  /** The cluster time, in whole Unix milliseconds. */
  get time_ms(): number {
    const { now_ms, logged } = this.#options;
    const at_ms = now_ms();
    if (at_ms - this.#polled_ms >= POLL_MS) this.#set(at_ms);
    const shown_ms = at_ms + this.#ahead_ms;
    const { time_ms, at_ms: before_ms } = this.#last;
    const least_ms = Math.max(time_ms + SLOW * (at_ms - before_ms), logged()?.now_ms ?? 0);
    this.#last = { time_ms: Math.max(shown_ms, least_ms), at_ms };
    return Math.floor(this.#last.time_ms);
  }

  /** The time of the agreeing clocks, which unlike `time_ms` can decrease; undefined until `is_set`. */
  get agreed_ms(): number | undefined {
    const at_ms = this.#options.now_ms();
    if (at_ms - this.#polled_ms >= POLL_MS) this.#set(at_ms);
    return this.is_set ? Math.floor(at_ms + this.#ahead_ms) : undefined;
  }

  /** How far the cluster time is ahead of the clocks, because a later time was logged or issued. */
  get excess_ms(): number {
    return this.is_set ? Math.max(0, this.time_ms - this.#last.at_ms - this.#ahead_ms) : 0;
  }

  /**
   * Offset of a member's clock from the cluster time, positive if it is ahead; undefined without a recent
   * reading.
   */
  ahead_ms(member: AgentIndex): number | undefined {
    const ahead_ms = this.#aheadOf(member, this.#options.now_ms());
    return ahead_ms === undefined || !this.is_set ? undefined : ahead_ms - this.#ahead_ms;
  }

  #aheadOf(member: AgentIndex, at_ms: number): number | undefined {
    const { self, wall_ms } = this.#options;
    if (member === self) return wall_ms() - at_ms;
    const shown = this.#shown.get(member);
    return shown === undefined || at_ms - shown.at_ms > VALID_MS ? undefined : shown.ahead_ms;
  }

  /**
   * Updates the offset. Without an agreeing majority it stays unchanged. Before the first agreement the
   * earliest clock is used, because a logged time that is ahead cannot be taken back.
   */
  #set(at_ms: number): void {
    this.#polled_ms = at_ms;
    const voters = this.#options.voters();
    const known = voters.flatMap((voter) => this.#aheadOf(voter, at_ms) ?? []).sort((a, b) => a - b);
    const agreeing = largestGroup(known);
    const quorum = quorumSize(voters.length);
    if (agreeing.length >= quorum) this.#is_agreed = true;
    else if (this.#is_agreed || known.length < quorum) return;
    const [earliest] = known;
    const median = agreeing[Math.floor((agreeing.length - 1) / 2)];
    this.#ahead_ms = (this.#is_agreed ? median : earliest) ?? this.#ahead_ms;
  }
}

/** Returns the largest group of values within `AGREEMENT_MS` of each other. The input must be sorted. */
function largestGroup(sorted: readonly number[]): readonly number[] {
  let largest: readonly number[] = [];
  for (const [first, least] of sorted.entries()) {
    const group = sorted.slice(first).filter((one) => one - least <= AGREEMENT_MS);
    if (group.length > largest.length) largest = group;
  }
  return largest;
}
