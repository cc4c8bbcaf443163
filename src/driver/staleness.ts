import type { ReadsState } from '../core/state/reads-state.js';
import { entry, type AgentIndex, type Entry } from '../core/types/ids.js';
import type { Heartbeat } from '../core/types/message.js';
import type { Clock } from './clock.js';

/** A read with this `age_ms` accepts any state. */
export const ANY_AGE_MS = Number.MAX_SAFE_INTEGER;

/** Restricts the reads of a node that has reported another application version than the active one. */
export interface ReadIndexGuard {
  /** Whether a read index request may be sent to this leader now. */
  mayRequest(leader: AgentIndex): boolean;
  /** Whether a stale read may be served without a new read index. */
  mayReuse(): boolean;
}

/** When a read index request was first sent. */
interface SentRequest {
  readonly no: number;
  readonly at_ms: number;
  readonly at_wall_ms: number;
}

/**
 * Bounds the staleness of a follower's log (spec.md, "Follower reads"). The age of a read index is measured
 * from when it was requested, so a late response never makes the log appear fresher than it is. No other kind
 * of read depends on a clock.
 */
export class Staleness {
  /** The last two requests. The response to the older one applies until the newer one has a response. */
  #requests: readonly SentRequest[] = [];

  constructor(
    private readonly reads: ReadsState,
    private readonly clock: Pick<Clock, 'now_ms' | 'wall_ms'>,
  ) {}

  /** Called before a Heartbeat is sent. */
  sending({ question: no }: Heartbeat): void {
    if (
      no === undefined ||
      no !== this.reads.read_index_request?.no ||
      this.#requests.some((one) => one.no === no)
    ) {
      return;
    }
    const request = { no, at_ms: this.clock.now_ms(), at_wall_ms: this.clock.wall_ms() };
    this.#requests = [...this.#requests.slice(-1), request];
  }

  /** A read index that is at most `age_ms` old; undefined if there is none. */
  within(age_ms: number): Entry | undefined {
    const { last_response } = this.reads;
    if (age_ms >= ANY_AGE_MS) return last_response?.index ?? entry(0);
    const request = this.#requests.find(({ no }) => no === last_response?.request_no);
    return request !== undefined && this.#ageOf(request) <= age_ms ? last_response?.index : undefined;
  }

  /** The monotonic clock stops while the machine is suspended, and the wall clock can be set back. */
  #ageOf({ at_ms, at_wall_ms }: SentRequest): number {
    return Math.max(this.clock.now_ms() - at_ms, this.clock.wall_ms() - at_wall_ms);
  }
}
