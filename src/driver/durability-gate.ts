import type { Effect } from '../core/types/effect.js';
import type { Position } from '../core/types/ids.js';
import { MessageType, type AcceptRequest } from '../core/types/message.js';
import type { AgentState } from '../core/state/state.js';
import { Batching, MAX_BATCH_DELAY_MS } from './batching.js';

/**
 * Messages that may wait for a stalled disk. Further ones are dropped, which is safe because UDP may lose any
 * message. A healthy disk releases a few thousand at a time.
 */
const MAX_WAITING_MESSAGES = 65_536;

type Send = Effect & { readonly type: 'send' };

/**
 * The durability barrier: holds each message until the journal position that it depends on is on disk
 * (spec.md, "Durability"). Positions rise from message to message, so a queue is sufficient. A held message
 * that could be released earlier, such as the confirmation of a leadership check, waits its turn.
 *
 * A proposal depends on no record, but it is still held until the journal starts the group that contains the
 * leader's own vote for it. Requests that arrive during a flush are then sent in one datagram, form one group
 * on each follower and are acknowledged in one datagram. An idle leader adds no delay, because its group
 * starts in the same tick.
 */
export class DurabilityGate {
  readonly #send: (effect: Send) => void;
  readonly #now_ms: () => number;
  readonly #batching = new Batching();
  #durable = 0;
  #waiting: Send[] = [];
  #head = 0;
  #batched: Send[] = [];
  /** One past the last entry that was batched, and one past the last entry that was sent. */
  #proposed = 0;
  #sent_end = 0;
  /** Whether proposals were sent that are not committed yet. */
  #in_flight = false;

  /** `now_ms` must be monotonic. */
  constructor(send: (effect: Send) => void, now_ms: () => number) {
    this.#send = send;
    this.#now_ms = now_ms;
  }

  /** Number of messages that wait for the disk. */
  get waiting(): number {
    return this.#waiting.length - this.#head;
  }

  /** Number of proposals that wait for their group to start. */
  get batched(): number {
    return this.#batched.length;
  }

  /**
   * Whether proposals wait for a busy journal, whose next group may be late. An idle journal starts the group
   * in this tick, unless `wait_ms` delays it.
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
    // The same proposal arrives here once per peer.
    if (entry + 1 === this.#proposed) return;
    this.#proposed = entry + 1;
    this.#batching.onArrival(request.id, this.#now_ms());
  }

  /**
   * The longest time that the next group should wait; 0 to start it now.
   *
   * A leader starts a group when all its proposals are chosen, so the requests that arrive meanwhile share
   * one group, one datagram and one flush on each node. Under higher load a round trip takes longer and the
   * next group is larger. `Batching` may add a short wait for returning clients. A follower waits only during
   * catch-up: learned entries are not urgent, so they are flushed with its next votes, if any.
   */
  wait_ms(state: Pick<AgentState, 'proposer' | 'learner' | 'catchup'>): number {
    this.observe(state);
    const { term, candidate } = state.proposer;
    if (term === undefined) {
      const onlyLearns = state.catchup.source !== undefined && candidate === undefined && this.waiting === 0;
      return onlyLearns ? MAX_BATCH_DELAY_MS : 0;
    }
    return this.#in_flight ? MAX_BATCH_DELAY_MS : this.#batching.wait_ms(this.#now_ms());
  }

  /**
   * Called after every event, to detect that the sent proposals are chosen or that this node no longer leads.
   */
  observe({ proposer, learner }: Pick<AgentState, 'proposer' | 'learner'>): void {
    if (!this.#in_flight) return;
    if (proposer.term !== undefined && learner.committed < this.#sent_end) return;
    this.#in_flight = false;
    this.#batching.chosen(this.#now_ms());
  }

  /**
   * Sends the batched proposals. Called when the journal starts writing their group, or takes too long to
   * start.
   */
  sendBatch(): void {
    if (this.#batched.length === 0) return;
    const batched = this.#batched;
    this.#batched = [];
    this.#in_flight = true;
    for (const effect of batched) {
      const { message } = effect;
      if (message.type === MessageType.AcceptRequest && message.entry + 1 !== this.#sent_end) {
        this.#sent_end = message.entry + 1;
        this.#batching.onSent(message.request.id);
      }
      this.#send(effect);
    }
  }

  /** Releases the messages that depend on no record after `position`. */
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
