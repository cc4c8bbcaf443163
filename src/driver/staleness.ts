import type { ReadsState } from '../core/state/reads-state.js';
import { entry, type Entry } from '../core/types/ids.js';
import type { Heartbeat } from '../core/types/message.js';

/** A read that allows this age takes any state. */
const ANY_AGE_MS = Number.MAX_SAFE_INTEGER;

/** When a question was first sent. */
interface Asked {
  readonly no: number;
  readonly at_ms: number;
}

/**
 * The age of the log at a node that doesn't lead (spec.md, "Follower reads"). The leader's answer to a question is counted
 * from the moment when the question was sent, so a late answer never makes the log look younger than it is. No other read looks
 * at a clock.
 */
export class Staleness {
  /** The last two questions: the answer to the older one counts until the newer one is answered. */
  #asked: readonly Asked[] = [];

  constructor(
    private readonly reads: ReadsState,
    private readonly now_ms: () => number,
  ) {}

  /** A Heartbeat is about to be sent. */
  sending({ question: no }: Heartbeat): void {
    if (no === undefined || no !== this.reads.question?.no || this.#asked.some((one) => one.no === no))
      return;
    this.#asked = [...this.#asked.slice(-1), { no, at_ms: this.now_ms() }];
  }

  /** The log below this entry is no older than that; undefined: this node knows nothing so young. */
  within(age_ms: number): Entry | undefined {
    const { told } = this.reads;
    if (age_ms >= ANY_AGE_MS) return told?.index ?? entry(0);
    const asked = this.#asked.find(({ no }) => no === told?.question);
    return asked !== undefined && this.now_ms() - asked.at_ms <= age_ms ? told?.index : undefined;
  }
}
