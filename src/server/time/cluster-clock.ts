import type { LoggedTime } from '../../core/state/learner-state.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { mutants } from '../../core/types/mutants.js';
import { quorumSize } from '../../core/types/quorum.js';

/** Clocks that differ by no more agree: those that are kept by NTP do, and a second is nothing to people. */
export const AGREEMENT_MS = 1_000;

/** What a member has said counts for so long: it greets once a second at least. */
export const VALID_MS = 10_000;

/** How often this node looks at its own clock again. */
const POLL_MS = 1_000;

/** While the clock is behind the log, its time goes on at this speed. */
const SLOW = 1 / 2;

export interface ClusterClockOptions {
  readonly self: AgentIndex;
  readonly voters: () => readonly AgentIndex[];
  /** The time as the log has it; undefined: it has none. */
  readonly logged: () => LoggedTime | undefined;
  /** A timer that never jumps. */
  readonly now_ms: () => number;
  /** What the clock of this machine shows, in milliseconds since 1970, UTC. */
  readonly wall_ms: () => number;
}

/**
 * The time on which a cluster agrees (spec.md, "Time"). A steady timer carries it on, and it is set to the median of those clocks that
 * agree, if a majority does. So one clock that jumps changes nothing. It never goes back.
 */
export class ClusterClock {
  readonly #options: ClusterClockOptions;
  /** How far each member's clock is ahead of the steady timer here, and when it has said so. */
  readonly #shown = new Map<AgentIndex, { readonly ahead_ms: number; readonly at_ms: number }>();
  /** The same of the cluster's clock. Before the clocks of a majority are known, the log alone says how late it is. */
  #ahead_ms = -Infinity;
  /** Whether a majority has agreed since this node started. */
  #is_agreed = false;
  #polled_ms: number;
  /** What it has shown last, and when. */
  #last: { readonly time_ms: number; readonly at_ms: number };

  constructor(options: ClusterClockOptions) {
    this.#options = options;
    const at_ms = options.now_ms();
    this.#last = { time_ms: 0, at_ms };
    this.#polled_ms = at_ms;
    this.#set(at_ms);
  }

  /** Whether the clocks of a majority were known at some time. A node that has just started may be the one whose clock is off. */
  get is_set(): boolean {
    return this.#ahead_ms > -Infinity;
  }

  /** A member has said what its clock shows. */
  hear(member: AgentIndex, time_ms: number): void {
    const at_ms = this.#options.now_ms();
    this.#shown.set(member, { ahead_ms: time_ms - at_ms, at_ms });
    this.#set(at_ms);
  }

  /** In whole milliseconds since 1970, UTC. */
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

  /** How far the clock of a member is ahead of the cluster's; negative: behind. Undefined: it hasn't said lately. */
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
   * Without a majority that agrees it runs on as it was. Before there ever was one it is the clock that is furthest behind: what is logged too
   * late does less harm than what is logged too early, which nothing can take back.
   */
  #set(at_ms: number): void {
    this.#polled_ms = at_ms;
    const { self } = this.#options;
    const voters = mutants.own_clock_believed ? [self] : this.#options.voters();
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

/** The most of these numbers of which no two are further apart than clocks that agree. They come in ascending order. */
function largestGroup(sorted: readonly number[]): readonly number[] {
  let largest: readonly number[] = [];
  for (const [first, least] of sorted.entries()) {
    const group = sorted.slice(first).filter((one) => one - least <= AGREEMENT_MS);
    if (group.length > largest.length) largest = group;
  }
  return largest;
}
