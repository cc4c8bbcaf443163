/**
 * The bulk data of a model cluster: chunks, forwarded responses, trials and the traffic of other processes.
 * The transfers of a link share it equally, as TCP connections do. Every node runs the real `LinkTrials`.
 */
import { TRIAL_BYTES } from '../../../src/cluster/members/link-comparison.js';
import { DELAYED_MS, LinkTrials } from '../../../src/cluster/members/link-trials.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Schedule } from '../../system/simulator/world/schedule.js';

const STEP_MS = 20;
const GREETING_INTERVAL_MS = 200;

/** Bytes per millisecond. */
export const MBIT = 125;

/** A machine's rates, in bytes per millisecond. */
export interface Link {
  up: number;
  down: number;
  /** The limit of a single connection, as with packet loss. */
  per_connection: number;
  /** The connections of other processes in each direction, which always have data to send. */
  foreign_connections: number;
}

interface Flow {
  readonly from: number;
  readonly to: number;
  readonly began_ms: number;
  readonly onComplete: () => void;
  /** The nodes on which a request waits for it. */
  readonly delays: readonly number[];
  left_bytes: number;
}

export class Traffic {
  readonly links: readonly Link[];
  readonly #schedule: Schedule;
  readonly #flows = new Set<Flow>();
  readonly #written_bytes: number[];
  readonly #trials: readonly LinkTrials[];

  /** `isHeld`: whether a node is the primary, and its output or a replica's clients are delayed. */
  constructor(schedule: Schedule, count: number, rate: number, isHeld: (node: number) => boolean) {
    const nodes = Array.from({ length: count }, (_, node) => agentIndex(node));
    this.#schedule = schedule;
    this.links = nodes.map(() => ({ up: rate, down: rate, per_connection: rate, foreign_connections: 0 }));
    this.#written_bytes = nodes.map(() => 0);
    this.#trials = nodes.map(
      (self) =>
        new LinkTrials({
          self,
          voters: () => nodes,
          quorum: () => Math.floor(count / 2) + 1,
          isLinked: () => true,
          transfer: (peer, onComplete) => this.send(self, peer, TRIAL_BYTES, [], onComplete),
          isDelayed: () => this.isDelayed(self) || isHeld(self),
          isLinkFull: () => false,
          roundTrip_ms: () => 1,
          writtenBytes: () => this.#written_bytes[self]!,
          now_ms: () => schedule.now_ms,
        }),
    );
    this.#step();
    this.#greet();
  }

  get trials(): number {
    return this.#trials[0]!.number;
  }

  isSlow(node: number): boolean {
    return this.#trials[node]!.is_slow;
  }

  isDelayed(node: number): boolean {
    const isLate = ({ began_ms }: Flow): boolean => this.#schedule.now_ms - began_ms >= DELAYED_MS;
    return [...this.#flows].some((flow) => flow.delays.includes(node) && isLate(flow));
  }

  /** Returns a function that cancels the transfer, and returns whether it was still in progress. */
  send(
    from: number,
    to: number,
    bytes: number,
    delays: readonly number[],
    onComplete: () => void,
  ): () => boolean {
    const flow = { from, to, delays, onComplete, left_bytes: bytes, began_ms: this.#schedule.now_ms };
    this.#flows.add(flow);
    return () => this.#flows.delete(flow);
  }

  #step(): void {
    this.#schedule.after(STEP_MS, () => this.#step());
    const flows = [...this.#flows];
    for (const flow of flows) {
      const sender = this.links[flow.from]!;
      const receiver = this.links[flow.to]!;
      const rate = Math.min(
        sender.up / (flows.filter(({ from }) => from === flow.from).length + sender.foreign_connections),
        receiver.down / (flows.filter(({ to }) => to === flow.to).length + receiver.foreign_connections),
        sender.per_connection,
        receiver.per_connection,
      );
      const bytes = Math.min(flow.left_bytes, rate * STEP_MS);
      flow.left_bytes -= bytes;
      this.#written_bytes[flow.from]! += bytes;
      if (flow.left_bytes <= 0 && this.#flows.delete(flow)) flow.onComplete();
    }
  }

  #greet(): void {
    this.#schedule.after(GREETING_INTERVAL_MS, () => this.#greet());
    for (const [from, sender] of this.#trials.entries()) {
      sender.tick();
      for (const other of this.#trials) {
        if (other !== sender) other.onGreeting(agentIndex(from), sender.report);
      }
    }
  }
}
