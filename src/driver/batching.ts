import { NO_CLIENT, type ClientId } from '../core/types/ids.js';
import { isKeyId } from '../core/types/message.js';
import type { After } from '../common/platform.js';

/**
 * Longest time that a group waits for returning clients. Within one data centre, a response and the next
 * request take less.
 */
export const MAX_GATHER_MS = 2;

/** A group with this many requests does not wait, because its fixed cost is already amortized. */
const MAX_GATHERED = 64;

/** Weight of the latest group in the moving average of returning clients. */
const WEIGHT = 1 / 4;

/** Every keyed request has another id, so their senders count as one client. */
type Sender = ClientId | 'keyed';

function senderOf(id: ClientId): Sender {
  return isKeyId(id) ? 'keyed' : id;
}

/**
 * Decides whether delaying the next group is worthwhile. Most clients send their next request as soon as they
 * get a response. Without a delay they split into two sets, one waiting while the other is served. Each set
 * gets half of the groups, and every group costs each node a write, a flush and two datagrams, however small
 * it is. So the leader tracks which clients return right after a response and, if most do, waits for the
 * expected number before it starts the next group.
 */
export class Batching {
  /** The number of each client's requests in the group in flight. The HTTP server is one client with many. */
  #in_flight = new Map<Sender, number>();
  /** The same for the last chosen group, less the requests that have been followed by another. */
  #answered = new Map<Sender, number>();
  #requests = 0;
  /** The requests of the last chosen group, and how many of them have been followed by another. */
  #expected = 0;
  #returned = 0;
  /** Moving average of the share of clients that return. */
  #share = 0;
  #chosen_ms = -Infinity;

  /** A request has arrived and waits for the next group. */
  onArrival(client: ClientId, now_ms: number): void {
    if (this.#returned === this.#expected || now_ms - this.#chosen_ms >= MAX_GATHER_MS) return;
    const sender = senderOf(client);
    const left = this.#answered.get(sender) ?? 0;
    if (left === 0) return;
    this.#answered.set(sender, left - 1);
    this.#returned++;
  }

  /** A request is sent with the group that is now in flight. */
  onSent(client: ClientId): void {
    // No client follows up on the leader's own entries, such as the time.
    if (client === NO_CLIENT) return;
    this.#requests++;
    const sender = senderOf(client);
    if (this.#requests <= MAX_GATHERED) this.#in_flight.set(sender, (this.#in_flight.get(sender) ?? 0) + 1);
  }

  /** The group in flight is chosen, and its clients are getting their responses. */
  chosen(now_ms: number): void {
    if (this.#expected > 0) this.#share += (this.#returned / this.#expected - this.#share) * WEIGHT;
    [this.#answered, this.#in_flight] = [this.#in_flight, this.#answered];
    this.#in_flight.clear();
    this.#expected = this.#requests <= MAX_GATHERED ? this.#requests : 0;
    this.#requests = 0;
    this.#returned = 0;
    this.#chosen_ms = now_ms;
  }

  /** How long the next group should wait for more requests; 0 to start it now. */
  wait_ms(now_ms: number): number {
    const wanted = Math.round(this.#share * this.#expected);
    if (this.#returned >= wanted) return 0;
    return Math.max(0, this.#chosen_ms + MAX_GATHER_MS - now_ms);
  }
}

/**
 * Longest time that proposals wait for the leader's disk to start their group and for earlier proposals to be
 * chosen. It is longer than healthy disks and networks need. It is short enough that the other voters can
 * form a quorum without a slow leader disk, and that a high-latency network stays busy. Learned entries wait
 * equally long to be flushed with the next vote.
 */
export const MAX_BATCH_DELAY_MS = 5;

/** The deadlines of the next group: MAX_BATCH_DELAY_MS, and the shorter wait for returning clients. */
export class BatchTimers {
  readonly #after: After;
  readonly #begin: () => void;
  readonly #cancels = new Map<'ride' | 'gathering', () => void>();

  /** `begin` is called once, when the first deadline expires. */
  constructor(after: After, begin: () => void) {
    this.#after = after;
    this.#begin = begin;
  }

  /** Starts the group within `wait_ms`. */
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
