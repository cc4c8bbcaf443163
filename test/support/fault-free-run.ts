import type { Effect } from '../../src/core/types/effect.js';
import type { TimerName } from '../../src/core/types/event.js';
import { entry, type AgentIndex } from '../../src/core/types/ids.js';
import { MessageType, type PeerMessage } from '../../src/core/types/message.js';
import type { CoreNode } from '../../tools/lab/core-node.js';
import type { SeededRandom } from './random.js';
import type { Sent } from '../../tools/lab/network.js';

interface Due {
  readonly at_ms: number;
  readonly order: number;
  readonly act: () => void;
}

/** The simulated durations of a message, a flush and a streamed entry. */
const MESSAGE_MS = 1;
const FLUSH_MS = 1;
const STREAM_MS = 1;

/** The idle timeout of a catch-up stream. */
const IDLE_MS = 2_000;

/**
 * Continues a run from any state without faults: time advances, each message is delivered once and promptly, disks
 * flush, timers fire when due and streams deliver the requested entries.
 */
export class FaultFreeRun {
  now_ms = 0;
  /** Counts since the start of the fault-free phase. */
  readonly counts = { messages: 0, tries: 0, terms: 0 };
  /** The longest random delay of a message, as on a busy machine. */
  max_delay_ms = 0;
  #queue: Due[] = [];
  #order = 0;
  readonly #generation = new Map<string, number>();

  /** The agent `older` behaves like a basic member, which has no snapshots and no votes without values. */
  constructor(
    readonly nodes: readonly CoreNode[],
    private readonly random: SeededRandom,
    private readonly older?: AgentIndex,
  ) {}

  /** Takes over the agents: schedules their running timers and resumes their open streams. */
  begin(): void {
    for (const node of this.nodes) {
      if (!node.up) continue;
      if (this.older !== undefined && node.self !== this.older) {
        this.applyEffects(node, node.step({ type: 'older', members: [this.older] }));
      }
      for (const timer of node.timers.keys()) this.#arm(node, timer);
      this.#flushSoon(node);
      if (node.state.catchup.source !== undefined) this.#streamSoon(node);
    }
  }

  /** Must be called for every message that an agent sends. */
  sent({ from, to, message }: Sent): void {
    const node = this.nodes[to];
    if (node?.up !== true) return;
    const delay_ms = this.max_delay_ms > 0 ? this.random.next() * this.max_delay_ms : 0;
    this.#after(MESSAGE_MS + delay_ms, () => {
      if (to === this.older && isShortened(node, message)) return;
      this.counts.messages++;
      this.applyEffects(node, node.step({ type: 'message', from, message }));
    });
  }

  run(duration_ms: number): void {
    const end_ms = this.now_ms + duration_ms;
    for (;;) {
      const next = this.#takeNext(end_ms);
      if (next === undefined) break;
      this.now_ms = next.at_ms;
      next.act();
    }
    this.now_ms = end_ms;
  }

  /** Schedules the effects of a step, including one that the test has triggered. */
  applyEffects(node: CoreNode, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.type === 'set-timer') this.#arm(node, effect.timer);
      else if (effect.type === 'fetch') this.#streamSoon(node);
      else if (effect.type === 'term-start') this.counts.terms++;
      else if (effect.type === 'note' && effect.code === 'standing') this.counts.tries++;
      else if (effect.type === 'removed') node.crash();
    }
    if (!node.up) return;
    if (mustTransferLeadership(node)) this.#after(MESSAGE_MS, () => this.#handOver(node));
    if (node.pending > 0) this.#flushSoon(node);
  }

  /** Like the driver, transfers leadership away from a leader that has been removed. */
  #handOver(node: CoreNode): void {
    if (!node.up || !mustTransferLeadership(node)) return;
    const successor = this.random.pick([...node.state.learner.membership.voters]);
    this.applyEffects(node, node.step({ type: 'hand-over', successor }));
  }

  #takeNext(end_ms: number): Due | undefined {
    let best = -1;
    for (const [i, due] of this.#queue.entries()) {
      const least = this.#queue[best];
      if (due.at_ms > end_ms) continue;
      if (
        least === undefined ||
        due.at_ms < least.at_ms ||
        (due.at_ms === least.at_ms && due.order < least.order)
      ) {
        best = i;
      }
    }
    return best < 0 ? undefined : this.#queue.splice(best, 1)[0];
  }

  #after(wait_ms: number, act: () => void): void {
    this.#queue.push({ at_ms: this.now_ms + wait_ms, order: this.#order++, act });
  }

  #arm(node: CoreNode, timer: TimerName): void {
    const set = node.timers.get(timer);
    if (set === undefined) return;
    const key = `${node.self} ${timer}`;
    const generation = (this.#generation.get(key) ?? 0) + 1;
    this.#generation.set(key, generation);
    this.#after(set.min_ms + this.random.next() * (set.max_ms - set.min_ms), () => {
      // The timer was cleared or reset in the meantime.
      if (this.#generation.get(key) !== generation || node.timers.get(timer) !== set) return;
      this.applyEffects(node, node.fire(timer));
    });
  }

  #flushSoon(node: CoreNode): void {
    this.#after(FLUSH_MS, () => {
      if (node.up && node.pending > 0) this.applyEffects(node, node.flush());
    });
  }

  /** Streams one entry at a time while the agent needs it and the source has it. */
  #streamSoon(node: CoreNode, since_ms = this.now_ms): void {
    this.#after(STREAM_MS, () => {
      const { source } = node.state.catchup;
      if (source === undefined) return;
      const peer = this.nodes[source];
      if (peer?.up !== true) {
        return this.applyEffects(
          node,
          node.step({ type: 'fetch-ended', peer: source, reason: 'it is down' }),
        );
      }
      const wanted = entry(node.state.learner.committed);
      if (wanted < peer.state.learner.first) return this.#transfer(node, peer);
      const decree = peer.state.learner.chosen.get(wanted);
      if (wanted < peer.state.learner.committed && decree !== undefined) {
        this.applyEffects(
          node,
          node.step({ type: 'fetched', peer: source, entry: wanted, decrees: [decree] }),
        );
        since_ms = this.now_ms;
      } else if (this.now_ms - since_ms > IDLE_MS) {
        return this.applyEffects(
          node,
          node.step({ type: 'fetch-ended', peer: source, reason: 'it is idle' }),
        );
      }
      if (node.state.catchup.source !== undefined) this.#streamSoon(node, since_ms);
    });
  }

  /** Transfers a snapshot, because the missing entries have been compacted. */
  #transfer(node: CoreNode, peer: CoreNode): void {
    const snapshot = peer.snapshots.at(-1);
    if (node.self === this.older || snapshot === undefined) {
      return this.applyEffects(
        node,
        node.step({ type: 'fetch-ended', peer: peer.self, reason: 'it is compacted' }),
      );
    }
    this.applyEffects(node, node.step({ type: 'snapshot-offered', peer: peer.self }));
    this.applyEffects(node, node.install(snapshot));
    if (node.state.catchup.source !== undefined) this.#streamSoon(node);
  }
}

function mustTransferLeadership({ self, state }: CoreNode): boolean {
  const { proposer, learner, election } = state;
  const leads = proposer.term !== undefined && election.handover === undefined;
  return leads && !learner.membership.voters.includes(self);
}

/** Whether the message is a vote that omits the proposed value. */
function isShortened({ state }: CoreNode, message: PeerMessage): boolean {
  if (message.type !== MessageType.Accepted) return false;
  const flight = state.proposer.term?.in_flight.get(message.entry);
  return flight !== undefined && flight.decree.value !== message.value;
}
