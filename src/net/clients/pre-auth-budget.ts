/** So much a stranger may have said and begun to say, whoever else is there: enough for a token, and some mistakes. */
const OWN_BYTES = 4_096;

/** What each text counts beside its length, as it may be answered by an Error. */
const TEXT_BYTES = 256;

/** A first message may be longer than that. So much all of these take together. */
const SHARED_BYTES = 16 * 1024 * 1024;

/** What is said to whom this wasn't enough. */
export const TOKEN_TOO_LATE = `no token came in the first ${OWN_BYTES} bytes; connect again, and show it in a short first message`;

/** Bounds what is kept of the texts of those who haven't shown yet who they are. */
export class PreAuthBudget {
  #taken_bytes = 0;

  /** Changes how much of the shared room somebody takes. False: there isn't so much left. */
  take(more_bytes: number): boolean {
    if (more_bytes > 0 && this.#taken_bytes + more_bytes > SHARED_BYTES) return false;
    this.#taken_bytes += more_bytes;
    return true;
  }
}

/** What one stranger has of it. */
export class PreAuthShare {
  readonly #room: PreAuthBudget;
  #heard_bytes = 0;
  #taken_bytes = 0;

  constructor(room: PreAuthBudget) {
    this.#room = room;
  }

  /** The stranger has said a text of this length. False: it had said enough before. */
  hears(length: number): boolean {
    const isEnough = this.#heard_bytes > OWN_BYTES;
    this.#heard_bytes += length + TEXT_BYTES;
    return !isEnough;
  }

  /** The stranger has begun a text, and so much of it has come. False: there is no room for more. */
  holds(bytes: number): boolean {
    const taken_bytes = bytes > OWN_BYTES ? bytes : 0;
    const isThere = this.#room.take(taken_bytes - this.#taken_bytes);
    if (isThere) this.#taken_bytes = taken_bytes;
    return isThere;
  }

  /** The client is known now, or gone. */
  end(): void {
    this.holds(0);
  }
}
