/**
 * Times the responses on one connection to the program, for the status and for `SlowPrimary`. It works for any
 * protocol, because it does not parse: a response is the output that follows a client's input. Pipelined
 * requests can therefore count as one.
 *
 * A program often writes the headers and the body separately, and they can leave the output gate in different
 * replication cycles. A response is reported once, when the gate has released all of it that has arrived.
 * Later parts of a download or an event stream are not timed.
 */

/**
 * `total_ms` begins with the last byte of the request. `delay_ms` is the part of it that was spent in the
 * gate.
 */
export type OnResponse = (total_ms: number, delay_ms: number) => void;

/** Input without a response for this long probably expects none, like an acknowledgement. */
const MAX_UNANSWERED_MS = 60_000;

interface Response {
  readonly request_ms: number;
  /** When its latest part entered the gate, and how many parts are still there. */
  output_ms: number;
  buffered_parts: number;
}

export class ResponseTimer {
  readonly #onResponse: OnResponse;
  /** The time of the latest input; undefined once output has followed it. */
  #request_ms: number | undefined;
  #response: Response | undefined;

  constructor(onResponse: OnResponse) {
    this.#onResponse = onResponse;
  }

  noteInput(now_ms: number): void {
    this.#request_ms = now_ms;
  }

  /** How long the program has been working on a request; 0 if there is none. */
  unanswered_ms(now_ms: number): number {
    const waited_ms = now_ms - (this.#request_ms ?? now_ms);
    return waited_ms > MAX_UNANSWERED_MS ? 0 : waited_ms;
  }

  /** Call for each part of the output. Returns the function that the gate must call in place of `send`. */
  timed(send: () => void): () => void {
    if (this.#request_ms !== undefined) {
      this.#response = { request_ms: this.#request_ms, output_ms: 0, buffered_parts: 0 };
      this.#request_ms = undefined;
    }
    const response = this.#response;
    if (response === undefined) return send;
    response.output_ms = performance.now();
    response.buffered_parts++;
    return () => {
      this.#onReleased(response);
      send();
    };
  }

  #onReleased(response: Response): void {
    response.buffered_parts--;
    if (response.buffered_parts > 0) return;
    if (this.#response === response) this.#response = undefined;
    const now_ms = performance.now();
    this.#onResponse(now_ms - response.request_ms, now_ms - response.output_ms);
  }
}
