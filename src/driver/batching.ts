import type { ClientId } from '../core/types/ids.js';
import type { After } from './ports.js';

/** A group waits no longer than this for clients that come back. In one data centre an answer and the next request take less. */
export const MAX_GATHER_MS = 2;

/** A group with this many requests doesn't wait: the group costs little beside its requests. */
const MAX_GATHERED = 64;

/** The weight of the latest group in the estimate of how many clients come back. */
const WEIGHT = 1 / 4;

/**
 * Whether the next group is worth waiting for. Most clients ask, wait for the answer and ask again. Without a pause they
 * come apart into two parts of which one always waits while the other is served: each gets half the groups, and every
 * group costs each node a write, a flush and two datagrams, however few requests it holds. So the leader watches which
 * clients ask again right after an answer. Where most do, it waits for as many before it begins the next group.
 */
export class Batching {
  /** The clients whose requests are in the group under way, and in the one that was chosen last. */
  #in_flight = new Set<ClientId>();
  #answered = new Set<ClientId>();
  #requests = 0;
  /** How many of the answered clients came back. */
  #returned = 0;
  /** The part of the answered clients that has come back lately. */
  #share = 0;
  #chosen_ms = -Infinity;

  /** A request has come, and waits for the next group. */
  onArrival(client: ClientId, now_ms: number): void {
    if (this.#answered.size > 0 && now_ms - this.#chosen_ms < MAX_GATHER_MS && this.#answered.delete(client))
      this.#returned++;
  }

  /** The request leaves with the group that is under way from now on. */
  onSent(client: ClientId): void {
    if (++this.#requests <= MAX_GATHERED) this.#in_flight.add(client);
  }

  /** The group that was under way is chosen: its clients are being answered. */
  chosen(now_ms: number): void {
    const expected = this.#returned + this.#answered.size;
    if (expected > 0) this.#share += (this.#returned / expected - this.#share) * WEIGHT;
    const watched = this.#answered;
    watched.clear();
    this.#answered = this.#requests <= MAX_GATHERED ? this.#in_flight : watched;
    this.#in_flight = this.#answered === watched ? this.#in_flight : watched;
    this.#in_flight.clear();
    this.#requests = 0;
    this.#returned = 0;
    this.#chosen_ms = now_ms;
  }

  /** How many milliseconds the next group waits for more requests; 0: not at all. */
  wait_ms(now_ms: number): number {
    const wanted = Math.round(this.#share * (this.#returned + this.#answered.size));
    if (this.#returned >= wanted) return 0;
    return Math.max(0, this.#chosen_ms + MAX_GATHER_MS - now_ms);
  }
}

/**
 * How long proposals wait at most: for the leader's own disk to take the group that they ride with, and for what has left
 * before them to be chosen. Longer than good disks and a good network take, and short enough that a quorum of others decides
 * without a disk that is slow, and that a far network is kept full. Learnt entries wait as long for the next vote, to be
 * flushed along with it.
 */
export const MAX_BATCH_DELAY_MS = 5;

/** The waits of the next group of records: for what rides with it, and for clients that come back. */
export class BatchTimers {
  readonly #after: After;
  readonly #begin: () => void;
  readonly #cancels = new Map<'ride' | 'gathering', () => void>();

  /** `begin` is told once, when the first of them is over. */
  constructor(after: After, begin: () => void) {
    this.#after = after;
    this.#begin = begin;
  }

  /** The group begins within this time. */
  within(wait_ms: number): void {
    const name = wait_ms >= MAX_BATCH_DELAY_MS ? 'ride' : 'gathering';
    if (this.#cancels.has(name)) return;
    const cancel = this.#after(wait_ms, () => {
      if (this.#cancels.get(name) !== cancel) return;
      this.clear();
      this.#begin();
    });
    this.#cancels.set(name, cancel);
  }

  clear(): void {
    if (this.#cancels.size === 0) return;
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
  }
}
