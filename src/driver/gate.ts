import type { Effect } from '../core/types/effect.js';
import type { Position } from '../core/types/ids.js';
import { MessageType, type AcceptRequest } from '../core/types/message.js';
import type { AgentState } from '../core/state/state.js';
import { Batching, MAX_BATCH_DELAY_MS } from './batching.js';

/**
 * This many messages may wait for a disk that hangs. The gate drops the newest beyond that, as UDP may lose any message. A disk
 * that works releases a few thousand at a time.
 */
const MAX_WAITING_MESSAGES = 65_536;

type Send = Effect & { readonly type: 'send' };

/**
 * The durability barrier: keeps each message back until the journal position that it depends on is on the disk (spec.md,
 * "Durability"). Positions rise from message to message, so a queue is enough; a message that could leave earlier, as
 * the answer to a probe, waits its turn. A proposal depends on nothing, and yet does not run ahead: it rides along with
 * the group of records that holds the leader's own vote for it. What comes in while a group is being flushed then leaves
 * in one datagram, is one group on the followers' disks too, and is answered by one datagram. An idle leader holds
 * nothing back, since there the group begins in the same turn.
 */
export class Gate {
  readonly #send: (effect: Send) => void;
  readonly #now_ms: () => number;
  readonly #batching = new Batching();
  #durable = 0;
  #waiting: Send[] = [];
  #head = 0;
  #batched: Send[] = [];
  /** Behind the entry whose proposal came last, and behind the one whose proposal left last. */
  #proposed = 0;
  #sent_end = 0;
  /** Whether proposals have left and are not known chosen yet. */
  #in_flight = false;

  /** `now_ms` is a clock that never goes back. */
  constructor(send: (effect: Send) => void, now_ms: () => number) {
    this.#send = send;
    this.#now_ms = now_ms;
  }

  /** How many messages wait for the disk. */
  get waiting(): number {
    return this.#waiting.length - this.#head;
  }

  /** How many proposals wait for their group to begin. */
  get batched(): number {
    return this.#batched.length;
  }

  /**
   * Whether proposals wait behind a journal that is at work, whose next group may be long in coming. Behind one with nothing
   * to do it begins in this turn, unless `wait_ms` says when.
   */
  isHeldUp({ appended, durable }: { readonly appended: Position; readonly durable: Position }): boolean {
    return this.#batched.length > 0 && appended > durable;
  }

  pass(effect: Send): void {
    const { message } = effect;
    if (message.type === MessageType.AcceptRequest && !effect.alone) this.#addToBatch(effect, message);
    else if (effect.after <= this.#durable) this.#send(effect);
    else if (this.waiting < MAX_WAITING_MESSAGES) this.#waiting.push(effect);
  }

  #addToBatch(effect: Send, { entry, request }: AcceptRequest): void {
    this.#batched.push(effect);
    // The same proposal goes to one agent after the other.
    if (entry + 1 === this.#proposed) return;
    this.#proposed = entry + 1;
    this.#batching.onArrival(request.id, this.#now_ms());
  }

  /**
   * How long the next group has to wait at most, in milliseconds; 0: it may begin. A leader begins it when everything
   * that it proposed is chosen: what comes in meanwhile makes one group, one datagram and one flush on each node. The
   * busier the cluster, the longer a round takes, and the more the next one carries. It may be worth waiting a moment
   * longer for clients that were just answered (`Batching`). No other node waits, but for one that catches up: nobody
   * needs its learnt entries soon, so it flushes them along with its votes if there are any.
   */
  wait_ms(state: Pick<AgentState, 'proposer' | 'learner' | 'catchup'>): number {
    this.observe(state);
    const { reign, candidate } = state.proposer;
    if (reign === undefined) {
      const onlyLearns = state.catchup.source !== undefined && candidate === undefined && this.waiting === 0;
      return onlyLearns ? MAX_BATCH_DELAY_MS : 0;
    }
    return this.#in_flight ? MAX_BATCH_DELAY_MS : this.#batching.wait_ms(this.#now_ms());
  }

  /**
   * The driver calls this after every event: the proposals that have left may be chosen by now, or this node may lead no
   * longer.
   */
  observe({ proposer, learner }: Pick<AgentState, 'proposer' | 'learner'>): void {
    if (!this.#in_flight) return;
    if (proposer.reign !== undefined && learner.committed < this.#sent_end) return;
    this.#in_flight = false;
    this.#batching.chosen(this.#now_ms());
  }

  /** The journal begins to write a group, or takes too long to begin: the proposals that wait for it leave together. */
  sendBatch(): void {
    if (this.#batched.length === 0) return;
    const riding = this.#batched;
    this.#batched = [];
    this.#in_flight = true;
    for (const effect of riding) {
      const { message } = effect;
      if (message.type === MessageType.AcceptRequest && message.entry + 1 !== this.#sent_end) {
        this.#sent_end = message.entry + 1;
        this.#batching.onSent(message.request.id);
      }
      this.#send(effect);
    }
  }

  /** The journal is durable up to `position`: messages that depend on no later record leave. */
  open(position: Position): void {
    this.#durable = position;
    for (; this.#head < this.#waiting.length; this.#head++) {
      const effect = this.#waiting[this.#head];
      if (effect === undefined || effect.after > position) break;
      this.#send(effect);
    }
    if (this.#head === this.#waiting.length) this.#waiting = [];
    else if (this.#head > 1024) this.#waiting = this.#waiting.slice(this.#head);
    else return;
    this.#head = 0;
  }
}
