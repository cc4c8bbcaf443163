/**
 * Decides when a primary without a quorum disconnects its clients. It cannot learn that it was replaced, so
 * they would otherwise wait indefinitely. Counting polls does not attribute a pause of this process to the
 * other members.
 */

/**
 * As long as a replica waits for a silent tunnel: this many seconds, or two grace periods if that is more.
 */
const MIN_POLLS = 12;

export class QuorumWatch {
  #polls = 0;

  /** Call every second. Returns whether to reset the connections to the program now. */
  poll(lacks_quorum: boolean, grace_ms: number): boolean {
    this.#polls = lacks_quorum ? this.#polls + 1 : 0;
    if (this.#polls < Math.max(MIN_POLLS, (2 * grace_ms) / 1_000)) return false;
    this.#polls = 0;
    return true;
  }
}
