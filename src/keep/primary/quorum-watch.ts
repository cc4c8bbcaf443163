/**
 * Decides when a primary without a quorum disconnects its clients. It cannot learn that it was replaced, so they
 * would otherwise wait indefinitely. Counting polls does not attribute a pause of this process to the other members.
 */

/** As long as a replica waits for a silent tunnel. */
const MAX_POLLS_WITHOUT_QUORUM = 12;

export class QuorumWatch {
  #polls = 0;

  /** Call every second. Returns whether to reset the connections to the program now. */
  poll(lacks_quorum: boolean): boolean {
    this.#polls = lacks_quorum ? this.#polls + 1 : 0;
    if (this.#polls < MAX_POLLS_WITHOUT_QUORUM) return false;
    this.#polls = 0;
    return true;
  }
}
