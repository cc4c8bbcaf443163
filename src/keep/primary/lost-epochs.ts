/**
 * Tracks the epochs that ended because this node could not capture the program's changes, as on a failing
 * disk.
 *
 * After the first failure the node may be promoted again, because its checkout replaces damaged files. A
 * relapse forces a failover. A replica captures nothing and so cannot test whether the fault has ended; the
 * node therefore becomes eligible again after a while, and a single further failure moves the program away.
 */

/** A failure within this time of the previous one shows that a restart does not repair the cause. */
const RELAPSE_MS = 600_000;

/** After a relapse the node is ineligible for this long, which gives the leader time to promote another. */
const INELIGIBLE_MS = 3_000;

/**
 * The node is the last choice for this long, so that two faulty nodes do not take turns while a third is
 * healthy.
 */
const LAST_CHOICE_MS = 60_000;

export class LostEpochs {
  readonly #now_ms: () => number;
  #lost_ms = -Infinity;
  #relapse_ms = -Infinity;
  #cause = '';

  constructor(now_ms = (): number => performance.now()) {
    this.#now_ms = now_ms;
  }

  note(cause: string): void {
    const now_ms = this.#now_ms();
    if (now_ms - this.#lost_ms < RELAPSE_MS) this.#relapse_ms = now_ms;
    this.#lost_ms = now_ms;
    this.#cause = cause;
  }

  get needs_failover(): boolean {
    return this.#now_ms() - this.#relapse_ms < INELIGIBLE_MS;
  }

  /** Why this node is the last choice at a failover; undefined if it is not. */
  get warning(): string | undefined {
    if (this.#now_ms() - this.#relapse_ms >= LAST_CHOICE_MS) return undefined;
    return `replication has failed here repeatedly, last within ${LAST_CHOICE_MS / 1_000} s: ${this.#cause}`;
  }
}
