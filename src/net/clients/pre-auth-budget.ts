/** Input guaranteed to each unauthenticated connection: enough for a token and a few invalid messages. */
const OWN_BYTES = 4_096;

/** Overhead charged per message, since each may cause an Error response. */
const TEXT_BYTES = 256;

/** Shared limit for first messages that exceed `OWN_BYTES`. */
const SHARED_BYTES = 16 * 1024 * 1024;

/** Error text for a connection that exceeded its budget. */
export const TOKEN_TOO_LATE = `no token in the first ${OWN_BYTES} bytes; reconnect and send it in a short first message`;

/** Bounds the input buffered for all unauthenticated connections. */
export class PreAuthBudget {
  #taken_bytes = 0;

  /** Reserves bytes, or releases them if negative. Returns false if the budget is insufficient. */
  take(more_bytes: number): boolean {
    if (more_bytes > 0 && this.#taken_bytes + more_bytes > SHARED_BYTES) return false;
    this.#taken_bytes += more_bytes;
    return true;
  }
}

/** One connection's use of the budget. */
export class PreAuthShare {
  readonly #budget: PreAuthBudget;
  #received_bytes = 0;
  #taken_bytes = 0;

  constructor(budget: PreAuthBudget) {
    this.#budget = budget;
  }

  /** Charges a complete message. Returns false if the allowance was already exhausted. */
  chargeMessage(length: number): boolean {
    const is_exhausted = this.#received_bytes > OWN_BYTES;
    this.#received_bytes += length + TEXT_BYTES;
    return !is_exhausted;
  }

  /** Records the size of an incomplete message. Returns false if the shared budget is exhausted. */
  chargePartial(bytes: number): boolean {
    const taken_bytes = bytes > OWN_BYTES ? bytes : 0;
    const is_reserved = this.#budget.take(taken_bytes - this.#taken_bytes);
    if (is_reserved) this.#taken_bytes = taken_bytes;
    return is_reserved;
  }

  /** Releases the share after authentication or disconnect. */
  end(): void {
    this.chargePartial(0);
  }
}
