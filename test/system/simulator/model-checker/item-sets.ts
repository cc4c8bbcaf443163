import type { AgentIndex } from '../../../../src/core/types/ids.js';
import { isLeadershipCheck } from '../../../../src/core/types/limits.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { isAddressed, replyRound, type ItemTable } from './items.js';
import { PairMap } from './pair-map.js';

/**
 * The replies that an agent waits for: promises in one round, votes in another, and possibly responses to
 * leadership checks.
 */
export type Outstanding = number & { readonly outstanding: unique symbol };

/** Greater than every explored round. */
const ROUNDS = 32;
/** Greater than every `Outstanding`. */
const OUTSTANDING = 2 * ROUNDS ** 2;

/**
 * Packs the round of the campaign, the round of the term (each −1 if there is none), and whether checks may
 * be in flight.
 */
export function blocked_by(campaign_round: number, term_round: number, probes: boolean): Outstanding {
  return (campaign_round + 1 + ROUNDS * (term_round + 1) + (probes ? ROUNDS ** 2 : 0)) as Outstanding;
}

/** Interns sets of items as small integers; 0 is the empty set. All operations are memoized. */
export class ItemSets {
  readonly #members: number[][] = [[]];
  readonly #ids = new Map<string, number>([['', 0]]);
  readonly #unions = new PairMap();
  readonly #pruned = new PairMap();
  readonly #unprobed = new Map<number, number>();
  /** The subset addressed to agent `to`, at index set × agents + to; −1 until computed. */
  #addressed: Int32Array;
  #observations: Int32Array;
  #known: Int32Array;
  /** Bit `to` is set if the set contains replies to that agent; −1 until computed. */
  #replies: Int32Array;

  constructor(
    private readonly table: ItemTable,
    private readonly agents: number,
  ) {
    this.#addressed = new Int32Array(1024 * agents).fill(-1);
    this.#observations = new Int32Array(1024).fill(-1);
    this.#known = new Int32Array(1024).fill(-1);
    this.#replies = new Int32Array(1024).fill(-1);
  }

  get size(): number {
    return this.#members.length;
  }

  members(set: number): readonly number[] {
    return this.#members[set] ?? [];
  }

  of(items: Iterable<number>): number {
    const members = [...new Set(items)].sort((a, b) => a - b);
    const key = String.fromCharCode(...members);
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const id = this.#members.length;
    this.#members.push(members);
    this.#ids.set(key, id);
    if (id >= this.#observations.length) this.#grow();
    return id;
  }

  #grow(): void {
    const twice = (array: Int32Array): Int32Array => {
      const larger = new Int32Array(array.length * 2).fill(-1);
      larger.set(array);
      return larger;
    };
    this.#addressed = twice(this.#addressed);
    this.#observations = twice(this.#observations);
    this.#known = twice(this.#known);
    this.#replies = twice(this.#replies);
  }

  union(a: number, b: number): number {
    if (b === 0 || a === b) return a;
    if (a === 0) return b;
    const known = this.#unions.get(a, b);
    if (known >= 0) return known;
    const result = this.of([...this.members(a), ...this.members(b)]);
    this.#unions.set(a, b, result);
    return result;
  }

  /** The items that can be delivered to an agent. */
  addressedTo(set: number, to: number): number {
    const at = set * this.agents + to;
    const known = this.#addressed[at] as number;
    if (known >= 0) return known;
    const result = this.#select(set, (id) => {
      const item = this.table.get(id);
      return isAddressed(item) && item.to === to;
    });
    this.#addressed[at] = result;
    return result;
  }

  /** The items that only the checks read. */
  observations(set: number): number {
    const known = this.#observations[set] as number;
    if (known >= 0) return known;
    const result = this.#select(set, (id) => !isAddressed(this.table.get(id)));
    this.#observations[set] = result;
    return result;
  }

  /**
   * The highest commit index that the author of these items has had, below which clients may have received
   * responses. It streams all those entries; the ones that it has only in a snapshot were known to another
   * agent earlier.
   */
  known(set: number): number {
    const known = this.#known[set] as number;
    if (known >= 0) return known;
    let entries = 0;
    for (const id of this.members(set)) {
      const item = this.table.get(id);
      if (item.kind === 'streamed') entries = Math.max(entries, item.entry + 1);
    }
    this.#known[set] = entries;
    return entries;
  }

  /**
   * Removes the replies that agent `to` will never read. Only a candidate or leader in a reply's round reads
   * it. That round is durably used before the first request is sent and is never used again, so once it ends
   * the reply is equivalent to a lost one.
   */
  prune(set: number, to: AgentIndex, outstanding: Outstanding): number {
    if (!this.#hasReplies(set, to)) return set;
    const about = to * OUTSTANDING + outstanding;
    const known = this.#pruned.get(set, about);
    if (known >= 0) return known;
    const result = this.#select(set, (id) => !this.#isOver(id, to, outstanding));
    this.#pruned.set(set, about, result);
    return result;
  }

  /**
   * Removes the leadership checks of an agent that no longer waits for their responses. A late check could
   * still raise a promise, but so can the Prepare that won the same round, which stays in the set.
   */
  withoutProbes(set: number): number {
    const known = this.#unprobed.get(set);
    if (known !== undefined) return known;
    const result = this.#select(set, (id) => {
      const item = this.table.get(id);
      if (item.kind !== 'message' || item.message.type !== MessageType.Prepare) return true;
      return !isLeadershipCheck(item.message.entry);
    });
    this.#unprobed.set(set, result);
    return result;
  }

  #isOver(id: number, to: AgentIndex, outstanding: Outstanding): boolean {
    const item = this.table.get(id);
    const round = replyRound(item);
    if (round < 0 || item.kind !== 'message' || item.to !== to) return false;
    if (outstanding % ROUNDS === round + 1) return item.message.type === MessageType.Accepted;
    if (Math.floor(outstanding / ROUNDS) % ROUNDS !== round + 1) return true;
    if (item.message.type !== MessageType.Promise) return false;
    return outstanding < ROUNDS ** 2 || !isLeadershipCheck(item.message.entry);
  }

  #hasReplies(set: number, to: AgentIndex): boolean {
    let bits = this.#replies[set] as number;
    if (bits < 0) {
      bits = 0;
      for (const id of this.members(set)) {
        const item = this.table.get(id);
        if (replyRound(item) >= 0 && isAddressed(item)) bits |= 1 << item.to;
      }
      this.#replies[set] = bits;
    }
    return (bits & (1 << to)) !== 0;
  }

  #select(set: number, wanted: (id: number) => boolean): number {
    return this.of(this.members(set).filter(wanted));
  }
}
