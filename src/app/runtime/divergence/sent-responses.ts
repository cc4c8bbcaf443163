import { entry as entryOf, type Entry } from '../../../core/types/ids.js';

/** Digests of the responses that clients received, as far as this node knows them. */
export interface SentResponses {
  /** No digest is known for this entry or any later one. */
  readonly end: Entry;
  /** Returns 0 if the digest is unknown. */
  get(entry: Entry): number;
}

export const NO_SENT_RESPONSES: SentResponses = { end: entryOf(0), get: () => 0 };
