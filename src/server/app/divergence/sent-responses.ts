import { entry as entryOf, type Entry } from '../../../core/types/ids.js';

/** The answers that clients got, as far as they are known. `AnswerRecord` implements this. */
export interface SentResponses {
  /** Nothing is known of this entry, or of any behind it. */
  readonly end: Entry;
  /** 0: it isn't known. */
  get(entry: Entry): number;
}

export const NO_SENT_RESPONSES: SentResponses = { end: entryOf(0), get: () => 0 };
