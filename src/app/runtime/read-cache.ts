import type { AppRead } from '../../core/types/effect.js';
import type { Entry, ReadTicket } from '../../core/types/ids.js';
import { sameValue, type Value } from '../../core/types/value.js';

interface CachedRead {
  readonly ticket: ReadTicket;
  readonly request: Value;
  /** The response reflects all entries below this one. */
  readonly index: Entry;
  response: Value | undefined;
}

/**
 * Remembers the last read of an application whose responses depend only on the log. While no entry is added,
 * the same read has the same response, so it need not be sent to the application again. The core still
 * confirms the leadership for each read.
 */
export class ReadCache {
  #last: CachedRead | undefined;

  /** Returns the response if it is known. Otherwise the caller must send the read to the application. */
  lookUp(index: Entry, { ticket, value: request }: AppRead): Value | undefined {
    const last = this.#last;
    if (last?.response !== undefined && index <= last.index && sameValue(last.request, request)) {
      return last.response;
    }
    this.#last = { ticket, request, index, response: undefined };
    return undefined;
  }

  onResponse(ticket: ReadTicket, response: Value | undefined): void {
    if (this.#last?.ticket === ticket) this.#last.response = response;
  }

  /** Call when the application detaches. */
  clear(): void {
    this.#last = undefined;
  }
}
